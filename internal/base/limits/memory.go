package limits

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const unlimited = math.MaxInt64

// These are the limit of the process's cgroup, and the lower of that and ulimit -d. The latter bounds the
// heap but not the page cache. ownMemory is the part of the heap that is not left to other processes.
var groupLimit, memoryLimit, ownMemory atomic.Int64

// hostWeight is that of ShareHost, or 0.
var hostWeight atomic.Int64

// resizeInterval is how soon a server notices that its container has been resized.
const resizeInterval = 10 * time.Second

func init() { readLimits() }

// readLimits updates the limits, and returns Go's soft memory limit, which leaves a quarter to the page cache.
func readLimits() (soft int64) {
	group := readGroupLimit(os.DirFS("/"))
	data := int64(unlimited)
	var rlimit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_DATA, &rlimit) == nil {
		data = int64(min(rlimit.Cur, unlimited))
	}
	groupLimit.Store(group)
	memoryLimit.Store(min(group, data))
	ownMemory.Store(min(partOf(TotalMemory(), Weight(hostWeight.Load())), data))
	if min(group, data) == unlimited {
		return unlimited
	}
	return ownMemory.Load() / 4 * 3
}

// partOf returns what a server gets of a host's memory. A weight of 0 stands for a server that is alone.
func partOf(memory int64, w Weight) int64 {
	if w == 0 {
		return memory
	}
	return memory / int64(BrokerWeight+ProxyWeight) * int64(w)
}

// ShareHost says that this process is one of a broker and a proxy that have their memory in common.
func ShareHost(w Weight) {
	hostWeight.Store(int64(w))
	applyLimits()
}

func applyLimits() {
	if soft := readLimits(); os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(soft)
	}
}

// Memory returns the memory limit divided by divisor, but no more than ceiling.
func Memory(divisor, ceiling int64) int64 { return min(memoryLimit.Load()/divisor, ceiling) }

// MemoryShare returns the memory that the heap can use, divided by divisor. Without a limit, that is the
// machine's.
func MemoryShare(divisor int64) int64 { return Memory(divisor, TotalMemory()/divisor) }

// ConfigureRuntime sets Go's soft memory limit, unless there is no limit or GOMEMLIMIT is set. From
// then on, that limit and the ledgers follow a change of the memory.
//
// It also makes the samples of the heap profile rarer, unless GODEBUG has chosen their rate. Each
// sampled stack touches a page of the runtime's table, which an idle server would keep.
func ConfigureRuntime() {
	const goRate, rate = 512 << 10, 4 << 20
	if runtime.MemProfileRate == goRate {
		runtime.MemProfileRate = rate
	}
	var follow func()
	follow = func() {
		applyLimits()
		time.AfterFunc(resizeInterval, follow)
	}
	follow()
}

// readGroupLimit returns the lowest limit of the process's group and its ancestors, for cgroup v1 and v2.
func readGroupLimit(root fs.FS) int64 {
	lowest := int64(unlimited)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // Other systems have no such file.
	for line := range strings.Lines(string(groups)) {
		switch f := strings.SplitN(strings.TrimSpace(line), ":", 3); {
		case len(f) < 3:
		case f[1] == "":
			lowest = min(lowest, readHierarchy(root, "sys/fs/cgroup", f[2], "memory.max", "memory.high"))
		case strings.Contains(f[1], "memory"):
			lowest = min(lowest, readHierarchy(root, "sys/fs/cgroup/memory", f[2], "memory.limit_in_bytes"))
		}
	}
	return lowest
}

// readHierarchy walks from group up to the mount point. Missing levels are skipped, because a
// container may have its own group mounted as the root.
func readHierarchy(root fs.FS, mount, group string, files ...string) int64 {
	const v1Unlimited = 1 << 62 // Version 1 writes a huge number where version 2 writes "max".
	lowest := int64(unlimited)
	for group = path.Join("/", group); ; group = path.Dir(group) {
		for _, file := range files {
			text, _ := fs.ReadFile(root, path.Join(mount, group, file))
			n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
			if err == nil && n > 0 && n < v1Unlimited {
				lowest = min(lowest, n)
			}
		}
		if group == "/" {
			return lowest
		}
	}
}

// assumedMemory stands in for the memory of a machine without /proc/meminfo.
const assumedMemory = 16 << 30

var machineMemory = sync.OnceValue(func() int64 {
	var kib int64
	text, _ := os.ReadFile("/proc/meminfo")
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kib); err != nil {
		return assumedMemory
	}
	return kib << 10
})

// TotalMemory returns the bytes of memory that the process and its page cache can use.
func TotalMemory() int64 { return min(groupLimit.Load(), machineMemory()) }
