package offset

import (
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
)

// This file tells the position of a queue what the master knows of a group's members.

// reconnectTime is how long after a change of the master a running consumer may still be unknown to it.
const reconnectTime = 2 * time.Minute

// fenceNow returns the fence of a reset of a group at this moment.
func (s *Service) fenceNow(group string) position.Fence {
	if s.Members == nil {
		return position.Fence{}
	}
	present := position.NewFence(s.Members.ClientIDs(group))
	if s.mayLackMembers(group) || s.Members.MayReconnect(group) {
		return present.With(s.Members.NotedClients(group))
	}
	return present
}

// lastReset returns the last reset of a queue. It fences no client of a group that has stopped.
func (s *Service) lastReset(k Key) (last position.LastReset) {
	n := s.resetNote(k.Group, k.Topic)
	last.Trail, last.Exists = n.trail(k.QueueID)
	last.Served = n.Queues[k.QueueID].Served
	last.LeftOutEnd = n.LeftOut.end(k.QueueID)
	last.Fence = n.Fence
	if s.Members != nil && !s.Members.MayHaveMembers(k.Group) {
		last.Fence = position.NoMember
	}
	return last
}

// masterSince returns when this broker last became master, and whether that was less than reconnectTime ago.
func (s *Service) masterSince() (began time.Time, isRecent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.termBegan, s.Clock.Now().Sub(s.termBegan) < reconnectTime
}

// mayLackMembers reports whether a group has run under an earlier master, and its members may not all have sent
// a heartbeat to this one yet.
func (s *Service) mayLackMembers(group string) bool {
	began, isNewMaster := s.masterSince()
	return isNewMaster && s.Members.MayHaveMembers(group) && s.Members.RunsSinceMs(group) <= began.UnixMilli()
}

// puller describes the sender of a pull, which is always a consumer.
func (s *Service) puller(group string, from brokerapi.Session) position.Sender {
	sender := position.Sender{Conn: from, MayBeMember: true}
	if s.Members != nil {
		sender.ClientID = s.Members.MemberID(group, from)
	}
	return sender
}

// commitOf describes a commit that has come without a pull.
//
// A connection without a heartbeat may still be a member's: a consumer can have a second one, and its commit reaches
// a new master before its heartbeat does. But the official consumers do not wait for the answers to their commits,
// as tools do, so the fence lets an awaited one pass. After a loss or a deletion a wrong guess skips messages. There a
// commit is a tool's only if the group has no members either.
func (s *Service) commitOf(call *brokerapi.Call, group string, offset int64) position.Commit {
	from := s.puller(group, call.Consumer())
	from.MayBeMember = call.Consumer() != nil && call.Oneway
	_, isNewMaster := s.masterSince()
	isOfTool := !call.Oneway && !isNewMaster && !s.Members.MayHaveMembers(group)
	return position.Commit{From: from, Offset: offset, IsOfTool: isOfTool}
}
