package derived

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// The log cannot restore the end of a queue whose messages have all expired. Without the summary
// (castor.queues), only the queue's own file states that end, and may be lost too. The queue would
// then give its offsets out again, and consumers would skip the new messages. Cold storage has its
// own list of these ends.
//
// So a start without the summary takes the end from the queue's file, but counts it as lost if no
// queue is left, or if the state has a higher offset for that queue, such as a consumer's. A replica
// is then distrusted, because its queues must end where its master's do. A broker without replicas
// continues the queue at the highest such offset. Its consumers may be further still, so it has
// its ends marked as after a loss.

const (
	// uncheckedFile exists from a start without the summary until CheckQueueEnds has passed. The replay writes a
	// new summary, which would otherwise hide the loss from the next start.
	uncheckedFile = "castor.unchecked"
	// doubtFile exists while EndsInDoubt.
	doubtFile = "castor.doubt"
)

// EndsInDoubt reports whether a queue may end before an offset that a consumer has received. That holds
// over restarts, until EndDoubt.
func (d *Files) EndsInDoubt() bool { return d.HasFile(doubtFile) }

// EndDoubt notes that the log has a mark of the loss, or that a master vouches for the queues.
func (d *Files) EndDoubt() error { return d.RemoveFile(doubtFile) }

// noteUncheckedQueueEnds notes that no summary vouches for the ends of expired queues. It distrusts
// the store at once if no queue is left.
func (d *Files) noteUncheckedQueueEnds(summary queue.SummaryFile) error {
	d.endsUnchecked = d.HasFile(uncheckedFile)
	if summary.Synced == 0 || d.Log.Min() == 0 || d.HasFile(layout.ColdProgressFile) {
		return nil
	}
	if d.Queues.SummaryLost() && len(d.Queues.All()) == 0 {
		cause := errors.New("the consume queues are lost together with " + queueSummaryFile +
			", so the offsets of expired queues are unknown")
		if err := d.Distrust(d.Path(layout.QueuesDir), cause); err != nil {
			return err
		}
	}
	// Below level 4, an earlier release may have run, which does not keep the summary up to date.
	if d.endsUnchecked || !d.Queues.SummaryWrong() || d.Level() < format.Level4 {
		return nil
	}
	d.endsUnchecked = true
	return layout.IgnoreNoSpace(d.ReserveFS().WriteFileAtomic(d.Path(uncheckedFile), nil))
}

// CheckQueueEnds follows the replay. If the summary was lost, it distrusts a replica in which an expired queue
// ends before an offset that the state has for it. Otherwise, or if that loss is accepted, the queue continues there.
func (d *Files) CheckQueueEnds() error {
	isAloneWithoutProof := d.endsUnchecked && !d.Replicated
	if d.AcceptLoss || isAloneWithoutProof { // A message that is given up may be the last of its queue.
		if err := layout.IgnoreNoSpace(d.ReserveFS().WriteFileAtomic(d.Path(doubtFile), nil)); err != nil {
			return err
		}
	}
	if !d.endsUnchecked || d.Log.Joining() { // The state of a joining replica is ahead of its queues.
		return nil
	}
	for _, w := range d.rowsWithQueueOffsets() {
		end, short := d.EndsBefore(w)
		if !short || !d.Replicated {
			continue
		}
		cause := fmt.Errorf("the queue ends at offset %d, but state.db shows that it had reached %d, "+
			"and %s was lost or outdated", end, w.Offset, queueSummaryFile)
		err := d.Distrust(d.Path(layout.QueuesDir, w.Topic, strconv.Itoa(int(w.QueueID))), cause)
		if err != nil || !d.AcceptLoss {
			return err
		}
	}
	if err := d.ContinueQueues(); err != nil {
		return err
	}
	return d.TrustQueueEnds()
}

// EndsBefore returns the end of a row's queue, and whether the queue is empty and ends before the row's offset.
// Its next messages would then get offsets that the row has passed.
func (d *Files) EndsBefore(row state.Change) (end int64, short bool) {
	var low int64
	if q := d.Queues.Get(row.Topic, row.QueueID); q != nil {
		low = q.Min()
		end = q.Max()
	}
	return end, low >= end && end < row.Offset
}

// ContinueQueues durably makes each empty queue continue at the highest offset that the state has for it.
// Nothing may append meanwhile.
func (d *Files) ContinueQueues() error {
	changed := false
	for _, w := range d.rowsWithQueueOffsets() {
		if _, short := d.EndsBefore(w); short {
			// Preset fails if a client has committed an offset that no queue can have.
			changed = d.Queues.Preset(w.Topic, w.QueueID, w.Offset, units.Unknown) == nil || changed
		}
	}
	if !changed {
		return nil
	}
	_, err := d.Queues.Flush(true, d.Log.Flushed())
	return err
}

// rowsWithQueueOffsets returns the rows of the state that hold an offset which a queue has reached.
// It leaves out compacted topics, whose projection knows their ends.
func (d *Files) rowsWithQueueOffsets() (rows []state.Change) {
	compacted := map[string]bool{}
	if c := d.Projections.Compactor; c != nil {
		c.EachEnd(func(topic string, _ int32, _ int64) { compacted[topic] = true })
	}
	for _, c := range d.State.Changes() {
		switch c.Kind {
		case state.KindOffsetPut, state.KindResetPut, state.KindExpiredPut, state.KindEmptiedPut:
			if _, exists := d.State.Topic(c.Topic); exists && !compacted[c.Topic] {
				rows = append(rows, c)
			}
		case state.KindDelayOffsetPut:
			rows = append(rows, state.Change{Topic: rocketmq.ScheduleTopic, QueueID: c.QueueID - 1, Offset: c.Offset})
		default:
		}
	}
	return rows
}

// TrustQueueEnds removes uncheckedFile, because the queues have been checked or are being replaced.
func (d *Files) TrustQueueEnds() error {
	d.endsUnchecked = false
	return d.RemoveFile(uncheckedFile)
}
