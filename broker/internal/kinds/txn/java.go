package txn

import (
	"fmt"
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// ImportJava implements store.JavaConverter. Apply has already seen Java's commits and rollbacks.
// Half messages that Java's check service has passed remain, and each has a later copy.
func (t *Table) ImportJava(s *store.Store) error {
	list := t.list()
	if len(list) == 0 {
		return nil
	}
	progress, _ := s.State.Offset(rocketmq.TransactionGroup, rocketmq.HalfTopic, 0)
	var passed []int64
	for _, x := range list {
		if !x.discarded && x.atQueueOffset < progress {
			passed = append(passed, x.id)
		}
	}
	for ids := range slices.Chunk(passed, maxOpIDs) {
		if err := appendOffline(s, opDraft(opEnd, s.Log.LastStoreTime(), ids...)); err != nil {
			return fmt.Errorf("import transactions: %w", err)
		}
	}
	return nil
}

// warnOfRocksDB reports half messages whose state a Java broker kept outside the log.
func (s *Service) warnOfRocksDB() {
	const topic = rocketmq.RocksDBHalfTopic
	if q := s.deps.Queues.Get(topic, 0); q != nil && q.Max() > q.Min() {
		s.deps.Log.Warn("transactions begun with transRocksDBEnable=true are not taken over; " +
			"their half messages stay undelivered in the topic " + topic)
	}
}

// ExportJava implements store.JavaConverter. It copies the open transactions to the end of the half
// queue, and makes Java's check service start there.
func (t *Table) ExportJava(s *store.Store, _ string) error {
	half := s.Queues.Get(rocketmq.HalfTopic, 0)
	if half == nil || s.Level() < format.Level2 { // Any transactions are still as Java left them.
		return nil
	}
	progress := []state.Change{state.OffsetPut(rocketmq.TransactionGroup, rocketmq.HalfTopic, 0, half.Max())}
	if ops := s.Queues.Get(rocketmq.OpTopic, 0); ops != nil {
		progress = append(progress, state.OffsetPut(rocketmq.TransactionGroup, rocketmq.OpTopic, 0, ops.Max()))
	}
	for _, x := range t.list() {
		if x.discarded || x.orphaned || x.alreadyCommitted {
			continue
		}
		var v message.View
		_, err := s.Log.Record(x.at, nil, &v)
		if err == nil {
			err = v.Verify(x.at)
		}
		if err == nil {
			err = appendOffline(s, moveDraft(&x, &v, v.StoreHost(), rocketmq.HalfTopic))
		}
		if err != nil {
			return fmt.Errorf("export transaction %q of topic %q: %w", x.key, x.topic, err)
		}
	}
	return s.Propose(nil, progress...)
}

// appendOffline appends to a store that no broker is serving.
func appendOffline(s *store.Store, d message.Draft) error {
	entries, err := journal.Prepare(s.Queues, &d)
	if err != nil {
		return err
	}
	defer s.Advance()
	return s.Append(entries, nil)
}
