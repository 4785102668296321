package limits

import (
	"net/netip"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestLargeMemoryKeepsTheCeiling(t *testing.T) {
	t.Cleanup(SetMemoryForTest(64 << 30))
	check.Equal(t, "limit", BufferedConnCost.Limit(100_000), 100_000)
}

func TestBufferedConnectionsHaveALowerLimit(t *testing.T) {
	t.Cleanup(SetMemoryForTest(3 * countDivisor * int64(BufferedConnCost)))
	table := NewConnsInMemory(100, nil)
	addr := netip.IPv6Loopback()
	evicted := 0
	open := func() *Conn {
		c := table.Open(addr, func() { t.Error("the replaced function was called") })
		c.MarkBuffered()
		c.SetEvict(func() { evicted++ })
		return c
	}
	for range 3 {
		check.NoError(t, open().Identify("a", addr, false, 0))
	}
	further := open()
	check.Equal(t, "refused", further.Identify("a", addr, false, 0) != nil, true)
	check.NoError(t, table.Open(addr, nil).Identify("b", addr, false, 0))
	other := open()
	check.Equal(t, "refused by a quota", other.Identify("b", addr, false, 1) != nil, true)
	check.Equal(t, "evicted for a refused connection", evicted, 0)
	check.NoError(t, other.Identify("b", addr, false, 0))
	check.Equal(t, "evicted for another user", evicted, 1)
	other.Close()
	check.NoError(t, further.Identify("a", addr, false, 0))
}
