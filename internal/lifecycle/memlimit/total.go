package memlimit

import (
	"fmt"
	"os"
	"sync"
)

// assumedMemory stands in for the memory of a machine without /proc/meminfo.
const assumedMemory = 16 << 30

var total = sync.OnceValue(func() int64 {
	var kib int64
	text, _ := os.ReadFile("/proc/meminfo")
	if _, err := fmt.Sscanf(string(text), "MemTotal: %d kB", &kib); err != nil {
		return min(limit(), assumedMemory)
	}
	return min(limit(), kib<<10)
})

// Total returns the bytes of memory that the process and its page cache can use.
func Total() int64 { return total() }
