package limits

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/fstest"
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

func TestBudgetsFollowTheLimit(t *testing.T) {
	defer func(old func() int64) { memoryLimit = old }(memoryLimit)
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	memoryLimit = func() int64 { return 1 << 30 }
	if share, capped := Memory(4, 1<<30), Memory(4, 100); share != 256<<20 || capped != 100 {
		t.Error(share, capped)
	}
	for env, want := range map[string]int64{"": 768 << 20, "off": math.MaxInt64} {
		t.Setenv("GOMEMLIMIT", env)
		debug.SetMemoryLimit(math.MaxInt64)
		ConfigureRuntime()
		if got := debug.SetMemoryLimit(-1); got != want {
			t.Errorf("GOMEMLIMIT=%q: got %d, want %d", env, got, want)
		}
	}
}

func TestShareHeedsTheLimitAndTheMachine(t *testing.T) {
	defer func(l, t func() int64) { memoryLimit, totalMemory = l, t }(memoryLimit, totalMemory)
	totalMemory = func() int64 { return 8000 }
	for n, want := range map[int64]int64{400: 100, unlimited: 2000} {
		memoryLimit = func() int64 { return n }
		if got := MemoryShare(4); got != want {
			t.Errorf("a limit of %d: got %d, want %d", n, got, want)
		}
	}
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
