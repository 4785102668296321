package queue

import (
	"runtime"
	"testing"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestDeletedTopicIsForgottenWhenNobodyNeedsItsCounter(t *testing.T) {
	s := openSet(t, vfs.NewMem(clock.Real{}))
	held := &s.GetOrCreate("Held", 0).Next
	s.GetOrCreate("Sent", 0).Next = 1 // Its record is not dispatched yet.
	s.GetOrCreate("Again", 0)
	for _, name := range []string{"Held", "Sent", "Again"} {
		s.Remove(name, 0)
	}
	s.GetOrCreate("Again", 0)
	collect := func(dispatched, end int64) {
		check.NoError(t, flush(s, true))
		for range 2 {
			s.ForgetDeleted(dispatched, end)
			runtime.GC()
		}
	}
	collect(100, 200)
	check.Equal(t, "counters before the dispatch", len(s.Counters("Sent")), 1)
	collect(200, 300)
	check.Equal(t, "counters after it", len(s.Counters("Sent")), 0)
	check.Equal(t, "topics in memory", len(s.topics)+len(s.deleted)+len(s.forgotten), 2)
	check.Equal(t, "the topic that was created again", s.Get("Again", 0) != nil, true)

	*held = 7
	s.Recount()
	check.Equal(t, "the held counter after a recount", *held, 0)
	check.Equal(t, "the held counter is the topic's", &s.GetOrCreate("Held", 0).Next, held)
}
