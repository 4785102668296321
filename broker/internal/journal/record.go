package journal

import (
	"cmp"
	"errors"
	"net/netip"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// SegmentSize returns the size of the log's segments, which no record can exceed.
func (j *Journal) SegmentSize() int64 { return j.store.Log.SegmentSize() }

// Entry returns the log entry that adds a prepared draft to its queue.
func (j *Journal) Entry(d *message.Draft) (commitlog.Entry, error) { return entryIn(j.store.Queues, d) }

// Prepare prepares a draft, and returns the entries with which it is appended alone.
func Prepare(queues *queue.Set, d *message.Draft) ([]commitlog.Entry, error) {
	entry, err := entryIn(queues, d)
	return []commitlog.Entry{entry}, cmp.Or(d.Prepare(), err)
}

func entryIn(queues *queue.Set, d *message.Draft) (commitlog.Entry, error) {
	if d.Topic == state.Topic { // State records are in no queue.
		return commitlog.Entry{Draft: d}, nil
	}
	q := queues.GetOrCreate(d.Topic, d.QueueID)
	if q == nil {
		return commitlog.Entry{}, code.New(code.InvalidParameter, "queueId[%d] is illegal", d.QueueID)
	}
	return commitlog.Entry{Draft: d, Next: &q.Next}, nil
}

// StateEntry returns a state record to append together with messages. A crash can keep a prefix of
// an append, so it belongs last. The changes must not delete a topic.
func (j *Journal) StateEntry(changes ...state.Change) (commitlog.Entry, error) {
	d := OwnDraft(state.Topic, j.clock.NowMs(), state.Append(nil, changes...))
	return commitlog.Entry{Draft: &d}, d.Prepare()
}

// OwnDraft returns a record that a service writes for itself, and that no client has sent.
func OwnDraft(topic string, nowMs int64, body []byte) message.Draft {
	noHost := netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	return message.Draft{Topic: topic, BornTimestamp: nowMs, BornHost: noHost, StoreHost: noHost, Body: body}
}

// ReadMessage reads and verifies the confirmed message at a log offset that the broker has kept, and
// reports whether there is one. It fails with store.ErrColdUnavailable, and as ReadOriginal does for
// a damaged message. Unless mayBlock is set, it returns brokerapi.ErrColdRead instead of waiting.
func (j *Journal) ReadMessage(offset int64, mayBlock bool, v *message.View) (bool, error) {
	return j.readMessage(nil, offset, mayBlock, v)
}

func (j *Journal) readMessage(asker *limits.Owner, offset int64, mayBlock bool, v *message.View) (bool, error) {
	isHot := j.store.Log.Hot(offset) && offset >= j.store.Log.Min() // A copy lies elsewhere.
	if !mayBlock && !isHot {
		return false, brokerapi.ErrColdRead
	}
	_, err := j.store.Record(offset, nil, v)
	switch {
	case err == nil && string(v.Topic()) == store.ScheduleTopic && j.store.Deleted(offset):
		return true, nil // Its unit is gone. It was read from its copy, which no client can craft.
	case err == nil:
	case errors.Is(err, store.ErrColdUnavailable), errors.Is(err, projection.ErrSurvivorUnreadable):
		return false, err
	case offset < 0 || offset >= j.store.Confirmed() || j.store.Deleted(offset):
		return false, nil
	case !mayBlock:
		return false, brokerapi.ErrColdRead
	default:
		return j.readDamaged(asker, offset, v, err)
	}
	return j.isQueued(v, mayBlock)
}

// readDamaged is ReadMessage for an offset at which this log has no intact record. The client may have
// made the offset up, so only a queue or another replica can show that there should be one.
func (j *Journal) readDamaged(asker *limits.Owner, offset int64, v *message.View, cause error) (bool, error) {
	if errors.Is(cause, message.ErrCRC) || errors.Is(cause, message.ErrHoled) { // v shows the record.
		queued, err := j.isQueued(v, true)
		if queued {
			_, err = j.ReadOriginal(offset, nil, v)
		}
		if queued || err != nil {
			return err == nil, err
		}
	}
	return j.askReplicas(asker, offset, v, cause)
}

// isQueued reports whether a record is a message that clients may see. The only errors are
// store.ErrColdUnavailable and, unless mayBlock is set, brokerapi.ErrColdRead.
func (j *Journal) isQueued(v *message.View, mayBlock bool) (bool, error) {
	if strings.HasPrefix(string(v.Topic()), state.InternalPrefix) {
		return false, nil
	}
	// A message body can be crafted to look like a record. Only a real record is in its queue.
	q := j.store.Queues.Get(string(v.Topic()), v.QueueID())
	if q == nil {
		return false, nil
	}
	if !mayBlock { // A damaged unit is rebuilt by a scan of the log, which may wait for another replica.
		var one [1]queue.Unit
		if _, err := q.ReadCached(v.QueueOffset(), one[:]); errors.Is(err, vfs.ErrWouldBlock) {
			return false, brokerapi.ErrColdRead
		}
	}
	unit, err := j.store.Unit(q, v.QueueOffset())
	if errors.Is(err, store.ErrColdUnavailable) {
		return false, err
	}
	if err == nil && unit.Phy == v.PhyOffset() {
		return true, nil
	}
	return j.isInLiteTopic(v), nil
}

// isInLiteTopic reports whether a record has outlived its segment, and its place in its parent's queue, as the
// copy that a lite topic has. It may block.
func (j *Journal) isInLiteTopic(v *message.View) (found bool) {
	if v.PhyOffset() >= j.store.Log.Min() {
		return false
	}
	rocketmq.EachLMQ(v, func(name []byte, offset int64) {
		if q := j.store.Queues.Get(string(name), 0); q != nil && !found {
			unit, err := j.store.Unit(q, offset)
			found = err == nil && unit.Phy == v.PhyOffset()
		}
	})
	return found
}

// EachDeletedTopic calls f for the topics that a record deletes.
func EachDeletedTopic(v *message.View, f func(topic string)) error {
	if string(v.Topic()) != state.Topic {
		return nil
	}
	return state.Each(v.Body(), func(c state.Change) error {
		if c.Kind == state.KindTopicDelete {
			f(c.Topic)
		}
		return nil
	})
}

// ClientError translates the error of a refused append into the one that clients expect.
func (j *Journal) ClientError(err error) error {
	switch {
	case err == nil || errors.Is(err, brokerapi.ErrNotMaster) || errors.Is(err, commitlog.ErrOutdated):
		return err
	case errors.Is(err, commitlog.ErrTooLarge):
		return code.New(code.MessageIllegal, "%v", err)
	case errors.Is(err, store.ErrBusy):
		return code.New(code.SystemBusy, "[OVERLOAD]system busy, start flow control for a while")
	case errors.Is(err, commitlog.ErrBehind):
		return code.New(code.SystemBusy, "[PC_SYNCHRONIZED]broker busy, start flow control for a while")
	}
	log, rest := j.store.DiskUsed()
	return code.New(code.ServiceNotAvailable,
		"service not available now. It may be caused by one of the following reasons: "+
			"the broker's disk is full CL: %5.2f CQ: %5.2f INDEX: %5.2f, messages are put to the slave, "+
			"message store has been shut down, etc: %v",
		float64(log)/100, float64(rest)/100, float64(rest)/100, err)
}

// HandoverLeadMs is the least time until a message is due for it to be offered to a Divert. Others
// are delivered before the group that takes them could be replaced.
const HandoverLeadMs = 5000

// Divert may readdress the delivery of a message that is not due yet, so that another group delivers
// it at that time on the wall clock. If it returns false, d is unchanged and the message must stay.
type Divert func(d *message.Draft, dueMs int64) bool
