package twin

import (
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// mayBeOfSwitch reports whether a switch can explain the status of a read without messages.
func mayBeOfSwitch(status string) bool {
	return status == ok || status == code.SubscriptionNotExist.String()
}

// followSwitch reports whether the master has been replaced during the step. An answer of that time says nothing
// final: a pop can end empty, and a master that was restarted knows no member before its next heartbeat. Clients keep
// their queues and ask again. The members here send that heartbeat at once, so that no line depends on its time.
func (s *side) followSwitch() bool {
	if s.Name == apacheName {
		return false
	}
	s.settle() // The clients' broker then has a record of the present master.
	return s.noticeSwitch()
}

// noticeSwitch reports whether the epoch has changed since the last call, and then has the members send heartbeats.
func (s *side) noticeSwitch() bool {
	known := s.knownEpoch
	s.knownEpoch = s.epoch()
	if s.knownEpoch == known {
		return false
	}
	for _, m := range s.running() {
		if member, isRemoting := m.(interface{ beatIfConnected() }); isRemoting {
			member.beatIfConnected()
		}
	}
	return true
}

// mayMissPop reports whether the master of an epoch is gone, and the broker counts more messages in flight than the
// application holds. A master that fails between a pop and its answer leaves them invisible, as any lost answer does.
func (s *side) mayMissPop(epoch int32) bool {
	if s.pulls() || s.epoch() == epoch {
		return false
	}
	var stats body.ConsumeStats
	reply := s.must(s.Broker, code.GetConsumeStats, nil, "consumerGroup", s.group)
	inFlight := int64(0)
	for _, row := range check.Must(&stats, fastjson.Unmarshal(reply.Body, &stats)).OffsetTable {
		inFlight += row.PullOffset - row.ConsumerOffset
	}
	return inFlight > int64(len(s.unfinished))
}

// lacksOnlyAPop reports whether the first difference lies in such a step, and whether Castor's side has seen nothing
// there that Apache's has not. So a failed request is not excused.
func (t transcript) lacksOnlyAPop(apache []string) bool {
	n := equalLines(t.lines, apache)
	notes, mayMissPop := t.missesPop[n]
	isOwn := func(note string) bool { return !strings.Contains(apache[n], note) }
	return mayMissPop && !slices.ContainsFunc(notes, isOwn)
}

func (m *remotingMember) beatIfConnected() {
	if m.client != nil {
		m.announce()
	}
}
