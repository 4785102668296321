package robust

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// The heap is that of the whole process, so a test that measures it must not be parallel. A write
// returns before the broker has read the bytes, and a request may then wait in a lane with a copy
// of its frame. Every measurement therefore first waits until the broker has caught up.

// heap is what is in use when a collection begins, in bytes. A collection also keeps whatever is
// allocated while it runs, which depends on how long it takes, so that is subtracted.
func heap() int64 {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // No later collection frees what is subtracted.
	var before, after runtime.MemStats
	runtime.GC() // It takes two collections to clear the pools.
	runtime.ReadMemStats(&before)
	runtime.GC()
	runtime.ReadMemStats(&after)
	return int64(after.HeapAlloc+after.StackInuse) - int64(after.TotalAlloc-before.TotalAlloc)
}

// idleHeap is the heap once no request waits in a socket or a lane.
func (c *cluster) idleHeap() int64 {
	c.T.Helper()
	c.awaitIdle()
	return heap()
}

func (c *cluster) awaitIdle() {
	c.T.Helper()
	until(c.T, "the broker is idle", func() bool { return c.hasRead() && c.gauge("rocketmq_processor_watermark") == 0 })
}

// hasRead reports whether the broker has taken every connection, byte and close from the kernel.
func (c *cluster) hasRead() bool {
	const established, closeWait, listening = "01", "08", "0A"
	local := fmt.Sprintf("0100007F:%04X", netip.MustParseAddrPort(c.addr()).Port())
	for line := range strings.Lines(string(check.Must(os.ReadFile("/proc/net/tcp")))) {
		f := strings.Fields(line) // number, local, remote, state, unsent:unread
		unread := !strings.HasSuffix(f[4], ":00000000")
		if f[1] == local && (f[3] == closeWait || unread && (f[3] == established || f[3] == listening)) {
			return false
		}
	}
	return true
}

// gauge returns the sum of all series of a metric.
func (c *cluster) gauge(name string) (sum int) {
	c.T.Helper()
	page := c.Get(c.broker.Metrics(), "/metrics")
	series := regexp.MustCompile(`(?m)^`+name+`\{.* (\S+)$`).FindAllStringSubmatch(page, -1)
	if len(series) == 0 {
		c.T.Fatalf("the broker has no metric %s", name)
	}
	for _, match := range series {
		sum += int(check.Must(strconv.ParseFloat(match[1], 64)))
	}
	return sum
}

// grew checks that the idle broker keeps at most limit bytes more than before (R3).
func (c *cluster) grew(what string, before, limit int64) {
	c.T.Helper()
	now := c.idleHeap()
	// No metric shows the last handlers, which may still hold their frames. This wait is far shorter
	// than any timeout by which the broker frees memory.
	for tries := 0; now-before > limit && tries < 10; tries++ {
		time.Sleep(100 * time.Millisecond)
		now = heap()
	}
	c.wantGrowth(what, now-before, limit)
}

// holds is grew for peers that stay and do not let the broker finish. What waits in lanes counts.
func (c *cluster) holds(what string, before, limit int64) {
	c.T.Helper()
	until(c.T, "the broker has read everything", c.hasRead)
	c.wantGrowth(what, heap()-before, limit)
}

func (c *cluster) wantGrowth(what string, growth, limit int64) {
	c.T.Helper()
	c.T.Logf("%s: %+.1f MiB", what, float64(growth)/(1<<20))
	if growth > limit {
		c.T.Errorf("%s: memory grew by %d bytes, at most %d are allowed", what, growth, limit)
	}
}
