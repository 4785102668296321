package limits

import (
	"os"
	"os/exec"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestGCPercent(t *testing.T) {
	for mib, want := range map[uint64]int{0: 100, 32: 100, 40: 80, 64: 50, 1 << 20: 50} {
		if got := gcPercent(mib << 20); got != want {
			t.Errorf("%d MiB: got %d, want %d", mib, got, want)
		}
	}
}

func TestRaisedGCPercent(t *testing.T) {
	for mib, want := range map[uint64]int{0: 800, 4: 800, 8: 400, 32: 100, 1 << 20: 100} {
		if got := raisedGCPercent(mib << 20); got != want {
			t.Errorf("%d MiB: got %d, want %d", mib, got, want)
		}
	}
}

// collect runs a collection and returns the runtime's GOGC.
func collect() uint64 {
	runtime.GC()
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}

func awaitGCPercent(t *testing.T, want uint64) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); collect() != want; {
		if time.Now().After(deadline) {
			t.Fatalf("GOGC is %d, want %d", collect(), want)
		}
	}
}

// The setting cannot be undone, so each case runs in a process of its own.
func TestLimitHeapGrowth(t *testing.T) {
	const child = "MEMLIMIT_TEST_CHILD"
	if os.Getenv(child) == "" {
		for _, gogc := range []string{"", "200"} {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLimitHeapGrowth$")
			cmd.Env = append(os.Environ(), child+"=1", "GOGC="+gogc)
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Errorf("GOGC=%s: %v\n%s", gogc, err, out)
			}
		}
		return
	}
	large := make([]byte, 4*minHeapGrowth)
	runtime.GC()
	LimitHeapGrowth()
	if os.Getenv("GOGC") != "" {
		awaitGCPercent(t, 200)
		return
	}
	awaitGCPercent(t, 50)
	runtime.KeepAlive(large)
	awaitGCPercent(t, 100)
}
