package pop

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/queue"
)

// recordOffsetAt is where a record states its own log offset.
const recordOffsetAt = 28

// readLeased reads and verifies exactly the message of a lease. It may block on the disk. Its
// errors are those of Journal.ReadOriginal.
func (m *master) readLeased(l lease.Lease, v *message.View) error {
	q := m.Queues.Get(l.Topic, l.QueueID)
	beyondQueue := q == nil || l.Offset >= q.Max()
	if beyondQueue && m.Journal.Forked() {
		return errUnconfirmed
	}
	if q == nil {
		return journal.ErrExpired
	}
	unit, err := m.Store.Unit(q, l.Offset)
	switch {
	case errors.Is(err, queue.ErrRange) && !m.hidden(l):
		unit.Phy = waiting.Gone
	case errors.Is(err, queue.ErrRange), err == nil && unit.Filler():
		return journal.ErrExpired
	case err != nil:
		return err
	case unit.Size <= 0 || misplaced(m.CommitLog, unit):
		return fmt.Errorf("consume queue %s-%d has no valid unit at offset %d", l.Topic, l.QueueID, l.Offset)
	}
	_, err = m.Kept.Read(q, l.Offset, unit.Phy, nil, v)
	return err
}

// hidden reports whether the topic of a lease was emptied, or its own retention has passed the
// message.
func (m *master) hidden(l lease.Lease) bool {
	expired, emptied := m.Tables.Hidden(l.Topic, l.QueueID)
	return l.Offset < max(expired, emptied)
}

// misplaced reports whether a unit points at bytes that state neither its size nor its offset. The
// fault is then likely to be in the consume queue, which can be rebuilt, and not in the log.
func misplaced(log *commitlog.Log, u queue.Unit) bool {
	var head [recordOffsetAt + 8]byte
	b, err := log.AppendRange(head[:0], u.Phy, len(head))
	return err == nil && [len(head)]byte(b) != [len(head)]byte{} &&
		binary.BigEndian.Uint32(b) != uint32(u.Size) && binary.BigEndian.Uint64(b[recordOffsetAt:]) != uint64(u.Phy)
}

// appendRetryProps appends the properties that the retry copy of an expired message gets.
func appendRetryProps(props []byte, v *message.View, l lease.Lease) []byte {
	firstPop := v.Properties().Lookup(rocketmq.PropFirstPopTime)
	if firstPop == nil || v.ReconsumeTimes() == 0 {
		firstPop = strconv.AppendInt(nil, l.PopTime, 10)
	}
	source, _ := receipt.SplitTopic(l.Group, l.Topic)
	origin := fmt.Sprintf("%d %d %d %d %d", source, l.QueueID, l.Offset, l.PopTime, l.Deadline)
	props = message.AppendProp(props, rocketmq.PropFirstPopTime, firstPop)
	props = message.AppendProp(props, rocketmq.PropOriginGroup, l.Group)
	return message.AppendProp(props, rocketmq.PropPopOrigin, origin)
}

// parseOrigin returns the lease that a retry copy replaces.
func parseOrigin(v *message.View) (l lease.Lease, ok bool) {
	var numbers [5]int64
	fields := strings.Fields(string(v.Properties().Lookup(rocketmq.PropPopOrigin)))
	if len(fields) != len(numbers) {
		return l, false
	}
	for i, field := range fields {
		var err error
		numbers[i], err = strconv.ParseInt(field, 10, 64)
		if err != nil {
			return l, false
		}
	}
	l.Group = string(v.Properties().Lookup(rocketmq.PropOriginGroup))
	_, topic := receipt.SplitTopic(l.Group, string(v.Topic()))
	l.Topic = receipt.Source(numbers[0]).Topic(l.Group, topic)
	l.QueueID = int32(numbers[1])
	l.Offset = numbers[2]
	l.PopTime = numbers[3]
	l.Deadline = numbers[4]
	return l, true
}

func isRetryCopy(v *message.View) bool { return rocketmq.MarkOf(v).Kind == rocketmq.MarkPopRetry }

// ownedByAnother reports whether a POP retry topic is also the retry topic of a group.
func (s *Service) ownedByAnother(topic string) bool {
	return s.Meta.Group(strings.TrimPrefix(topic, message.RetryPrefix)) != nil
}
