package rocketmq

import (
	"bytes"
	"math/bits"
	"net/netip"

	"github.com/castor-mq/castor/message"
)

// Copy is a step at which a message is written again. Properties says what each step drops. A step
// that gives a property a new value drops the old one. Methods take a single step, not a set.
type Copy uint16

const (
	// Send stores what a client sends. It drops the ByBroker and the transient properties.
	Send Copy = 1 << iota
	// Half stores the send of a transaction, which may be a message that was consumed before.
	Half
	// DeadLetter stores a consumer's send to its retry topic after the last attempt.
	DeadLetter
	// Retry puts a message that a consumer returns into its retry or dead-letter topic.
	Retry
	// DelayDelivery ends a delay level.
	DelayDelivery
	// TimerDelivery ends a timer.
	TimerDelivery
	// TimerRoll moves a timer to the end of the log.
	TimerRoll
	// TimerAdoption takes over a timer of a Java broker.
	TimerAdoption
	// Transaction commits, moves or checks a half message.
	Transaction
	// PopRetry puts a message whose lease has expired into its retry topic.
	PopRetry
	// PopDelivery shows a consumer such a retry under its original topic.
	PopDelivery
	// Escape hands a message that an acting master has delivered to another broker.
	Escape
	// Replay appends a record of an acting master to the log.
	Replay
	// Resend sends a stored message again for an operator.
	Resend
	// Mirror sends a message to another cluster.
	Mirror
	// Handover gives a pending message or a dead letter of a retiring group to another group.
	Handover
)

// dropped holds the names that each step drops. A short list is faster than a map on a send.
var dropped = func() (names [16][]string) {
	for name, p := range Properties {
		for i := range names {
			c := Copy(1) << i
			forbiddenToSenders := c == Send && p.Access == ByBroker
			if p.DroppedBy&c != 0 || forbiddenToSenders {
				names[i] = append(names[i], name)
			}
		}
	}
	return names
}()

// Drops reports whether the step drops a property.
func (c Copy) Drops(name []byte) bool {
	for _, other := range dropped[bits.TrailingZeros16(uint16(c))] {
		if string(name) == other {
			return true
		}
	}
	return c == Send && bytes.HasPrefix(name, []byte(message.TransientPrefix))
}

// Props appends the properties that the step keeps to dst.
func (c Copy) Props(dst []byte, props message.Props) []byte { return props.Without(dst, c.Drops) }

// Filter is Props without an allocation if the step drops nothing. Its result may alias props.
func (c Copy) Filter(props message.Props) message.Props {
	drops := false
	props.Each(func(name, _ []byte) bool {
		drops = c.Drops(name)
		return !drops
	})
	if drops {
		return c.Props(nil, props)
	}
	return props
}

// Draft returns an unmarked copy of v, which the caller has verified, for the broker at host. It
// aliases v's body and reuses buf, which may be nil. The caller sets the topic and the queue. The
// copy gets a checksum of its properties if v has one.
func (c Copy) Draft(v *message.View, host netip.AddrPort, buf []byte) message.Draft {
	const addedBytes = 192 // Most steps add properties.
	if buf == nil {
		buf = make([]byte, 0, len(v.Properties())+addedBytes)
	}
	return message.Draft{
		Flag: v.Flag(), SysFlag: v.SysFlag(), ReconsumeTimes: v.ReconsumeTimes(),
		BornTimestamp: v.BornTimestamp(), BornHost: v.BornHost(), StoreHost: host, Body: v.Body(),
		Properties: c.Props(buf[:0], v.Properties()), CRC: v.Properties().Lookup(message.PropCRC32) != nil,
	}
}
