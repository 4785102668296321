package waiting

import (
	"maps"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/limits"
)

// chargeSteps divides a delay into the steps to which the ends of its charges are rounded up. It
// bounds the charges of one owner at one level.
const chargeSteps = 16

// owners knows how much of the delayed messages each owner has sent. It is safe for concurrent use,
// and its zero value is ready to use.
//
// The records do not name their owners, so a master knows only what it has admitted itself. It
// forgets each message when that is due.
type owners struct {
	mu      sync.Mutex
	charges map[charge]int64
	// Invariant: bytes holds the sums of the charges by owner, and total is the sum of all.
	bytes map[limits.Owner]int64
	total int64
}

type charge struct {
	owner limits.Owner
	until time.Duration // since the service was created
}

func (o *owners) add(owner limits.Owner, bytes int64, now, delay time.Duration) {
	step := max(delay/chargeSteps, time.Millisecond)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.charges == nil {
		o.charges = map[charge]int64{}
		o.bytes = map[limits.Owner]int64{}
	}
	o.charges[charge{owner, (now + delay + step).Truncate(step)}] += bytes
	o.bytes[owner] += bytes
	o.total += bytes
}

// expire forgets the messages that are due.
func (o *owners) expire(now time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for c, bytes := range o.charges {
		if c.until <= now {
			delete(o.charges, c)
			o.bytes[c.owner] -= bytes
			o.total -= bytes
		}
	}
	maps.DeleteFunc(o.bytes, func(_ limits.Owner, bytes int64) bool { return bytes == 0 })
	if invariant.Enabled {
		var sum int64
		for _, bytes := range o.bytes {
			sum += bytes
		}
		invariant.Check(sum == o.total, "the owners have %d bytes of delayed messages, not %d", sum, o.total)
	}
}

// pressure returns limits.Pressure for the total size of the waiting messages. Bytes whose owner is
// unknown count as this owner's.
func (o *owners) pressure(owner limits.Owner, total int64) int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return limits.Pressure(total, max(total-o.total+o.bytes[owner], 0))
}
