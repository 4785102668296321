package pop

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/pop/lease"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

// copyMark is the prepared-transaction offset of a retry copy. Clients cannot set that field, so it
// proves that the broker wrote the copy's receipt.PropOrigin.
const copyMark = -1

// recordOffsetAt is where a record states its own log offset.
const recordOffsetAt = 28

// Properties that Java adds to a retry copy.
const (
	propFirstPopTime = "1ST_POP_TIME"
	propOriginGroup  = "ORIGIN_GROUP"
)

// readLeased reads and verifies exactly the message of a lease. It may block on the disk. Its
// errors are those of Journal.ReadOriginal.
func (m *master) readLeased(l lease.Lease, v *message.View) error {
	s := m.Store
	q := s.Queues.Get(l.Topic, l.QueueID)
	if s.Forked() && (q == nil || l.Offset >= q.Max()) {
		return errUnconfirmed
	}
	if q == nil {
		return journal.ErrExpired
	}
	unit, err := s.Unit(q, l.Offset)
	switch {
	case errors.Is(err, queue.ErrRange), err == nil && unit.Filler():
		return journal.ErrExpired
	case err != nil:
		return err
	case unit.Size <= 0 || misplaced(s, unit):
		return fmt.Errorf("consume queue %s-%d has no valid unit at offset %d", l.Topic, l.QueueID, l.Offset)
	}
	_, err = m.Journal.ReadOriginal(unit.Phy, nil, v)
	return err
}

// misplaced reports whether a unit points at bytes that state neither its size nor its offset. The
// fault is then likely to be in the consume queue, which can be rebuilt, and not in the log.
func misplaced(s *store.Store, u queue.Unit) bool {
	var head [recordOffsetAt + 8]byte
	b, err := s.Log.AppendRange(head[:0], u.Phy, len(head))
	return err == nil && [len(head)]byte(b) != [len(head)]byte{} &&
		binary.BigEndian.Uint32(b) != uint32(u.Size) && binary.BigEndian.Uint64(b[recordOffsetAt:]) != uint64(u.Phy)
}

// retryProps returns the properties of the retry copy of an expired message.
func retryProps(v *message.View, l lease.Lease) []byte {
	old := v.Properties()
	firstPop := old.Lookup(propFirstPopTime)
	if firstPop == nil || v.ReconsumeTimes() == 0 {
		firstPop = strconv.AppendInt(nil, l.PopTime, 10)
	}
	source, _ := receipt.SplitTopic(l.Group, l.Topic)
	origin := fmt.Sprintf("%d %d %d %d %d", source, l.QueueID, l.Offset, l.PopTime, l.Deadline)
	props := old.Without(make([]byte, 0, len(old)+192), replacedOnRetry)
	props = message.AppendProp(props, propFirstPopTime, firstPop)
	props = message.AppendProp(props, propOriginGroup, l.Group)
	return message.AppendProp(props, receipt.PropOrigin, origin)
}

func replacedOnRetry(name []byte) bool {
	switch string(name) {
	case propFirstPopTime, propOriginGroup, receipt.PropOrigin, message.PropCRC32:
		return true
	}
	return false
}

// parseOrigin returns the lease that a retry copy replaces.
func parseOrigin(v *message.View) (l lease.Lease, ok bool) {
	var numbers [5]int64
	fields := strings.Fields(string(v.Properties().Lookup(receipt.PropOrigin)))
	if len(fields) != len(numbers) {
		return l, false
	}
	for i, field := range fields {
		var err error
		if numbers[i], err = strconv.ParseInt(field, 10, 64); err != nil {
			return l, false
		}
	}
	l.Group = string(v.Properties().Lookup(propOriginGroup))
	_, topic := receipt.SplitTopic(l.Group, string(v.Topic()))
	l.Topic, l.QueueID = receipt.Source(numbers[0]).Topic(l.Group, topic), int32(numbers[1])
	l.Offset, l.PopTime, l.Deadline = numbers[2], numbers[3], numbers[4]
	return l, true
}

// isForOtherGroup reports whether a retry copy belongs to another group. Group "a_b" with topic "c"
// and group "a" with topic "b_c" share a retry topic of the first naming scheme.
func isForOtherGroup(v *message.View, group string) bool {
	return v.PreparedOffset() == copyMark && string(v.Properties().Lookup(propOriginGroup)) != group
}
