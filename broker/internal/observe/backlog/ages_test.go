package backlog

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/queue"
)

func TestAgeOfAnUnreadableMessageIsUnknown(t *testing.T) {
	b := brokertest.New(t, nil)
	q := b.Store.Queues.GetOrCreate("T", 0)
	check.NoError(t, q.Put(0, queue.Unit{Phy: 1 << 40, Size: 100})) // The log has no such record.
	p := &kind.Position{Queue: q, End: 1, StoredMs: b.Store.KnownTimeAt}
	ages := NewAges(b.Clock, time.Hour)
	check.Equal(t, "the age", ages.Ms(p, 0), verdict.UnknownAge)
	check.Equal(t, "pending and failed", [2]int{ages.Pending, ages.Failed}, [2]int{0, 1})
	check.Equal(t, "the age at the end", ages.Ms(p, 1), 0)
}

func TestGroupsAtOneMessageShareItsAge(t *testing.T) {
	reads := 0
	p := &kind.Position{Queue: new(queue.Queue), End: 2, StoredMs: func(_ *queue.Queue, offset int64) int64 {
		reads++
		return 1000 + offset
	}}
	ages := NewAges(clock.NewManual(time.UnixMilli(5000)), time.Hour)
	check.Equal(t, "the ages", [...]int64{ages.Ms(p, 0), ages.Ms(p, 1), ages.Ms(p, 0)}, [...]int64{4000, 3999, 4000})
	check.Equal(t, "reads", reads, 2)
}

func TestAgeOfASumIsNotReadAfterTheDeadline(t *testing.T) {
	clk := clock.NewManual(time.UnixMilli(5000))
	p := &kind.Position{End: 1, StoredMs: func(*queue.Queue, int64) int64 { return 1000 }}
	ages := NewAges(clk, time.Second)
	check.Equal(t, "in time", ages.Ms(p, 0), 4000)
	clk.Advance(2 * time.Second)
	check.Equal(t, "too late", ages.Ms(p, 0), verdict.UnknownAge)
}
