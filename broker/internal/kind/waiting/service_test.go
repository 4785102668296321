package waiting_test

import (
	"math"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
)

type storeAt struct {
	waiting.Store
	level format.Level
}

func (s storeAt) Level() format.Level { return s.level }

func TestNothingIsKeptUnlessTheMasterCanCopy(t *testing.T) {
	for _, c := range []struct {
		level        format.Level
		java, pinned bool
	}{{format.Level3, false, false}, {format.Level4, true, false}, {format.Level4, false, true}} {
		b := brokertest.New(t, nil)
		s := b.Waiting
		s.Store = storeAt{s.Store, c.level}
		s.Attach(func() []waiting.Queue { return waiting.From(nil, b.Store.Queues.GetOrCreate("T", 0), 0) })
		b.Start()
		b.Put("T", 0, "waits")
		b.Store.Pins.FollowsJava.Store(c.java)
		check.Equal(t, "it pins", s.Pinned() < math.MaxInt64, c.pinned)
		end := b.Store.Log.Appended()
		check.NoError(t, s.Vacate(t.Context(), b.Term, end))
		check.Equal(t, "it copies", b.Store.Log.Appended() > end, c.pinned)
		refusal := s.Admit(limits.Owner{}, brokertest.SegmentSize, 0, false)
		check.Equal(t, "it refuses", refusal != nil, c.level == format.Level4)
	}
}
