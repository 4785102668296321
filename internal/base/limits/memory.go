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
	"syscall"
)

const unlimited = math.MaxInt64

var groupLimit = sync.OnceValue(func() int64 { return readGroupLimit(os.DirFS("/")) })

// memoryLimit also heeds ulimit -d, which bounds the heap but not the page cache.
var memoryLimit = sync.OnceValue(func() int64 {
	var data syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_DATA, &data) != nil {
		return groupLimit()
	}
	return min(groupLimit(), int64(min(data.Cur, unlimited)))
})

// Memory returns the memory limit divided by divisor, but no more than ceiling.
func Memory(divisor, ceiling int64) int64 { return min(memoryLimit()/divisor, ceiling) }

// MemoryShare returns the memory that the heap can use, divided by divisor. Without a limit, that is the
// machine's.
func MemoryShare(divisor int64) int64 { return Memory(divisor, TotalMemory()/divisor) }

// ConfigureRuntime sets Go's soft memory limit to three quarters of the limit, which leaves the
// rest to the page cache. It sets none if there is no limit or GOMEMLIMIT is set.
//
// It also makes the samples of the heap profile rarer, unless GODEBUG has chosen their rate. Each
// sampled stack touches a page of the runtime's table, which an idle server would keep.
func ConfigureRuntime() {
	const goRate, rate = 512 << 10, 4 << 20
	if runtime.MemProfileRate == goRate {
		runtime.MemProfileRate = rate
	}
	if n := memoryLimit(); n != unlimited && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(n / 4 * 3)
	}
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

var totalMemory = sync.OnceValue(func() int64 {
	var kib int64
	text, _ := os.ReadFile("/proc/meminfo")
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kib); err != nil {
		return min(groupLimit(), assumedMemory)
	}
	return min(groupLimit(), kib<<10)
})

// TotalMemory returns the bytes of memory that the process and its page cache can use.
func TotalMemory() int64 { return totalMemory() }
