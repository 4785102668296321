package timer

import (
	"hash/crc32"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kinds/timer/index"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// recordOverhead is the size of a timer's record without its body and its own properties.
const recordOverhead = message.FixedSize + 64

// The shortest and the longest time slot of a Java broker.
const (
	minJavaSlotMs = 100
	maxJavaSlotMs = 1000
)

// originOf reports whether v is a record of this service, and which timer it settles. In a send to
// a deduplicating topic, the mark of package dedup has replaced that of Plan.Mark, and in a timer
// from another group that of package retire.
func originOf(v *message.View) (phy int64, ok bool) {
	if kind := rocketmq.MarkOf(v).Kind; kind == rocketmq.MarkDedup || kind == rocketmq.MarkHandover {
		deletion := v.Properties().Lookup(rocketmq.PropTimerDeleteKey) != nil
		return rocketmq.NoOrigin, string(v.Topic()) == rocketmq.TimerTopic && !deletion
	}
	return rocketmq.MarkTimer.In(v)
}

// fields holds the properties that describe a timer. The slices alias the record. As in Java, outMs
// is the start of a time slot, and the message is due when the slot ends. Castor's slots are 1 ms.
type fields struct {
	topic, uniqueKey, owner []byte
	queueID                 int32
	outMs, dueMs            int64
	era                     uint16
	// ownBytes is the size of the properties that every copy keeps, and weight is rocketmq.PropTimerWeight.
	ownBytes, weight int64
}

// weightOf returns the approximate size of the timer that a record holds or settles, or 0 if that is
// unknown. It is the same for all those records.
func weightOf(v *message.View, f *fields) int64 {
	if string(v.Topic()) == state.Topic {
		return f.weight
	}
	return recordOverhead + int64(len(v.Body())) + f.ownBytes
}

// appendOwner appends the key of the owner of the timer that a record holds or settles, if it is known.
func appendOwner(dst []byte, v *message.View, f *fields) []byte {
	if f.owner != nil || string(v.Topic()) == state.Topic {
		return append(dst, f.owner...)
	}
	return limits.OwnerOf("", v.BornHost().Addr()).AppendKey(dst)
}

// charge is what a timer adds to the summary. The zero value stands for a timer that cannot be read.
type charge struct {
	weight int64
	owner  string
}

func chargeOf(v *message.View, f *fields) charge {
	return charge{weightOf(v, f), string(appendOwner(nil, v, f))}
}

func parseFields(props message.Props) (f fields) {
	props.Each(func(name, value []byte) bool {
		switch string(name) {
		case rocketmq.PropTimerEra, rocketmq.PropTimerEnqueueMs, rocketmq.PropTimerDequeueMs,
			rocketmq.PropTimerRollTimes, message.PropCRC32, rocketmq.PropHandover, rocketmq.PropHandoverDueMs:
		default:
			f.ownBytes += int64(len(name) + len(value) + 2)
		}
		switch string(name) {
		case rocketmq.PropTimerWeight:
			f.weight = parseNumber(value)
		case rocketmq.PropOwner:
			f.owner = value
		case message.PropRealTopic:
			f.topic = value
		case message.PropRealQueueID:
			f.queueID = max(int32(parseNumber(value)), 0)
		case message.PropUniqueKey:
			f.uniqueKey = value
		case message.PropTimerOutMs:
			f.outMs = parseNumber(value)
		case rocketmq.PropTimerDueMs:
			f.dueMs = parseNumber(value)
		case rocketmq.PropTimerEra:
			f.era = uint16(parseNumber(value))
		}
		return true
	})
	f.dueMs = max(f.dueMs, f.outMs+1)
	return f
}

// parseNumber returns 0 unless b is a non-negative number with room for time arithmetic.
func parseNumber(b []byte) int64 {
	if len(b) == 0 {
		return 0
	}
	n, err := strconv.ParseUint(string(b), 10, 62)
	if err != nil {
		return 0
	}
	return int64(n)
}

func appendNumber(props []byte, name string, n int64) []byte {
	var digits [20]byte
	return message.AppendProp(props, name, strconv.AppendInt(digits[:0], n, 10))
}

// hashOf has the topic in its upper half, which can name the topic of a record that is gone.
func hashOf(topic, uniqueKey []byte) uint32 {
	return crc32.ChecksumIEEE(topic)<<16 | crc32.ChecksumIEEE(uniqueKey)&0xFFFF
}

// copyTimer makes d a copy of v in the timer topic, which replaces origin. It reuses d's buffer.
func copyTimer(d *message.Draft, v *message.View, step rocketmq.Copy, origin int64) {
	*d = step.Draft(v, v.StoreHost(), d.Properties)
	d.Topic = rocketmq.TimerTopic
	rocketmq.MarkTimer.Set(d, origin)
}

// annotate adds an informational property, unless the message is too close to the size limit.
func annotate(d *message.Draft, name string, n int64) {
	const room = 96 // for the property and a record checksum
	if len(d.Properties) <= message.MaxProperties-room {
		d.Properties = appendNumber(d.Properties, name, n)
	}
}

// draftDelivery makes d the copy of v that consumers receive.
func draftDelivery(d *message.Draft, v *message.View, topic string, queueID int32, nowMs int64) {
	copyTimer(d, v, rocketmq.TimerDelivery, v.PhyOffset())
	d.Topic = topic
	d.QueueID = queueID
	annotate(d, rocketmq.PropTimerEnqueueMs, v.StoreTimestamp())
	annotate(d, rocketmq.PropTimerDequeueMs, nowMs)
	rocketmq.MakeRoom(d)
}

// draftRoll makes d a copy that waits in place of v.
func draftRoll(d *message.Draft, v *message.View) {
	copyTimer(d, v, rocketmq.TimerRoll, v.PhyOffset())
	annotate(d, rocketmq.PropTimerRollTimes, parseNumber(v.Properties().Lookup(rocketmq.PropTimerRollTimes))+1)
	rocketmq.MakeRoom(d)
}

// draftCancellation makes d a state record without changes, whose properties name a timer.
func draftCancellation(d *message.Draft, k index.Key, topic string, c charge) {
	props := message.AppendProp(d.Properties[:0], message.PropRealTopic, topic)
	props = message.AppendProp(appendNumber(props, rocketmq.PropTimerWeight, c.weight), rocketmq.PropOwner, c.owner)
	*d = journal.OwnDraft(state.Topic, 0, state.Append(nil))
	d.Properties = appendNumber(props, rocketmq.PropTimerDueMs, k.DueMs)
	rocketmq.MarkTimer.Set(d, k.Phy)
}
