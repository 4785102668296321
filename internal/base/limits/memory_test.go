package limits

import (
	"math"
	"runtime"
	"runtime/debug"
	"syscall"
	"testing"
	"testing/fstest"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRead(t *testing.T) {
	type files = map[string]string
	for name, tt := range map[string]struct {
		groups string
		files  files
		want   int64
	}{
		"no groups":    {"", nil, unlimited},
		"v2 container": {"0::/\n", files{"memory.max": "4096\n", "memory.high": "max\n"}, 4096},
		"v2 parent":    {"0::/a/b\n", files{"a/b/memory.max": "9000", "a/memory.high": "8000"}, 8000},
		"v1 container": {"3:cpu:/\n2:memory:/docker/x\n", files{"memory/memory.limit_in_bytes": "77"}, 77},
		"v1 unlimited": {"2:memory:/", files{"memory/memory.limit_in_bytes": "9223372036854771712"}, unlimited},
		"malformed":    {"x\n0::../..\n", files{"memory.max": "-1"}, unlimited},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tt.groups)}}
		for file, text := range tt.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := readGroupLimit(root); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

// limitData sets ulimit -d until the test ends.
func limitData(t *testing.T, bytes uint64) {
	var before syscall.Rlimit
	check.NoError(t, syscall.Getrlimit(syscall.RLIMIT_DATA, &before))
	check.NoError(t, syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: bytes, Max: before.Max}))
	soft := debug.SetMemoryLimit(-1)
	t.Cleanup(func() {
		check.NoError(t, syscall.Setrlimit(syscall.RLIMIT_DATA, &before))
		ShareHost(0)
		debug.SetMemoryLimit(soft)
	})
}

func TestBudgetsFollowTheLimit(t *testing.T) {
	limitData(t, 1<<40)
	defer func(old func() int64) { machineMemory = old }(machineMemory)
	machineMemory = func() int64 { return 80 << 20 }
	t.Setenv("GOMEMLIMIT", "off")
	debug.SetMemoryLimit(math.MaxInt64)
	applyLimits()
	check.Equal(t, "the soft limit beside GOMEMLIMIT", debug.SetMemoryLimit(-1), math.MaxInt64)
	check.Equal(t, "shares", [2]int64{Memory(4, 100), MemoryShare(4)}, [2]int64{100, 20 << 20})
	t.Setenv("GOMEMLIMIT", "")
	applyLimits()
	check.Equal(t, "the soft limit", debug.SetMemoryLimit(-1), 60<<20)
	broker, proxy := NewLedger(BrokerWeight, nil), NewLedger(ProxyWeight, nil)
	check.Equal(t, "a broker alone", broker.Size(), 48<<20)

	leaveBroker, leaveProxy := broker.Join(), proxy.Join()
	check.Equal(t, "in one process", [2]int64{broker.Size(), proxy.Size()}, [2]int64{36 << 20, 12 << 20})
	leaveBroker()
	leaveProxy()

	ShareHost(BrokerWeight)
	check.Equal(t, "on one host", [2]int64{broker.Size(), debug.SetMemoryLimit(-1)}, [2]int64{36 << 20, 45 << 20})
	machineMemory = func() int64 { return 160 << 20 }
	applyLimits()
	check.Equal(t, "after a resize", broker.Size(), 72<<20)
}

func TestHeapIsSampledSparselyUnlessARateWasChosen(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	for before, want := range map[int]int{512 << 10: 4 << 20, 0: 0, 64 << 10: 64 << 10} {
		runtime.MemProfileRate = before
		if ConfigureRuntime(); runtime.MemProfileRate != want {
			t.Errorf("the rate %d became %d, want %d", before, runtime.MemProfileRate, want)
		}
	}
}
