package timer

import (
	"hash/crc32"
	"net/netip"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/meta"
	"github.com/castor-mq/castor/broker/internal/timer/index"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// Properties of timer messages. As in Java, TIMER_OUT_MS is the start of a message's time slot, and
// the message is due when the slot ends. Castor's slots are one millisecond long.
const (
	// PropDueMs holds the due time of a message that a Java broker put into a longer slot.
	PropDueMs = "TIMER_DUE_MS"
	// PropEra holds the clock era of a message that was sent with a delay.
	PropEra = "TIMER_CLOCK_ERA"
	// PropDeleteKey makes a message a request to cancel the timer with that unique key.
	PropDeleteKey = "TIMER_DEL_UNIQKEY"

	propEnqueueMs = "TIMER_ENQUEUE_MS"
	propDequeueMs = "TIMER_DEQUEUE_MS"
	propRollTimes = "TIMER_ROLL_TIMES"
	// propWeight holds the weight of the timer that a cancellation names, if that is known.
	propWeight = "TIMER_WEIGHT"

	// recordOverhead is the size of a timer's record without its body and its own properties.
	recordOverhead = message.FixedSize + 64
)

// The shortest and the longest time slot of a Java broker.
const (
	minJavaSlotMs = 100
	maxJavaSlotMs = 1000
)

// deduplicatedMark is the least prepared transaction offset of a send to a deduplicating topic.
const deduplicatedMark = 1 << 62

// originOf reports whether v is a record of this service, and which timer it settles. In a send to
// a deduplicating topic, the mark of package dedup has replaced that of Plan.Mark.
func originOf(v *message.View) (phy int64, ok bool) {
	if v.PreparedOffset() >= deduplicatedMark {
		return journal.NoOrigin, string(v.Topic()) == meta.TimerTopic && v.Properties().Lookup(PropDeleteKey) == nil
	}
	return journal.Origin(v, journal.OriginTimer)
}

// fields holds the properties that describe a timer. The slices alias the record.
type fields struct {
	topic, uniqueKey []byte
	queueID          int32
	outMs, dueMs     int64
	era              uint16
	// ownBytes is the size of the properties that every copy keeps, and weight is propWeight.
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

func parseFields(props message.Props) (f fields) {
	props.Each(func(name, value []byte) bool {
		switch string(name) {
		case PropEra, propEnqueueMs, propDequeueMs, propRollTimes, message.PropCRC32:
		default:
			f.ownBytes += int64(len(name) + len(value) + 2)
		}
		switch string(name) {
		case propWeight:
			f.weight = parseNumber(value)
		case message.PropRealTopic:
			f.topic = value
		case message.PropRealQueueID:
			f.queueID = max(int32(parseNumber(value)), 0)
		case message.PropUniqueKey:
			f.uniqueKey = value
		case message.PropTimerOutMs:
			f.outMs = parseNumber(value)
		case PropDueMs:
			f.dueMs = parseNumber(value)
		case PropEra:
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

// redraft makes d a copy of v in the timer topic, without some properties. It reuses d's buffer.
func redraft(d *message.Draft, v *message.View, origin int64, without ...string) {
	props := v.Properties().Without(d.Properties[:0], func(name []byte) bool {
		for _, dropped := range without {
			if string(name) == dropped {
				return true
			}
		}
		return string(name) == message.PropCRC32
	})
	*d = message.Draft{
		Topic: meta.TimerTopic, Flag: v.Flag(), SysFlag: v.SysFlag(), ReconsumeTimes: v.ReconsumeTimes(),
		BornTimestamp: v.BornTimestamp(), BornHost: v.BornHost(), StoreHost: v.StoreHost(),
		Body: v.Body(), Properties: props, CRC: v.Properties().Lookup(message.PropCRC32) != nil,
	}
	journal.SetOrigin(d, journal.OriginTimer, origin)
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
	redraft(d, v, v.PhyOffset(), PropEra, propEnqueueMs, propDequeueMs)
	d.Topic, d.QueueID = topic, queueID
	annotate(d, propEnqueueMs, v.StoreTimestamp())
	annotate(d, propDequeueMs, nowMs)
}

// draftRoll makes d a copy that waits in place of v.
func draftRoll(d *message.Draft, v *message.View) {
	redraft(d, v, v.PhyOffset(), propRollTimes)
	annotate(d, propRollTimes, parseNumber(v.Properties().Lookup(propRollTimes))+1)
}

// draftCancellation makes d a state record without changes, whose properties name a timer.
func draftCancellation(d *message.Draft, k index.Key, topic string, weight int64) {
	noHost := netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	props := message.AppendProp(d.Properties[:0], message.PropRealTopic, topic)
	props = appendNumber(props, propWeight, weight)
	*d = message.Draft{
		Topic: state.Topic, BornHost: noHost, StoreHost: noHost, Body: state.Append(nil),
		Properties: appendNumber(props, PropDueMs, k.DueMs),
	}
	journal.SetOrigin(d, journal.OriginTimer, k.Phy)
}
