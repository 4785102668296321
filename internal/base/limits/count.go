package limits

import "sync/atomic"

// Cost is the memory that one counted thing takes, in bytes.
type Cost int64

// These costs were measured on a broker with names of about 30 bytes, and are rounded up. That of a
// reading is an estimate.
const (
	PolledConnCost    Cost = 8 << 10
	BufferedConnCost  Cost = 64 << 10
	HeldPullCost      Cost = 768
	HeldPopCost       Cost = 1536
	ForwardedPollCost Cost = 12 << 10
	TransactionCost   Cost = 512
	ReadingCost       Cost = 256
)

// countDivisor gives each limit on a count an eighth of the memory.
const countDivisor = 8

// Limit returns how many things of this cost fit into an eighth of the memory, but at most ceiling.
func (c Cost) Limit(ceiling int64) int64 {
	share := testShare.Load()
	if share == 0 {
		share = MemoryShare(countDivisor)
	}
	return min(ceiling, share/int64(c))
}

var testShare atomic.Int64

// SetMemoryForTest makes Cost.Limit assume so many bytes of memory, until restore is called. It
// affects the whole process, so the test must not be parallel.
func SetMemoryForTest(bytes int64) (restore func()) {
	before := testShare.Swap(bytes / countDivisor)
	return func() { testShare.Store(before) }
}
