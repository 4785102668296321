package journal

import (
	"errors"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

const (
	// MaxRedeliveries is the number of messages at which a Redelivery is full.
	MaxRedeliveries = 64
	// maxRedeliveryBytes is the size at which a Redelivery is full.
	maxRedeliveryBytes = 256 << 10

	halfTopic = "RMQ_SYS_TRANS_HALF_TOPIC"
)

// Redelivery copies messages from a system topic, in which they were waiting, to the queues that
// their REAL_TOPIC and REAL_QID properties name. Its buffers are reused after Reset. It is not safe
// for concurrent use.
type Redelivery struct {
	journal *Journal
	log     *zap.Logger
	topic   func(name string) *body.TopicConfig

	entries     []commitlog.Entry
	bytes       int
	orphans     int    // messages whose topic no longer exists
	orphanTopic string // of the last orphan
	drafts      [MaxRedeliveries]message.Draft
	records     [MaxRedeliveries][]byte
}

// NewRedelivery returns an empty batch. topic returns a topic's configuration, or nil.
func (j *Journal) NewRedelivery(log *zap.Logger, topic func(name string) *body.TopicConfig) *Redelivery {
	return &Redelivery{journal: j, log: log, topic: topic}
}

// Reset empties the batch.
func (r *Redelivery) Reset() { r.entries, r.bytes, r.orphans = r.entries[:0], 0, 0 }

// Full reports whether the batch must be appended before the next Add.
func (r *Redelivery) Full() bool {
	return len(r.entries) == MaxRedeliveries || r.bytes >= maxRedeliveryBytes
}

// Drafts returns the copies in the batch. They are valid until Reset.
func (r *Redelivery) Drafts() []message.Draft { return r.drafts[:len(r.entries)] }

// Add reads the record at a log offset and adds a copy. It may block on the disk. edit must append
// the copy's properties to d.Properties, which is empty, and may change d's other fields.
//
// A message that is lost, has no topic or cannot be encoded is skipped, so that it does not
// hold up later ones.
func (r *Redelivery) Add(phy int64, edit func(d *message.Draft, original *message.View)) (err error) {
	i := len(r.entries)
	var v message.View
	if r.records[i], err = r.journal.ReadOriginal(phy, r.records[i], &v); errors.Is(err, ErrLost) {
		return nil
	} else if err != nil {
		return err
	}
	name := string(v.Properties().Lookup(message.PropRealTopic))
	topic := r.topic(name)
	if topic == nil || name == halfTopic || name == store.ScheduleTopic {
		r.orphans++
		r.orphanTopic = name
		return nil
	}
	d := &r.drafts[i]
	props := d.Properties[:0]
	*d = r.journal.Redraft(&v)
	d.Topic, d.QueueID, d.Properties = topic.TopicName, realQueueID(v.Properties(), topic), props
	edit(d, &v)
	if err := d.Prepare(); err != nil {
		r.log.Error("a message cannot be stored in its topic and stays undelivered",
			zap.String("topic", name), zap.Int64("phyOffset", phy), zap.Error(err))
		return nil
	}
	entry, err := r.journal.Entry(d)
	if err != nil {
		return err
	}
	r.entries = append(r.entries, entry)
	r.bytes += d.Size()
	return nil
}

// Append appends the copies, followed by a state record of the caller's progress. A failure between
// the two keeps copies without that record; see SetOrigin. Unless Append returns an error, w,
// which may be nil, is told the outcome. The caller must call Journal.Flush afterwards.
func (r *Redelivery) Append(t *Term, w store.Waiter, progress ...state.Change) error {
	if r.orphans > 0 {
		r.log.Warn("messages have no topic any more and are not delivered",
			zap.Int("messages", r.orphans), zap.String("topic", r.orphanTopic))
	}
	record, err := r.journal.StateEntry(progress...)
	if err != nil {
		return err
	}
	if err := t.Append(append(r.entries, record), w); !errors.Is(err, commitlog.ErrTooLarge) {
		return err
	}
	// The batch does not fit into one segment.
	for i, e := range r.entries {
		if err := t.Append(r.entries[i:i+1], nil); errors.Is(err, commitlog.ErrTooLarge) {
			r.log.Error("a message does not fit into a CommitLog segment and stays undelivered",
				zap.String("topic", e.Draft.Topic), zap.Int("bytes", e.Draft.Size()))
		} else if err != nil {
			return err
		}
	}
	return t.Append([]commitlog.Entry{record}, w)
}

// realQueueID returns the queue that a message was sent to, or another if the topic has shrunk.
func realQueueID(p message.Props, topic *body.TopicConfig) int32 {
	id, _ := strconv.ParseInt(string(p.Lookup(message.PropRealQueueID)), 10, 32) // 0 if malformed.
	return max(int32(id), 0) % max(topic.ReadQueueNums, topic.WriteQueueNums, 1)
}
