package dedup

import (
	"bytes"
	"math"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/keywalk"
)

// The first attempt at a send is stored like any other message, so its repetition has to look for it in the
// log. The key index covers the applied part on every replica, and the rest is short.

// The search ends where the records are both this old and this far from the end of the log. The distance
// keeps a step of the clock from ending it early.
const searchAge, searchBytes = time.Hour, 1 << 30

// maxOtherHits bounds the records that a search reads beyond those of its send. An application may give all
// its messages one id, and other searches wait meanwhile.
const maxOtherHits = 1024

// search is the search for the earlier copies of one send.
type search struct {
	*Deps
	send *Send
	// missing has the indexes of the entries that have no original yet, by their unique key.
	missing map[string][]int
}

// findOriginals fills in send.originals from everything that has been appended. It may block.
func (s *Service) findOriginals(send *Send) error {
	x := search{Deps: &s.deps, send: send, missing: map[string][]int{}}
	var keys []string
	for i, e := range send.Entries {
		if key := string(uniqueKeyOf(e.Draft)); key != "" { // Without one, equal messages cannot be told apart.
			x.missing[key] = append(x.missing[key], i)
			keys = append(keys, key)
		}
	}
	if len(keys) == 0 {
		return nil
	}
	applied := s.deps.Dispatched()
	end := s.deps.Log.Appended()
	if err := s.deps.Log.Write(); err != nil {
		return err
	}
	x.readIndexed(keys, applied)
	_, err := s.deps.Log.Scan(applied, end, func(_ int64, v *message.View) error {
		x.consider(v)
		return nil
	})
	return err
}

// readIndexed considers the records below a log offset that may have one of the keys, the oldest first.
func (x *search) readIndexed(keys []string, below int64) {
	// A timer that has become due between two attempts is held back only by the first.
	topics := []string{x.send.Entries[0].Draft.Topic, x.send.Topic, rocketmq.TimerTopic}
	oldestMs := x.Log.LastStoreTime() - searchAge.Milliseconds()
	var hits []int64
	// An index that is damaged, turned off or being rebuilt costs a duplicate. A refusal would not avoid that.
	_ = x.Index.Walk(keywalk.Query{Topics: topics, Keys: keys, EndMs: math.MaxInt64}, func(step keywalk.Step) bool {
		if step.Hit && step.Phy < below {
			hits = append(hits, step.Phy)
		}
		isRecent := step.TimeMs >= oldestMs || step.At >= below-searchBytes
		return isRecent && len(hits) < len(keys)+maxOtherHits
	})
	var v message.View
	var buf []byte
	for _, phy := range slices.Backward(hits) {
		var err error
		buf, err = x.Log.Record(phy, buf, &v)
		if err == nil && x.isInQueue(&v) && !x.hasEnded(&v) { // A record that is deleted or damaged is no original.
			x.consider(&v)
		}
	}
}

// hasEnded reports whether an applied record is a half message that its producer could no longer commit. A
// check may have rolled it back, because the producer was still waiting for the answer to its send.
func (x *search) hasEnded(v *message.View) bool {
	return string(v.Topic()) == rocketmq.HalfTopic && !x.send.OnlyFind && !x.IsOpenTransaction(v.PhyOffset())
}

// isInQueue reports false for an applied record whose topic has been deleted since.
func (x *search) isInQueue(v *message.View) bool {
	topic := string(v.Topic())
	if topic != x.send.Topic || rocketmq.IsLMQ(topic) {
		return true
	}
	q := x.Queues.Get(topic, v.QueueID())
	if q == nil {
		return false
	}
	unit, err := q.At(v.QueueOffset())
	return err == nil && unit.Phy == v.PhyOffset()
}

// consider makes a record the original of the first entry that it matches.
func (x *search) consider(v *message.View) {
	if v.BornTimestamp() != x.send.Entries[0].Draft.BornTimestamp { // A batch has one born time.
		return
	}
	key := v.Properties().Lookup(message.PropUniqueKey)
	indexes := x.missing[string(key)]
	for n, i := range indexes {
		if d := x.send.Entries[i].Draft; x.hasDestination(v, d) && hasContent(v, d) {
			x.send.originals[i] = new(originalOf(v))
			x.missing[string(key)] = slices.Delete(indexes, n, n+1)
			return
		}
	}
}

// hasDestination reports whether a record was sent to the same queue as a draft. Either may be held back.
func (x *search) hasDestination(v *message.View, d *message.Draft) bool {
	topic := string(v.Topic())
	if (topic == rocketmq.HalfTopic) != (d.Topic == rocketmq.HalfTopic) {
		return false
	}
	if rocketmq.IsGroupTopic(d.Topic) && topic == d.Topic { // A dead letter does not keep its queue.
		return true
	}
	isOfTopic := topic == x.send.Topic || string(v.Properties().Lookup(message.PropRealTopic)) == x.send.Topic
	isOfQueue := x.send.AnyQueue || originalOf(v).QueueID == x.send.QueueID
	return isOfTopic && isOfQueue
}

// hasContent reports whether a record has what the client has put into a draft. An application can send
// one message object, and so one unique key, with different contents in the same millisecond.
func hasContent(v *message.View, d *message.Draft) bool {
	if v.Flag() != d.Flag || v.ReconsumeTimes() != d.ReconsumeTimes || !bytes.Equal(v.Body(), d.Body) {
		return false
	}
	stored := v.Properties().Map()
	for name, value := range message.Props(d.Properties).Map() {
		if stored[name] != value {
			return false
		}
	}
	return true
}
