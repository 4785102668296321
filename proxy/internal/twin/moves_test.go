package twin

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// commitInterval is that of Java's client.
	commitInterval = 5 * time.Second
	// longSuspension outlasts the 20 s after which Castor sends a reset to a consumer that it takes for stuck.
	longSuspension = 5 * commitInterval
)

// noteOffsets notes what a member would be told that started now.
func (s *side) noteOffsets() {
	if !s.pulls() || s.kind == broadcast {
		return
	}
	var offsets []int64
	for queue := range s.readQueues {
		offsets = append(offsets, s.committed(s.operator, queue))
	}
	s.note("offsets %v", offsets)
}

// fallBehind lets the first member read and commit all that there is. It then sends messages, and returns that
// member with the offsets that it holds.
func (s *side) fallBehind(tags []string) (*puller, map[int]int64) {
	s.do(step{verb: "open"})
	s.read(0, 0, nil)
	s.do(step{verb: "send", how: "plain", tags: tags})
	p := s.members[0].(*puller)
	held := maps.Clone(p.next)
	delete(held, retryQueue)
	return p, held
}

// suspend moves the group while the application has suspended the first member, which commits but does not pull.
func (s *side) suspend(st step) {
	p, held := s.fallBehind(st.tags)
	before := p.orders.resets.Load()
	s.do(*st.during)
	p.commitOneway(held)
	for paused := time.Duration(0); st.how == "long" && paused < longSuspension; paused += commitInterval {
		time.Sleep(commitInterval)
		p.beatIfDue()
		p.commitOneway(held)
	}
	s.note("resumed by the broker: %t", p.orders.resets.Load() > before)
	s.noteOffsets()
	s.read(0, 0, nil)
}

// commitLate moves the group, and lets the first member commit its old offsets before and after it is told of that.
// Push consumers of Java 4 and Go do so for ten seconds. A lite pull consumer reads on at once, and does so until
// its application polls. The member then continues, or another one replaces it.
func (s *side) commitLate(st step) {
	p, held := s.fallBehind(st.tags)
	s.do(*st.during)
	p.commitOneway(held)
	var buffered []delivery
	for _, queue := range slices.Sorted(maps.Keys(held)) {
		told := p.pull(queue, 1, 0)()
		buffered = append(buffered, told.got...)
		if told.code != code.PullOffsetMoved {
			continue
		}
		isServedAgain := false // A broker cannot tell such a commit from a new one, so neither side makes it.
		if s.kind == litePull {
			next := p.pull(queue, 1, 0)()
			buffered = append(buffered, next.got...)
			isServedAgain = told.next <= held[queue] && held[queue] <= next.next
		}
		if isServedAgain || s.allows(pendingReset) {
			held[queue] = told.next
		}
	}
	p.commitOneway(held)
	s.noteOffsets()
	if st.how == "restart" {
		s.leave(0, true)
		buffered = nil
	}
	s.read(0, 0, buffered)
}

// seek lets the first member choose an offset, perhaps just after a reset. A job is a new member, whose first pull
// may come before its seek.
func (s *side) seek(st step) {
	s.do(step{verb: "open"})
	if st.during != nil {
		s.do(*st.during)
	}
	if st.how != "running" {
		s.leave(0, true)
		s.leave(1, true)
	}
	s.join(0)
	s.rebalance()
	switch m := s.members[0].(type) {
	case *liteConsumer:
		m.seek(st.queue, int64(st.n))
	case *puller:
		if _, isRead := m.next[st.queue]; !isRead {
			return
		}
		if st.how == "job-after-pull" {
			m.pull(st.queue, 1, 0)() // The seek drops its messages.
		}
		m.next[st.queue] = min(int64(st.n), s.maxOffset(s.topic, st.queue))
	}
	s.read(0, 1, nil)
	s.noteOffsets()
}

