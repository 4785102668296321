// Package units says which queue units and index keys a record yields.
//
// Dispatch, recovery and the summaries in cold storage must agree on that, because each of them can
// build the same queue. Nothing here allocates for a well-formed record.
package units

import (
	"bytes"
	"errors"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Unknown stands for the last message of a queue when only the queue's end is known. It lies
// below every record that could be restored from cold storage.
var Unknown = queue.Unit{Phy: 0, Size: message.FixedSize}

// ForgottenSize marks a unit that was damaged after its message had left the local log. Its log
// offset is one that the message does not lie above. No record is so small.
const ForgottenSize = 2

// Of returns the unit of the record at a log offset.
func Of(at int64, v *message.View, props *Props, levels []time.Duration) queue.Unit {
	u := queue.Unit{Phy: at, Size: int32(v.Size()), Tags: HashTags(props.Tags)}
	if props.Delay != nil && string(v.Topic()) == rocketmq.ScheduleTopic {
		u.Tags = v.StoreTimestamp() + Delay(levels, ParseLevel(props.Delay)).Milliseconds()
	}
	return u
}

// IsQueued reports whether a message is of a kind that has a queue offset.
func IsQueued(v *message.View) bool {
	kind := v.SysFlag() & message.FlagTransactionMask
	return kind != message.FlagPrepared && kind != message.FlagRollback
}

// IsLight reports whether the topic of a record or of a folder is a light message queue, which has
// no consume queue. The formats mark that only by the name, which an earlier release may have given
// to an ordinary topic.
func IsLight(tables *state.Tables, topic string) bool {
	if !rocketmq.IsLMQ(topic) {
		return false
	}
	_, ordinary := tables.Topic(topic)
	return !ordinary
}

// Props are the properties that dispatch looks at.
type Props struct{ Tags, Keys, Unique, Delay, batch []byte }

// PropsOf finds them in one pass. The values are borrowed.
func PropsOf(p message.Props) (d Props) {
	// Unlike Each, this does not search for the end of each name.
	for len(p) > 0 {
		entry := p
		if end := bytes.IndexByte(p, message.PropSeparator); end >= 0 {
			entry = p[:end]
			p = p[end+1:]
		} else {
			p = nil
		}
		take(&d.Tags, entry, message.PropTags)
		take(&d.Keys, entry, message.PropKeys)
		take(&d.Unique, entry, message.PropUniqueKey)
		take(&d.Delay, entry, message.PropDelay)
		take(&d.batch, entry, message.PropInnerNum)
	}
	return d
}

// take sets value from an entry that has this name and a value.
func take(value *[]byte, entry []byte, name string) {
	if n := len(name); len(entry) > n+1 && entry[n] == message.NameSeparator && string(entry[:n]) == name {
		*value = entry[n+1:]
	}
}

// Count is how many queue offsets a record covers: one, or the messages of an inner batch
// (BatchConsumeQueue). Each of them has a unit that leads to the record.
func Count(v *message.View, props *Props) int64 {
	if v.SysFlag()&message.FlagInnerBatch == 0 || props.batch == nil {
		return 1
	}
	n, err := strconv.ParseInt(string(props.batch), 10, 16)
	if err != nil || n < 1 {
		return 1
	}
	return n
}

// ErrForeign means that a unit leads to a record which is not its message.
var ErrForeign = errors.New("cannot read the message: its consume queue entry points to the record of another message")

// Holds reports whether a record is the message at an offset of a queue or of an LMQ.
func Holds(v *message.View, q *queue.Queue, offset int64) (holds bool) {
	if q.IsView() {
		rocketmq.EachLMQ(v, func(name []byte, at int64) {
			if at == offset && string(name) == q.Topic {
				holds = true
			}
		})
		return holds
	}
	first := v.QueueOffset()
	if string(v.Topic()) != q.Topic || v.QueueID() != q.ID || offset < first {
		return false
	}
	if offset == first {
		return true
	}
	props := PropsOf(v.Properties())
	return offset < first+Count(v, &props)
}

// HashTags returns the hash in a unit, which is 0 for a message without tags.
func HashTags(tags []byte) int64 {
	if len(tags) == 0 {
		return 0
	}
	return int64(filter.HashCode(tags))
}

// ParseLevel returns a delay level, or 0 if it is malformed.
func ParseLevel(b []byte) int {
	n, err := strconv.Atoi(string(b))
	if err != nil {
		return 0
	}
	return n
}

// Delay returns the delay of a level. A level beyond the table counts as the last.
func Delay(levels []time.Duration, level int) time.Duration {
	if level <= 0 || len(levels) == 0 {
		return time.Second
	}
	return levels[min(level, len(levels))-1]
}
