package metrics

import (
	"math"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kinds/kind"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/queue"
)

func TestAgeOfAnUnreadableMessageIsUnknown(t *testing.T) {
	b := brokertest.New(t, nil)
	q := b.Store.Queues.GetOrCreate("T", 0)
	check.NoError(t, q.Put(0, queue.Unit{Phy: 1 << 40, Size: 100})) // The log has no such record.
	p := &kind.Position{Queue: q, End: 1, StoredMs: b.Store.EstimateTimeAt}
	ages := &messageAges{clock: b.Clock, deadlineMs: math.MaxInt64}
	check.Equal(t, "the age", ages.ms(p, 0), unknownAge)
	check.Equal(t, "the age at the end", ages.ms(p, 1), 0)
}

func TestGroupsAtOneMessageShareItsAge(t *testing.T) {
	reads := 0
	p := &kind.Position{Queue: new(queue.Queue), End: 2, StoredMs: func(_ *queue.Queue, offset int64) int64 {
		reads++
		return 1000 + offset
	}}
	ages := &messageAges{clock.NewManual(time.UnixMilli(5000)), math.MaxInt64, map[messagePlace]int64{}}
	check.Equal(t, "the ages", [...]int64{ages.ms(p, 0), ages.ms(p, 1), ages.ms(p, 0)}, [...]int64{4000, 3999, 4000})
	check.Equal(t, "reads", reads, 2)
}
