package waiting_test

import (
	"math"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestNothingIsKeptUnlessTheMasterCanCopy(t *testing.T) {
	for _, java := range []bool{true, false} {
		b := brokertest.New(t, nil)
		s := b.Waiting
		s.Attach(func() []waiting.Queue { return waiting.From(nil, b.Store.Queues.GetOrCreate("T", 0), 0) })
		b.Start()
		b.Put("T", 0, "waits")
		b.Store.Pins.FollowsJava.Store(java)
		check.Equal(t, "it pins", s.Pinned() < math.MaxInt64, !java)
		end := b.Store.Log.Appended()
		check.NoError(t, s.Vacate(t.Context(), b.Term, end))
		check.Equal(t, "it copies", b.Store.Log.Appended() > end, !java)
		refusal := s.Admit(limits.Owner{}, brokertest.SegmentSize, 0, false)
		check.Equal(t, "it refuses", refusal != nil, true)
	}
}
