package backlog

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/queue"
)

// Ages reads the age of a message once for all groups that stand at it.
type Ages struct {
	clock      clock.Clock
	deadlineMs int64
	known      map[messagePlace]int64
	// read, unless it is nil, gets a time that the store has yet to read.
	read func(*queue.Queue, int64) int64
	// These count the unknown ages that a later report will have, and the others.
	Pending, Failed int
}

// NewAges returns Ages that waits for the disk for a limited time. Only sums and views need that.
func NewAges(clk clock.Clock, budget time.Duration) *Ages {
	return &Ages{clock: clk, deadlineMs: clk.NowMs() + budget.Milliseconds(), known: map[messagePlace]int64{}}
}

type messagePlace struct {
	queue  *queue.Queue
	offset int64
}

// Ms returns 0 at the end of a queue, and verdict.UnknownAge if the message has not been read.
func (a *Ages) Ms(p *kind.Position, offset int64) int64 {
	if offset >= p.End {
		return 0
	}
	place := messagePlace{p.Queue, offset}
	if ageMs, ok := a.known[place]; ok {
		return ageMs
	}
	nowMs := a.clock.NowMs()
	isStored := p.Queue != nil && !p.Queue.IsView()
	storedMs := int64(-1)
	if isStored || nowMs <= a.deadlineMs {
		storedMs = p.StoredMs(p.Queue, offset)
	}
	if storedMs == 0 && a.read != nil && nowMs <= a.deadlineMs {
		storedMs = a.read(p.Queue, offset)
	}
	ageMs := int64(verdict.UnknownAge)
	switch {
	case storedMs > 0:
		ageMs = max(nowMs-storedMs, 0) // Store times stay ahead after the clock is set back.
	case storedMs == 0 && isStored:
		a.Pending++
	default:
		a.Failed++
	}
	if p.Queue != nil {
		a.known[place] = ageMs
	}
	return ageMs
}
