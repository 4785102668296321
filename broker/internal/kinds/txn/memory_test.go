package txn_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestMemory(t *testing.T) {
	scenario(t, "follows the names of a transaction", func(t *testing.T, f *fixture) {
		f.begin("short")
		long := f.begin(strings.Repeat("k", 255))
		check.Equal(t, "size", f.table.Size(), 3)
		check.NoError(t, f.end(long))
		check.Equal(t, "size after a commit", f.table.Size(), 1)
	})
	scenario(t, "holds no counters for each LMQ", func(t *testing.T, f *fixture) {
		for _, topic := range []string{"%LMQ%a", "%LMQ%b"} {
			at := f.Put(halfTopic, 0, "x", "REAL_TOPIC", topic, "PGROUP", "P", "UNIQ_KEY", topic)
			check.NoError(t, f.end(&decision{ProducerGroup: "P", Offset: at, QueueOffset: f.Record(at).QueueOffset()}))
		}
		brokertest.Prints(t, "[%LMQ%]", slices.Sorted(maps.Keys(f.service.Stats())))
	})
}
