package metrics

import (
	"math"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kinds/kind"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/queue"
)

func TestAgeOfAnUnreadableMessageIsUnknown(t *testing.T) {
	b := brokertest.New(t, nil)
	q := b.Store.Queues.GetOrCreate("T", 0)
	check.NoError(t, q.Put(0, queue.Unit{Phy: 1 << 40, Size: 100})) // The log has no such record.
	s, p := &Sources{Clock: b.Clock}, &kind.Position{Queue: q, End: 1, StoredMs: b.Store.EstimateTimeAt}
	check.Equal(t, "the age", messageAgeMs(s, p, 0, math.MaxInt64), unknownAge)
	check.Equal(t, "the age at the end", messageAgeMs(s, p, 1, math.MaxInt64), 0)
}
