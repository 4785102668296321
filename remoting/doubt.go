package remoting

import (
	"bytes"
	"errors"
	"net"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Doubt says whether an attempt at a send may have stored its messages. Whoever repeats a send notes the
// outcome of each attempt in one. From the first doubt on, it marks its attempts, so that the master stores
// the messages once, and it passes on no refusal, which would tell the producer that they are not stored.
// The zero Doubt is that of a send which has not been attempted.
type Doubt struct {
	mayBeStored bool
	// keyPrefix is the one that this server has drawn for the send, if any.
	keyPrefix rocketmq.KeyPrefix
}

// DoubtOf returns the Doubt of a client's send that a server is about to pass on.
func DoubtOf(send *Command) Doubt {
	if _, hasPrefix := send.extBytes(rocketmq.KeyPrefixField); hasPrefix || !mayLackKeys(send) {
		return Doubt{}
	}
	return Doubt{keyPrefix: rocketmq.NewKeyPrefix()}
}

// mayLackKeys reports whether a send may have a message without a unique key. It does not read a batch.
func mayLackKeys(send *Command) bool {
	field := func(short, long string) []byte {
		if value, ok := send.extBytes(short); ok {
			return value
		}
		value, _ := send.extBytes(long)
		return value
	}
	isBatch := bytes.EqualFold(field("m", "batch"), []byte("true"))
	return isBatch || message.Props(field("i", "properties")).Lookup(message.PropUniqueKey) == nil
}

// Note records the outcome of a call. A reply counts even if it comes with an error.
func (d *Doubt) Note(reply *Reply, err error) {
	refusal, isAnswer := errors.AsType[*code.Error](err)
	switch {
	case reply != nil:
		d.noteAnswer(code.Response(reply.Code), string(reply.Remark))
	case isAnswer:
		d.noteAnswer(refusal.Code, refusal.Remark)
	case !HasNotLeft(err) && !isDialError(err):
		d.mayBeStored = true
	}
}

func (d *Doubt) noteAnswer(rc code.Response, remark string) {
	d.mayBeStored = d.mayBeStored || !isRefusal(rc, remark)
}

// MayBeStored reports whether some attempt has left, and has not been refused.
func (d Doubt) MayBeStored() bool { return d.mayBeStored }

// Mark returns the header for a server's next attempt. Apache's brokers take the mark for a part of the signature.
func (d Doubt) Mark(h header.Appender) header.Appender {
	h = d.keyPrefix.Mark(h)
	if !d.mayBeStored {
		return h
	}
	return rocketmq.WithFields(h, rocketmq.RepeatedField, "true")
}

// Verdict returns the answer for the producer, given that to the last attempt. It turns a refusal that an
// earlier attempt may contradict into SERVICE_NOT_AVAILABLE.
func (d Doubt) Verdict(rc code.Response, remark string) (code.Response, string) {
	if !d.mayBeStored || !isRefusal(rc, remark) {
		return rc, remark
	}
	return code.ServiceNotAvailable,
		"an earlier attempt may have stored the message, and the last one was refused: " + remark
}

// isRefusal reports whether the answer to a send says that the message is not stored.
func isRefusal(rc code.Response, remark string) bool {
	switch rc {
	case code.Success, code.FlushDiskTimeout, code.FlushSlaveTimeout, code.SlaveNotAvailable, code.SystemError:
		return false
	case code.ServiceNotAvailable:
		return rocketmq.IsBusyRefusal([]byte(remark))
	}
	return true
}

// HasNotLeft reports whether a call has failed before any of its request was sent.
func HasNotLeft(err error) bool {
	return errors.Is(err, ErrTooLarge) || errors.Is(err, ErrTooManyCalls)
}

func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// KeyPrefix returns the prefix that this server, or one before it, has drawn for a send.
func (r *Request) KeyPrefix() rocketmq.KeyPrefix {
	if text, ok := r.extBytes(rocketmq.KeyPrefixField); ok {
		return rocketmq.ParseKeyPrefix(text)
	}
	return r.doubt.keyPrefix
}

// IsRepeated reports whether this server, or anybody before it, may have had a send stored already.
func (r *Request) IsRepeated() bool {
	_, byServer := r.extBytes(rocketmq.RepeatedField)
	_, byTool := r.extBytes(rocketmq.ToolRepeatedField)
	return byServer || byTool || r.doubt.mayBeStored
}
