package inspect

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// steppedClock has a wall time that can differ from its steady time.
type steppedClock struct {
	*clock.Manual
	stepMs int64
}

func (c *steppedClock) NowMs() int64 { return c.Manual.NowMs() + c.stepMs }

func TestALargeSurveyIsSharedWhileItIsCurrent(t *testing.T) {
	clk := &steppedClock{Manual: clock.NewManual(time.Unix(1000, 0))}
	size, basis, reads := sharedFrom, 0, 0
	s := &Surveyor{
		Clock: clk, Basis: func() any { return basis },
		Topics: func([]string) map[string][]string { return map[string][]string{"G": {"T"}} },
		Positions: func(string, string) []kind.Position {
			reads++
			return make([]kind.Position, size)
		},
	}
	readsAfter := func(what string, change func(), want int) {
		t.Helper()
		reads = 0
		change()
		s.Recent(time.Time{})
		s.Recent(time.Time{})
		check.Equal(t, "reads after "+what, reads, want)
	}
	readsAfter("the start", func() {}, 1)
	readsAfter("a short time", func() { clk.Advance(surveyLifetime - time.Millisecond) }, 0)
	readsAfter("a demand for a newer one", func() { s.Recent(clk.Now()) }, 1)
	readsAfter("an exact query", func() { s.Exact(nil) }, 1)
	readsAfter("a change of the basis", func() { basis++ }, 1)
	readsAfter("a step forward", func() { clk.stepMs = 60_000 }, 1)
	readsAfter("a step back", func() { clk.stepMs = 0 }, 1)
	readsAfter("its lifetime", func() {
		clk.Advance(surveyLifetime)
		check.Equal(t, "the memory is free", s.shared == nil, true)
	}, 1)
	readsAfter("becoming small", func() { size, basis = sharedFrom-1, -1 }, 2)
}
