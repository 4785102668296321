package chaos

import (
	"context"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func second(n float64) time.Time {
	return time.Unix(1000, 0).Add(time.Duration(n * float64(time.Second)))
}

func TestRollingLedgerFindsEachOffence(t *testing.T) {
	pull := func(l *rollingLedger, numbers ...int) {
		for _, number := range numbers {
			l.pulled(number, second(2))
		}
	}
	pop := func(l *rollingLedger, at float64) { l.popped(0, second(at), second(at+2)) }
	// The messages 0, 1 and 2 were acknowledged at second 0 and are due at 1. 0 and 2 share a key.
	for name, c := range map[string]struct {
		history func(*rollingLedger)
		want    offence
	}{
		"keys interleave": {func(l *rollingLedger) { pull(l, 1, 0, 2) }, ""},
		"lost":            {func(l *rollingLedger) { pull(l, 1, 2) }, lostMessage},
		"reordered":       {func(l *rollingLedger) { pull(l, 2, 1, 0) }, reordered},
		"doubled":         {func(l *rollingLedger) { pull(l, 0, 1, 2, 0) }, doubled},
		"sent twice":      {func(l *rollingLedger) { pull(l, 0, 1, 2, 0); l.allowRepeat(0) }, ""},
		"never sent":      {func(l *rollingLedger) { pull(l, 0, 1, 2, 3) }, unexpected},
		"early":           {func(l *rollingLedger) { l.pulled(0, second(0.9)); pull(l, 1, 2) }, earlyMessage},
		"early by a step": {func(l *rollingLedger) { l.pulled(0, second(0.1)); pull(l, 1, 2) }, ""},
		"recalled":        {func(l *rollingLedger) { l.settle(0, forbidden, second(0)); pull(l, 1, 2) }, ""},
		"maybe recalled":  {func(l *rollingLedger) { l.settle(0, optional, second(0)); pull(l, 1, 2) }, ""},
		"recalled late":   {func(l *rollingLedger) { pull(l, 0, 1, 2); l.settle(0, forbidden, second(2)) }, withdrawn},
		"doubled after it was forgotten": {func(l *rollingLedger) {
			pull(l, 0, 1, 2)
			l.sweep(second(3).Add(patience))
			pull(l, 0)
		}, unexpected},
		"popped again in time": {func(l *rollingLedger) {
			pop(l, 1)
			pop(l, 3)
			l.acknowledged(0, true)
			pull(l, 1, 2)
		}, ""},
		"never came back": {func(l *rollingLedger) { pop(l, 1); pull(l, 1, 2) }, lostMessage},
		"not hidden": {func(l *rollingLedger) {
			pop(l, 1)
			pop(l, 2)
			l.acknowledged(0, true)
			pull(l, 1, 2)
		}, notHidden},
		"not extended": {func(l *rollingLedger) {
			pop(l, 1)
			l.extended(0, second(2), second(6))
			pop(l, 4)
			l.acknowledged(0, true)
			pull(l, 1, 2)
		}, notHidden},
		"back after its ack": {func(l *rollingLedger) {
			pop(l, 1)
			l.acknowledged(0, true)
			pop(l, 4)
			pull(l, 1, 2)
		}, backAfterAck},
		"back after a bad ack": {func(l *rollingLedger) {
			pop(l, 1)
			l.acknowledged(0, false)
			pop(l, 4)
			pull(l, 1, 2)
		}, ""},
	} {
		l := newRollingLedger(2, func(waiting period) bool { return waiting.to.Before(second(0.5)) })
		for range 3 {
			l.settle(l.add(second(0), time.Second), required, second(0))
		}
		c.history(l)
		breaches, awaited := l.sweep(second(10).Add(patience))
		var got, want []offence
		for _, b := range breaches {
			got = append(got, b.offence)
		}
		if c.want != "" {
			want = append(want, c.want)
		}
		if !slices.Equal(got, want) || awaited != 0 {
			t.Errorf("%s: got %q with %d awaited, want %q", name, got, awaited, want)
		}
	}
}

func TestRollingLedgerWaitsBeforeItJudges(t *testing.T) {
	l := newRollingLedger(0, nil)
	late, retried := l.add(second(0), time.Second), l.add(second(0), 0)
	l.settle(late, required, second(0))
	before, after := l.decision(late, second(0.5)), l.decision(late, second(1))
	if before != sending || after != required {
		t.Errorf("the decision is %v before it is due and %v then", before, after)
	}
	l.pulled(retried, second(1))
	l.pulled(retried, second(1)) // Its producer has no reply yet.
	if breaches, awaited := l.sweep(second(0).Add(patience)); len(breaches) > 0 || awaited != 1 {
		t.Errorf("got %v with %d awaited", breaches, awaited)
	}
}

func TestRollingLedgerStaysSmall(t *testing.T) {
	l := newRollingLedger(4, nil)
	for now := second(0); now.Before(second(3600)); now = now.Add(time.Second) {
		number := l.add(now, 0)
		l.settle(number, required, now)
		l.pulled(number, now)
		if breaches, _ := l.sweep(now); len(breaches) > 0 || len(l.open) > int(patience.Seconds())+1 {
			t.Fatalf("message %d: %v, %d open entries", number, breaches, len(l.open))
		}
	}
}

func TestOrderedQueueRules(t *testing.T) {
	// 0 to 2 were popped and are hidden until second 2. 0 and 2 were acknowledged.
	for name, c := range map[string]struct {
		offsets   []int64
		at        float64
		replyLost bool
		want      string
	}{
		"repeats from the failure": {offsets: []int64{1, 2}, at: 2},
		"repeats a part":           {offsets: []int64{1}, at: 2},
		"repeats a lost reply":     {offsets: []int64{1, 2, 3}, at: 2, replyLost: true},
		"runs on":                  {offsets: []int64{1, 2, 3}, at: 2, want: "the new offset 3"},
		"leaves one out":           {offsets: []int64{1, 3}, at: 2, want: "not consecutive"},
		"skips the failure":        {offsets: []int64{2}, at: 2, want: "without 1"},
		"goes back":                {offsets: []int64{0, 1}, at: 2, want: "came back"},
		"does not block":           {offsets: []int64{1, 2}, at: 1, want: "blocked"},
	} {
		var q orderedQueue
		check.NoError(t, q.popped([]int64{0, 1, 2}, second(0), second(2)))
		q.acknowledged(0, true)
		q.acknowledged(2, true)
		if c.replyLost {
			q.replyLost(1)
		}
		err := q.popped(c.offsets, second(c.at), second(c.at+2))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}

func TestCommitLogAllowsOnlyWhatMayBeApplied(t *testing.T) {
	var c commitLog
	c.record(1, true)
	c.record(2, false)
	c.record(3, true)
	for offset, want := range map[int64]bool{-1: false, 1: false, 2: true, 3: true, 4: false} {
		if c.allows(offset) != want {
			t.Errorf("offset %d: want %v", offset, want)
		}
	}
}

func TestOnlyAStepExcusesAnEarlyMessage(t *testing.T) {
	var line timeline
	line.sawEpoch(0, period{second(19), second(19)})
	line.step(second(10))
	line.sawEpoch(1, period{second(20), second(20)})
	for waiting, want := range map[period][2]bool{
		{second(0), second(9)}:   {false, false},
		{second(0), second(15)}:  {true, false},
		{second(15), second(25)}: {false, false},
		{second(5), second(25)}:  {true, true},
	} {
		if got := [2]bool{line.stepped(waiting), line.steppedAndElected(waiting)}; got != want {
			t.Errorf("%v: got %v, want %v", waiting, got, want)
		}
	}
}

func TestBodiesNameTheirFlowAndNumber(t *testing.T) {
	flows := new(soak).newFlows()
	data := flows[1].body(7)
	if number, err := flows[1].numberOf(data); number != 7 || err != nil {
		t.Errorf("got %d, %v", number, err)
	}
	flipped := slices.Clone(data)
	flipped[50] ^= 1
	for _, wrong := range [][]byte{nil, data[:20], flipped, flows[2].body(7)} {
		if _, err := flows[1].numberOf(wrong); err == nil {
			t.Errorf("%x was accepted", wrong)
		}
	}
}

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
