package backlog

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/kinds/kind"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/store/queue"
)

// Ages reads the age of a message once for all groups that stand at it.
type Ages struct {
	clock      clock.Clock
	deadlineMs int64
	known      map[messagePlace]int64
}

// NewAges returns Ages that reads the log for a limited time.
func NewAges(clk clock.Clock, budget time.Duration) *Ages {
	return &Ages{clk, clk.NowMs() + budget.Milliseconds(), map[messagePlace]int64{}}
}

type messagePlace struct {
	queue  *queue.Queue
	offset int64
}

// Ms returns 0 at the end of a queue, and verdict.UnknownAge if the message cannot be read or the deadline has passed.
func (a *Ages) Ms(p *kind.Position, offset int64) int64 {
	if offset >= p.End {
		return 0
	}
	place := messagePlace{p.Queue, offset}
	if ageMs, ok := a.known[place]; ok {
		return ageMs
	}
	nowMs := a.clock.NowMs()
	if nowMs > a.deadlineMs {
		return verdict.UnknownAge
	}
	storedMs := p.StoredMs(p.Queue, offset)
	if storedMs <= 0 {
		return verdict.UnknownAge
	}
	ageMs := max(nowMs-storedMs, 0) // Store times stay ahead after the clock is set back.
	if p.Queue != nil {
		a.known[place] = ageMs
	}
	return ageMs
}
