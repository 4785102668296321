package delay

import (
	"errors"
	"net/netip"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

const (
	// maxBatchMessages is the number of messages at which a batch is full.
	maxBatchMessages = 64
	// maxBatchBytes is the size at which a batch is full.
	maxBatchBytes = 256 << 10
)

// batch copies due messages to the queues that their REAL_TOPIC and REAL_QID properties name. Its
// buffers are reused after Reset. It is not safe for concurrent use.
type batch struct {
	journal  *journal.Journal
	kept     *waiting.Service
	removals *removal.Ledger
	topic    func(name string) *body.TopicConfig
	tables   *state.Tables
	notes    *orphan.Service

	entries     []commitlog.Entry
	bytes       int
	orphans     int    // messages whose topic no longer exists
	orphanTopic string // of the last orphan
	drafts      [maxBatchMessages]message.Draft
	records     [maxBatchMessages][]byte
}

// Reset empties the batch.
func (b *batch) Reset() {
	b.entries = b.entries[:0]
	b.bytes = 0
	b.orphans = 0
}

// Full reports whether the batch must be appended before the next Add.
func (b *batch) Full() bool {
	return len(b.entries) == maxBatchMessages || b.bytes >= maxBatchBytes
}

// Drafts returns the copies in the batch. They are valid until Reset.
func (b *batch) Drafts() []message.Draft { return b.drafts[:len(b.entries)] }

// Add reads the message at an offset of q, which was stored at phy, and adds a copy. It may block.
//
// A message that is lost or cannot be encoded is skipped, so that it does not hold up later ones. So is
// one whose topic was deleted, also if the name is in use again. If readdress is not nil, it may change
// the copy, or refuse it with errStays.
func (b *batch) Add(q *queue.Queue, offset, phy int64, readdress func(*message.Draft) error) (err error) {
	i := len(b.entries)
	var v message.View
	b.records[i], err = b.kept.Read(q, offset, phy, b.records[i], &v)
	if errors.Is(err, journal.ErrLost) {
		return nil
	} else if err != nil {
		return err
	}
	name := string(v.Properties().Lookup(message.PropRealTopic))
	topic := b.topic(name)
	if topic == nil || !b.belongs(name, phy) || rocketmq.TopicIs(name, rocketmq.NoSends) {
		b.orphans++
		b.orphanTopic = name
		return b.addNote(name, &v, phy)
	}
	if b.notes.Closed(name) {
		return errStays
	}
	d := &b.drafts[i]
	*d = deliveryOf(&v, b.journal.StoreHost(), topic, d.Properties)
	rocketmq.MarkDelay.Set(d, phy)
	if readdress != nil {
		if err := readdress(d); err != nil {
			return err
		}
	}
	if err := rocketmq.Fit(d, b.journal.SegmentSize()); err != nil {
		b.removals.Record("delayed messages", removal.Space,
			"a delayed message is dropped because it cannot be stored in its topic",
			zap.String("topic", name), zap.Int64("phyOffset", phy), zap.Error(err))
		return nil
	}
	return b.addDraft(d)
}

// deliveryOf returns the copy of v that consumers receive. It reuses buf.
func deliveryOf(v *message.View, host netip.AddrPort, topic *body.TopicConfig, buf []byte) message.Draft {
	d := rocketmq.DelayDelivery.Draft(v, host, buf)
	d.Topic = topic.TopicName
	d.QueueID = realQueueID(v.Properties(), topic)
	// As in Java, the consumer sees the delay level, which is capped at the highest configured one.
	d.Properties = appendLevel(d.Properties, v)
	return d
}

func (b *batch) addDraft(d *message.Draft) error {
	entry, err := b.journal.Entry(d)
	if err != nil {
		return err
	}
	b.entries = append(b.entries, entry)
	b.bytes += d.Size()
	return nil
}

// Append appends the copies, followed by a state record of the caller's progress. A failure between
// the two keeps copies without that record; see Progress. write is an append of the term.
// The caller must call Journal.Flush afterwards.
func (b *batch) Append(write func([]commitlog.Entry) error, progress ...state.Change) error {
	if b.orphans > 0 {
		b.removals.Record("delayed messages", removal.Command,
			"delayed messages are dropped because their topic was deleted or takes no messages",
			zap.Int("messages", b.orphans), zap.String("topic", b.orphanTopic))
	}
	record, err := b.journal.StateEntry(progress...)
	if err != nil {
		return err
	}
	if err := write(append(b.entries, record)); !errors.Is(err, commitlog.ErrTooLarge) {
		return err
	}
	// The batch does not fit into one segment.
	for i, e := range b.entries {
		if err := write(b.entries[i : i+1]); errors.Is(err, commitlog.ErrTooLarge) {
			b.removals.Record("delayed messages", removal.Space,
				"a delayed message is dropped because it does not fit into a CommitLog segment",
				zap.String("topic", e.Draft.Topic), zap.Int("bytes", e.Draft.Size()))
		} else if err != nil {
			return err
		}
	}
	return write([]commitlog.Entry{record})
}

// realQueueID returns the queue that a message was sent to, or another if the topic has shrunk.
func realQueueID(p message.Props, topic *body.TopicConfig) int32 {
	return rocketmq.DestinationQueue(p) % max(topic.ReadQueueNums, topic.WriteQueueNums, 1)
}
