package commitlog

import (
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// mapping maps a segment for reading. It is used under a pin, and is unmapped when the segment has let it go and the
// last pin is released, never earlier.
type mapping struct {
	vfs.Mapping
	b  []byte
	of *segment
	// pins is the number of users of b, plus closing once the segment has let go.
	pins atomic.Int64
}

const closing = int64(1) << 62

// pin makes the mapping safe to use until unpin. It fails once the segment has let go.
func (m *mapping) pin() bool {
	if m.pins.Add(1) < closing {
		return true
	}
	m.unpin()
	return false
}

func (m *mapping) unpin() {
	// A pin that fails can lead back to closing, so the one who unmaps moves the count on.
	if m.pins.Add(-1) == closing && m.pins.CompareAndSwap(closing, closing+closing/2) {
		_ = m.Close() // It fails only for a range that is not mapped.
	}
}

// letGo allows no new pins, and unmaps now or at the last unpin. It is called at most once, and m may be nil.
func (m *mapping) letGo() {
	if m != nil {
		m.pins.Add(closing + 1)
		m.unpin()
	}
}
