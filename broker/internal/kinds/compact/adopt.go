package compact

import (
	"errors"
	"fmt"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// maxSeenKeys bounds the memory of an adoption. Beyond it, replaced messages are appended too.
const maxSeenKeys = 1 << 20

// adoption appends the survivors of a topic that has messages from before its start.
type adoption struct {
	state  *State
	store  Store
	tables *state.Tables
	log    *commitlog.Log
	name   string
	// commit appends changes as one record, and waits until they are applied.
	commit func(...state.Change) error

	topicID int64
	batch   []byte
	seen    map[keyHash]int64 // The highest offset that was appended for a key of the present queue.
}

// StartAnew returns the change that drops the survivors of a topic. The master then adopts the messages
// that its queues show.
func StartAnew(topic string) state.Change { return decision{verb: verbBegin}.change(topic) }

// begin starts the topic anew, or goes on with an adoption that another term has begun.
func (a *adoption) begin(anew bool) error {
	if anew {
		if err := a.commit(StartAnew(a.name)); err != nil {
			return err
		}
	}
	t, ok := a.state.lookup(a.name)
	a.topicID = t.id
	if !ok {
		return errors.New("the topic was deleted while its messages were copied to the compaction file; the copy ends")
	}
	return nil
}

// addQueue offers the messages that the log has of a queue, which may be nil, newest first.
func (a *adoption) addQueue(q *queue.Queue) error {
	a.seen = map[keyHash]int64{}
	if q == nil {
		return nil
	}
	var buf []byte
	_, emptied := a.tables.Hidden(q.Topic, q.ID)
	for offset := q.Max() - 1; offset >= max(q.Min(), emptied); offset-- {
		var v message.View
		u, err := q.At(offset)
		if errors.Is(err, queue.ErrRange) {
			continue
		}
		if err == nil && a.lacksMessage(u) {
			continue
		}
		if err == nil {
			buf, err = a.store.Record(u.Phy, buf, &v)
		}
		if err == nil {
			err = a.offer(&v, true)
		}
		if err != nil {
			return fmt.Errorf("cannot copy the message at offset %d of queue %d to the compaction file: %w",
				offset, q.ID, err)
		}
	}
	return nil
}

func (a *adoption) lacksMessage(u queue.Unit) bool { return u.Filler() || a.store.Deleted(u.Phy) }

// offer appends a message, unless a later one of its key was appended.
func (a *adoption) offer(v *message.View, inLog bool) error {
	key := rocketmq.CompactionKey(v.Properties())
	if key == nil {
		return nil
	}
	hash := hashKey(key)
	if latest, ok := a.seen[hash]; ok && latest >= v.QueueOffset() {
		return nil
	}
	if len(a.seen) < maxSeenKeys {
		a.seen[hash] = v.QueueOffset()
	}
	if int64(len(a.batch)+v.Size()) > min(a.log.SegmentSize()/4, 1<<20) {
		if err := a.flush(); err != nil {
			return err
		}
	}
	if inLog {
		a.batch = append(a.batch, v.Bytes()...)
		return nil
	}
	d := draftOf(v)
	if err := d.Prepare(); err != nil {
		return err
	}
	a.batch = d.Encode(a.batch, v.QueueOffset(), noLogOffset, v.StoreTimestamp())
	return nil
}

// draftOf returns v without the checksum of the whole record, which covers its log offset.
func draftOf(v *message.View) message.Draft {
	return message.Draft{
		Topic: string(v.Topic()), QueueID: v.QueueID(), Flag: v.Flag(), SysFlag: v.SysFlag(),
		BornTimestamp: v.BornTimestamp(), BornHost: v.BornHost(), StoreHost: v.StoreHost(),
		ReconsumeTimes: v.ReconsumeTimes(), Body: v.Body(), Properties: rocketmq.Replay.Filter(v.Properties()),
	}
}

func (a *adoption) flush() error {
	if len(a.batch) == 0 {
		return nil
	}
	change := decision{verb: verbAdopt, topicID: a.topicID, records: a.batch}.change(a.name)
	a.batch = a.batch[:0]
	return a.commit(change)
}

func (a *adoption) finish() error {
	if err := a.flush(); err != nil {
		return err
	}
	return a.commit(decision{verb: verbStatus, topicID: a.topicID, status: ready}.change(a.name))
}

// queuesOf returns the queues of a topic that have had a message.
func queuesOf(queues *queue.Set, name string) []*queue.Queue {
	if t := queues.Topic(name); t != nil {
		return t.Queues()
	}
	return nil
}
