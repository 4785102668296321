package chaos

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestGrowthRule(t *testing.T) {
	const allowance = 8
	rule := growthRule{warmUp: 12 * time.Minute, cycle: 3 * time.Minute}
	after := func(minute, from float64) float64 { return max(0, math.Copysign(1, minute-from)) }
	for name, c := range map[string]struct {
		minutes, life float64 // A life of zero is the whole run.
		value         func(minuteOfLife float64) float64
		grows         bool
		perHour       float64
	}{
		"flat":    {60, 0, func(float64) float64 { return 0 }, false, 0},
		"warm-up": {60, 0, func(m float64) float64 { return 50 * min(m, 15) }, false, 0},
		"two steps": {
			60, 0, func(m float64) float64 { return 50*after(m, 28) + 50*after(m, 44) }, false, 0},
		"a late burst":            {60, 0, func(m float64) float64 { return 500 * after(m, 55) }, false, 0},
		"changing roles":          {60, 0, func(m float64) float64 { return 50 * float64(int(m+4)/8%2) }, false, -1},
		"retention":               {60, 0, func(m float64) float64 { return 10 * math.Mod(m, 3) }, false, -1},
		"each life warms":         {60, 25, func(m float64) float64 { return 50 * min(m, 10) }, false, 0},
		"slow drift":              {60, 0, func(m float64) float64 { return m / 20 }, false, 3},
		"a leak":                  {60, 0, func(m float64) float64 { return m / 3 }, true, 20},
		"a leak per fault":        {60, 0, math.Floor, true, 60},
		"a leak under retention":  {60, 0, func(m float64) float64 { return m + 10*math.Mod(m, 3) }, true, -1},
		"a leak that begins late": {60, 0, func(m float64) float64 { return max(0, m-30) }, true, 60},
		"a leak between restarts": {60, 32, func(m float64) float64 { return m }, true, 60},
		"a leak in a short run":   {14, 0, func(m float64) float64 { return 100 * m }, true, -1},
		"a cycle in a short run":  {14, 0, func(m float64) float64 { return 10 * math.Mod(m, 3) }, false, -1},
	} {
		noise := rand.New(rand.NewPCG(1, 2))
		var series []sample
		for m := 0.0; m < c.minutes; m += 1.0 / 30 {
			life, age := 0.0, m
			if c.life > 0 {
				life, age = math.Floor(m/c.life), math.Mod(m, c.life)
			}
			at := time.Duration(m * float64(time.Minute))
			series = append(series, sample{at, int64(life), 100 + c.value(age) + noise.Float64()})
		}
		got := rule.judge(series, allowance)
		if got.span == 0 || got.grows != c.grows || c.perHour >= 0 && math.Abs(got.perHour-c.perHour) > 4 {
			t.Errorf("%s: got %+v, want %v and %v per hour", name, got, c.grows, c.perHour)
		}
	}
	if got := rule.judge([]sample{{0, 0, 1}, {time.Hour, 0, 1e9}}, allowance); got != (trend{}) {
		t.Errorf("two samples gave %+v", got)
	}
}

func TestSamplerReportsGrowingFilesAFullDiskAndMissingMetrics(t *testing.T) {
	p := &process{name: "b", dir: t.TempDir(), diskBytes: 4 * miB}
	s := newSampler([]*process{p}, t.TempDir())
	folder := filepath.Join(p.storeDir(), "projections")
	check.NoError(t, os.MkdirAll(folder, 0o755))
	var full error
	random := rand.NewChaCha8([32]byte{})
	for i := range 40 {
		data := make([]byte, 128*kiB)
		_, _ = random.Read(data)
		check.NoError(t, os.WriteFile(filepath.Join(folder, strings.Repeat("x", i+1)), data, 0o600))
		if full = s.sample(context.Background(), time.Duration(i)*10*time.Second); full != nil && i < 25 {
			t.Fatalf("after %d files: %v", i+1, full)
		}
	}
	if full == nil {
		t.Error("the full disk was not reported")
	}
	err := s.report(io.Discard, growthRule{})
	for text, want := range map[string]bool{
		"(projections, KiB) grows": true, "(goroutines) was never read": true, "index": false,
	} {
		if err == nil || strings.Contains(err.Error(), text) != want {
			t.Errorf("%q in %v: want %v", text, err, want)
		}
	}
}

func TestSoakRefusesWhatItWouldIgnore(t *testing.T) {
	for args, want := range map[string]string{"-soak 0s": "at least", "-soak 1h -rounds 3": "-rounds does not apply"} {
		err := Main(context.Background(), strings.Fields(args), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) && !strings.Contains(err.Error(), "needs Linux") {
			t.Errorf("%s: got %v", args, err)
		}
	}
}

func TestSamplerTellsTheHistoryFromALeakInTheState(t *testing.T) {
	for bytesPerSecond, leaks := range map[int]bool{550: false, 1200: true} {
		p := &process{name: "b", dir: t.TempDir(), diskBytes: 40 * miB}
		s := newSampler([]*process{p}, t.TempDir())
		check.NoError(t, os.MkdirAll(p.storeDir(), 0o755))
		random := rand.NewChaCha8([32]byte{})
		for seconds := 0; seconds < 600; seconds += 10 {
			data := make([]byte, 64*kiB+seconds*bytesPerSecond)
			_, _ = random.Read(data)
			check.NoError(t, os.WriteFile(filepath.Join(p.storeDir(), "state.db"), data, 0o600))
			check.NoError(t, s.sample(context.Background(), time.Duration(seconds)*time.Second))
		}
		err := s.report(io.Discard, growthRule{}) // It also reports the missing metrics.
		if err == nil || strings.Contains(err.Error(), "(checkpoints, rest, KiB) grows") != leaks {
			t.Errorf("%d bytes a second: %v", bytesPerSecond, err)
		}
	}
}
