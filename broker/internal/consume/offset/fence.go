package offset

import (
	"hash/crc32"
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
)

// A reset fences the members that it has found. Only they can still hold offsets from before it, so only their
// commits and pulls are doubted (follow.go). A tool, a later member and a job that starts from its checkpoint
// have chosen their offsets after the reset, and those count, as on Apache RocketMQ.

// maxFenced bounds a fence in its note. A reset of a larger group fences every client.
const maxFenced = 256

// fence names the clients that may hold offsets from before a reset. The zero value fences every client. It is
// also what the notes of earlier releases have.
type fence struct {
	// Only is set if Members is complete.
	Only bool `json:"fencesOnly,omitempty"`
	// Members holds the checksums of their client ids, which may be long. A collision fences one client too many.
	Members []uint32 `json:"fenced,omitempty"`
}

func checksumOf(clientID string) uint32 { return crc32.ChecksumIEEE([]byte(clientID)) }

// newFence returns the fence of a reset that has found these members. isComplete is false if there may be others.
func newFence(clientIDs []string, isComplete bool) fence {
	if !isComplete || len(clientIDs) > maxFenced {
		return fence{}
	}
	f := fence{Only: true}
	for _, id := range clientIDs {
		f.Members = append(f.Members, checksumOf(id))
	}
	return f
}

// sender is what the master knows of the client behind a commit or a pull.
type sender struct {
	// clientID is empty unless the connection has sent a heartbeat for the group.
	clientID string
	// mayBeMember is set for a connection without a heartbeat that may still be a running member's.
	mayBeMember bool
}

// holds reports whether a sender may hold offsets from before the reset.
func (f fence) holds(from sender) bool {
	if from.clientID != "" {
		return !f.Only || slices.Contains(f.Members, checksumOf(from.clientID))
	}
	hasFoundNobody := f.Only && len(f.Members) == 0
	return from.mayBeMember && !hasFoundNobody
}

// fenceNow returns the fence of a reset of a group at this moment.
func (s *Service) fenceNow(group string) fence {
	if s.Members == nil {
		return fence{}
	}
	return newFence(s.Members.ClientIDs(group), !s.mayLackMembers(group))
}

// mayLackMembers reports whether a group has run under an earlier master, and its members may not all have sent
// a heartbeat to this one yet.
func (s *Service) mayLackMembers(group string) bool {
	s.mu.Lock()
	began := s.termBegan
	s.mu.Unlock()
	isNewMaster := s.Clock.Now().Sub(began) < reconnectTime
	return isNewMaster && s.Members.MayHaveMembers(group) && s.Members.RunsSinceMs(group) <= began.UnixMilli()
}

// puller describes the sender of a pull, which is always a consumer.
func (s *Service) puller(group string, from brokerapi.Session) sender {
	if s.Members == nil {
		return sender{mayBeMember: true}
	}
	return sender{clientID: s.Members.MemberID(group, from), mayBeMember: true}
}

// committer describes the sender of a commit. A consumer can have a connection without heartbeats, but does
// not wait for the answers to its commits as a tool does. A job may, so a new master doubts those too.
func (s *Service) committer(group string, call *brokerapi.Call) sender {
	from := s.puller(group, call.Consumer())
	from.mayBeMember = call.Oneway || s.mayLackMembers(group)
	return from
}