// backup names the consumer group in which an operator keeps a copy of the offsets.
func (s *side) backup() string { return "B" + s.topic[1:] }

func (s *side) hasClones() bool {
	return slices.ContainsFunc(s.steps, func(st step) bool { return st.verb == "clone" })
}

// beginBackup gives the backup the start of the first queues.
func (s *side) beginBackup() {
	if !s.hasClones() {
		return
	}
	s.must(s.Broker, code.UpdateAndCreateSubscriptionGroup, object{"groupName": s.backup()})
	for queue := range s.readQueues {
		s.setOffset(s.backup(), queue, 0)
	}
}

func (s *side) deleteBackup() {
	if s.hasClones() {
		s.must(s.Broker, code.DeleteSubscriptionGroup, nil, "groupName", s.backup(), "cleanOffset", true)
	}
}

func (s *side) setOffset(group string, queue int, offset int64) {
	s.must(s.Broker, code.UpdateConsumerOffset, nil,
		"consumerGroup", group, "topic", s.topic, "queueId", queue, "commitOffset", offset)
}

// clone saves the group's offsets or restores them, perhaps after a reset that the consumers have followed.
func (s *side) clone(st step) {
	if st.during != nil {
		s.do(*st.during)
		s.read(0, 0, nil)
	}
	if s.popsInOrder() {
		s.do(step{verb: "open"})
		s.read(0, 0, nil)
	}
	if !s.pulls() {
		s.acknowledgeAll()
	}
	if strings.HasSuffix(st.how, "-stopped") {
		s.leave(0, true)
		s.leave(1, true)
	}
	from, to := s.backup(), s.group
	if st.how == "save" {
		from, to = to, from
	}
	if st.n == 1 {
		s.cloneAtBroker(from, to)
	} else {
		s.copyOffsets(from, to)
	}
	s.settle()
	s.noteOffsets()
	if s.popsInOrder() {
		s.readCloned()
	}
}

// readCloned reads an ordered group's messages from its offsets. Apache would count a retry for those of its last
// batch, so a reset to the same offsets makes it forget that batch.
func (s *side) readCloned() {
	for queue := 0; queue < s.readQueues && s.allows(sparedAck); queue++ {
		s.must(s.Broker, code.InvokeBrokerToResetOffset, nil, "topic", s.topic, "group", s.group, "isForce", true,
			"timestamp", 0, "queueId", queue, "offset", s.committed(s.operator, queue))
	}
	s.read(0, 0, nil)
}

// cloneAtBroker lets the broker copy the offsets. Java: DefaultMQAdminExt.cloneGroupOffset.
func (s *side) cloneAtBroker(from, to string) {
	query := func(group string, queue int) *remoting.Reply {
		return s.call(s.operator, s.Broker, code.QueryConsumerOffset, nil,
			"consumerGroup", group, "topic", s.topic, "queueId", queue, "setZeroIfNotFound", false)
	}
	for queue := 0; queue < maxQueues && s.allows(keptByClone); queue++ {
		if own := query(to, queue); own.Err() == nil && query(from, queue).Err() != nil {
			defer s.setOffset(to, queue, number(own, "offset"))
		}
	}
	s.must(s.Broker, code.CloneGroupOffset, nil, "srcGroup", from, "destGroup", to, "topic", s.topic, "offline", true)
}

// copyOffsets does what mqadmin cloneGroupOffset does. Java: CloneGroupOffsetCommand.
func (s *side) copyOffsets(from, to string) {
	var stats body.ConsumeStats
	reply := s.must(s.Broker, code.GetConsumeStats, nil, "consumerGroup", from, "topic", s.topic)
	check.Must(0, fastjson.Unmarshal(reply.Body, &stats))
	for queue, offsets := range stats.OffsetTable {
		if queue.Topic == s.topic && offsets.ConsumerOffset >= 0 {
			s.setOffset(to, int(queue.QueueID), offsets.ConsumerOffset)
		}
	}
}
