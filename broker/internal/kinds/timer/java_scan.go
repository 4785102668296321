package timer

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// identity is equal for all copies of one timer message, whichever broker wrote them.
type identity [16]byte

func identityOf(v *message.View, f *fields) identity {
	b := make([]byte, 0, 256)
	for _, n := range []int64{f.outMs, v.BornTimestamp(), int64(f.queueID), int64(message.BodyCRC(v.Body()))} {
		b = binary.BigEndian.AppendUint64(b, uint64(n))
	}
	sum := sha256.Sum256(append(append(append(b, f.topic...), ' '), f.uniqueKey...))
	return identity(sum[:])
}

// javaScan finds the pending timers in a log that a Java broker has written to. Java's copies do
// not name their originals, so they are matched by identity. The log is more recent than the timer
// files of a killed broker, and is the same for both of Java's timer engines.
type javaScan struct {
	read func(phy int64) (*message.View, error)
	// Java's checkpoint: messages below both bounds are finished.
	finishedMs, finishedOffset int64

	pending   map[identity]int64 // the log offset of the latest copy
	deletions map[string][]int64 // the slots of deletion requests, by "topic+key"
}

func (j *javaScan) visit(at int64, v *message.View) error {
	origin, own := originOf(v)
	if own && origin != rocketmq.NoOrigin {
		if err := j.settled(origin); err != nil {
			return err
		}
	}
	props := v.Properties()
	if !bytes.Contains(props, []byte(message.PropTimerOutMs)) {
		return nil
	}
	f := parseFields(props)
	deleteKey := props.Lookup(rocketmq.PropTimerDeleteKey)
	switch {
	case string(v.Topic()) != rocketmq.TimerTopic:
		f.topic = v.Topic()
		f.queueID = v.QueueID()
		if !own {
			delete(j.pending, identityOf(v, &f))
		}
	case rocketmq.TopicIs(string(f.topic), rocketmq.NoSends): // The checkpoints and acks of POP are not messages.
	case deleteKey != nil:
		prefix := string(f.topic) + "+"
		name := prefix + string(bytes.TrimPrefix(deleteKey, []byte(prefix)))
		j.deletions[name] = append(j.deletions[name], f.outMs)
	case !own && f.outMs < j.finishedMs && v.QueueOffset() < j.finishedOffset:
		delete(j.pending, identityOf(v, &f))
	default:
		j.pending[identityOf(v, &f)] = at
	}
	return nil
}

// settled handles a record by which Castor settled the timer at a log offset.
func (j *javaScan) settled(phy int64) error {
	v, err := j.read(phy)
	if errors.Is(err, journal.ErrExpired) {
		return nil
	}
	if err != nil {
		return err
	}
	f := parseFields(v.Properties())
	if id := identityOf(v, &f); j.pending[id] == phy {
		delete(j.pending, id)
	}
	return nil
}

// wanted reports whether a record is the latest copy of a pending timer that was not recalled.
func (j *javaScan) wanted(v *message.View, f *fields) bool {
	phy, ok := j.pending[identityOf(v, f)]
	return ok && phy == v.PhyOffset() &&
		!slices.ContainsFunc(j.deletions[string(f.topic)+"+"+string(f.uniqueKey)], func(slotMs int64) bool {
			return slotMs/maxJavaSlotMs == f.outMs/maxJavaSlotMs
		})
}

// javaDueMs returns a time within a Java message's slot that is not before the requested one.
func javaDueMs(props message.Props, outMs int64) int64 {
	relative := props.Lookup(message.PropTimerDelaySec) != nil || props.Lookup(message.PropTimerDelayMs) != nil
	if outMs%minJavaSlotMs != 0 { // Castor accepted the message, and Java rolled it.
		return outMs + 1
	}
	if ms := parseNumber(props.Lookup(message.PropTimerDeliverMs)); !relative && ms > outMs {
		return min(ms, outMs+maxJavaSlotMs)
	}
	return outMs + maxJavaSlotMs
}
