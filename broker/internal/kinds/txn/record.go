package txn

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"net/netip"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// Tags of the records in rocketmq.OpTopic. Their bodies list transactions by id, except for opJavaEnd.
const (
	opJavaEnd = "d"            // ends half messages, which it lists by queue offset
	opEnd     = rocketmq.OpEnd // ends transactions without a delivery
	opCheck   = "check"        // counts one check
	opAsk     = "ask"          // asks the replicas to send a check
	opAside   = "aside"        // sets an attempt aside, at format level 8

	// maxOpIDs bounds the ids in one record.
	maxOpIDs = 512
)

// fingerprint identifies a message across the attempts of one send. It covers the content because
// an application that reuses a message object also reuses its unique key.
type fingerprint [16]byte

// parse describes the transaction of a half message or of one of its copies.
func parse(at int64, v *message.View) *transaction {
	x := &transaction{
		id: at, queueOffset: v.QueueOffset(), at: at, atQueueOffset: v.QueueOffset(),
		sinceMs: v.StoreTimestamp(), immunityMs: noImmunity, size: int64(v.Size()),
	}
	var topic, group, key, owner, tags, keys []byte
	v.Properties().Each(func(name, value []byte) bool {
		switch string(name) {
		case message.PropRealTopic:
			topic = value
		case message.PropProducerGroup:
			group = value
		case message.PropUniqueKey:
			key = value
		case rocketmq.PropOwner:
			owner = value
		case message.PropTags:
			tags = value
		case message.PropKeys:
			keys = value
		case rocketmq.PropTransactionChecks:
			x.checks = parseCount(value)
		case rocketmq.PropCheckImmunity:
			x.immunityMs = parseCount(value) * 1000
		}
		return true
	})
	owner, isSeparate := bytes.CutPrefix(owner, []byte(rocketmq.SeparateOwner))
	var address [64]byte
	if len(owner) == 0 {
		owner = limits.OwnerOf("", v.BornHost().Addr()).AppendKey(address[:0])
	}
	text := make([]byte, 0, 256)
	for _, field := range [...][]byte{topic, group, key} {
		text = append(append(text, field...), 0)
	}
	names := string(append(text, owner...)) // The four names share one allocation.
	x.topic = names[:len(topic)]
	x.group = names[len(topic)+1:][:len(group)]
	x.key = names[len(topic)+len(group)+2:][:len(key)]
	x.owner = names[len(text):]
	text = append(append(append(text, tags...), 0), keys...)
	// A replay passes a damaged body, which is repaired later. So the checksum is the stored one.
	text = binary.BigEndian.AppendUint32(text, v.StoredBodyCRC())
	if x.key == "" { // Only Java stores such a message. It cannot be matched with another.
		text = binary.BigEndian.AppendUint64(text, uint64(at))
	}
	if isSeparate {
		text = append(text, owner...)
	}
	sum := sha256.Sum256(text)
	x.fingerprint = fingerprint(sum[:])
	return x
}

// wasReceived reports whether a consumer has received a message and sent it on. Its client adds this property.
func wasReceived(v *message.View) bool { return len(v.Properties().Lookup(rocketmq.PropMaxOffset)) > 0 }

// parseCount returns a number from 0 to math.MaxInt32, and 0 for malformed text.
func parseCount(text []byte) int64 {
	n, _ := strconv.ParseInt(string(text), 10, 32) // An overflow yields the nearest limit.
	return max(n, 0)
}

// copyHalf copies a half message, with a new count of checks. The draft aliases v.
func copyHalf(v *message.View, host netip.AddrPort, checks int64) message.Draft {
	d := rocketmq.Transaction.Draft(v, host, nil)
	d.SysFlag &^= message.FlagTransactionMask
	// The count is informative, and must not make a message too large to commit.
	const countSize = 64
	if checks > 0 && len(v.Properties())+countSize <= message.MaxProperties {
		d.MoreProperties = message.AppendProp(nil, rocketmq.PropTransactionChecks, strconv.FormatInt(checks, 10))
	}
	rocketmq.MakeRoom(&d)
	return d
}

// movedID returns the transaction whose half message v has moved. It reports false for a new one.
func movedID(v *message.View) (id int64, moved bool) {
	value, ok := rocketmq.MarkTransaction.In(v)
	return value - 1, ok && value > 0
}

func realQueueID(v *message.View) int32 {
	return int32(parseCount(v.Properties().Lookup(message.PropRealQueueID)))
}

// commitDraft returns the message that consumers see. queues is the present size of its topic.
func commitDraft(x *transaction, v *message.View, host netip.AddrPort, queues int32) message.Draft {
	d := copyHalf(v, host, x.checks)
	d.Topic = x.topic
	d.QueueID = realQueueID(v) % max(queues, 1)
	rocketmq.MarkTransaction.Set(&d, x.id)
	d.SysFlag |= message.FlagCommit
	return d
}

// moveDraft returns the copy that moves a transaction to the half topic or the discard topic.
func moveDraft(x *transaction, v *message.View, host netip.AddrPort, topic string) message.Draft {
	d := copyHalf(v, host, x.checks)
	d.Topic = topic
	d.Properties = message.AppendProp(d.Properties, rocketmq.PropOwner, v.Properties().Lookup(rocketmq.PropOwner))
	rocketmq.MakeRoom(&d)
	rocketmq.MarkTransaction.Set(&d, x.id+1) // 0 stands for a new transaction.
	return d
}

func opDraft(tag string, nowMs int64, ids ...int64) message.Draft {
	d := journal.OwnDraft(rocketmq.OpTopic, nowMs, nil)
	d.Properties = message.AppendProp(nil, message.PropTags, tag)
	for _, id := range ids {
		d.Body = append(strconv.AppendInt(d.Body, id, 10), ',')
	}
	return d
}

// opNumbers yields the numbers in the body of an op record, and skips malformed ones.
func opNumbers(body []byte) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for text := range bytes.SplitSeq(bytes.TrimSuffix(body, []byte(",")), []byte(",")) {
			if n, err := strconv.ParseInt(string(text), 10, 64); err == nil && !yield(n) {
				return
			}
		}
	}
}
