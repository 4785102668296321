package offset

import (
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// A reset is pending until a consumer pulls from its target. To have told the consumer is not enough:
//
//   - A push consumer of Java 4 or Go commits its old offset for ten more seconds, and also at a shutdown.
//   - A push consumer whose buffer is full does not pull. It still commits. See remind.
//   - A lite pull consumer pulls from the target at once, but commits old offsets until its application has
//     polled a message from there. See isStale.
//
// All this concerns only the members that the reset has fenced (fence.go). Any other consumer is told once.
//
// Only the pending reset is replicated. A new master tells the consumer again.

const (
	// maxTellings is how often a fenced member's pulls are sent to a target. One that still pulls elsewhere keeps its
	// own offsets, and would otherwise never receive a message again.
	maxTellings = 3
	// ignoredMemory is for how long the tools then say so.
	ignoredMemory = time.Hour
	// pullPatience covers the longest poll of a client.
	pullPatience = 20 * time.Second
	// replayGuard is for how long after a replay a commit must not be ahead of the pulls. It is bounded
	// because the master may never hear of the pulls from another replica.
	replayGuard = 10 * time.Minute
)

// following is what the master has seen of the consumer of a queue since a reset.
type following struct {
	target   int64
	tellings int
	// committer has committed another offset than the target from the time since on. sent is set once it was
	// sent the reset.
	committer brokerapi.Session
	since     time.Time
	sent      bool
	// arrived means that pulls are served again, and ended that the end of the reset is in the log.
	arrived, ended bool
	// ignoredAt is when the master has given the reset up. Only such an entry outlasts its reset.
	ignoredAt time.Time
}

// followingLocked returns nil unless the applied state has a pending reset.
func (s *Service) followingLocked(k Key) *following {
	target, pending := s.Tables.Reset(k.Group, k.Topic, k.QueueID)
	if !pending {
		return nil
	}
	f := s.followings[k]
	if f == nil || f.target != target {
		f = &following{target: target}
		s.followings[k.Clone()] = f
	}
	return f
}

// Redirect returns the target of a pending reset if a pull must be sent there. unfinished is the first offset
// that the consumer has not consumed, or negative if the pull does not tell. Only the master redirects, because
// no other replica can end a reset. Without a pending reset, Redirect does not allocate.
func (s *Service) Redirect(k Key, from brokerapi.Session, offset, unfinished int64) (target int64, moved bool) {
	if s.Journal.Accepting() == nil || !s.ResetPending(k) {
		return 0, false
	}
	arrives := false
	isBroadcast := s.Members != nil && s.Members.Broadcasts(k.Group)
	isFenced := s.resetNote(k.Group, k.Topic).holds(s.puller(k.Group, from))
	s.updateFollowing(k, func(f *following) {
		// A consumer that is at the target by chance may be stuck at an earlier message, which it drops when told.
		holdsNothing := unfinished == f.target || f.target == 0
		mayHaveDropped := unfinished < 0 && f.tellings > 0
		isClean := holdsNothing || mayHaveDropped || !isFenced
		follows := offset == f.target && isClean
		switch {
		case f.arrived:
		case follows || f.tellings == maxTellings:
			f.arrived = true
			arrives = true
			if !follows {
				f.ignoredAt = s.Clock.Now()
			}
		default:
			f.tellings++
			target = f.target
			moved = true
			// The reset of a static topic can lead to another broker group, so no pull may come from the target.
			// Each member of a broadcast has offsets of its own, so the next pull may be another's.
			f.arrived = s.Meta.QueueMapping(k.Topic) != nil || isBroadcast || !isFenced
		}
	})
	if arrives {
		s.RecordPull(k, Pulled{Offset: offset, Next: offset, Moved: true})
	}
	return target, moved
}

// EndReset ends a pending reset for a group that pops, whose position the broker keeps.
func (s *Service) EndReset(k Key) { s.updateFollowing(k, func(f *following) { f.arrived = true }) }

// updateFollowing calls update under resetMu if the master has a pending reset, and ends that reset if its
// consumer has arrived.
func (s *Service) updateFollowing(k Key, update func(*following)) {
	term := s.Journal.Accepting()
	if term == nil || !s.ResetPending(k) {
		return
	}
	defer s.Journal.Flush()
	s.resetMu.Lock()
	defer s.resetMu.Unlock()
	f := s.followingLocked(k)
	if f == nil || f.ended {
		return
	}
	update(f)
	if !f.arrived || s.moving.Load() > 0 {
		return
	}
	own := k.Clone()
	forget := journal.WaiterFunc(func(err error) {
		s.resetMu.Lock()
		defer s.resetMu.Unlock()
		f.ended = false
		if err == nil && s.followings[own] == f && f.ignoredAt.IsZero() {
			delete(s.followings, own)
		}
	})
	err := term.AppendBody(state.Append(nil, state.ResetTake(own.Group, own.Topic, own.QueueID)), forget)
	f.ended = err == nil
	if err != nil {
		s.Log.Warn("cannot record that a consumer has followed an offset reset; retrying at its next read",
			zap.Error(err))
	}
}

// ResetPending reports whether a queue has a reset that no consumer has followed yet.
func (s *Service) ResetPending(k Key) bool {
	if _, pending := s.Tables.Reset(k.Group, k.Topic, k.QueueID); !pending {
		return false
	}
	s.resetMu.Lock()
	defer s.resetMu.Unlock()
	target, pending := s.Tables.Reset(k.Group, k.Topic, k.QueueID) // Its end may just have been applied.
	f := s.followings[k]
	hasEnded := f != nil && f.ended && f.target == target
	return pending && !hasEnded
}

// ResetIgnored reports whether the consumer of a queue has lately gone on elsewhere, although it was told of a reset.
func (s *Service) ResetIgnored(k Key) bool {
	s.resetMu.Lock()
	defer s.resetMu.Unlock()
	f := s.followings[k]
	return f != nil && s.Clock.Now().Sub(f.ignoredAt) < ignoredMemory
}

// remind sends pending resets to a push consumer that is stuck at a message which the reset skips. With a full
// buffer it goes on committing the offset of that message, and would never pull. Each such request pauses the client
// for ten seconds, so one has all its queues of the topic.
//
// Java's client ends that pause with resume(), also if its application has suspended it. A suspended consumer
// does not pull either, but it finishes what it has been served. So it is not reminded, and follows when it resumes.
func (s *Service) remind(from brokerapi.Session, k Key, offset int64) {
	if !s.ResetPending(k) {
		return
	}
	m := s.resetNote(k.Group, k.Topic).Queues[k.QueueID]
	if isStuck := offset < m.Served && offset < m.New; !isStuck {
		return
	}
	var targets map[int32]int64
	s.updateFollowing(k, func(f *following) {
		switch {
		case offset == f.target || f.arrived:
		case f.committer != from:
			f.committer = from
			f.since = s.Clock.Now()
			f.sent = false
		case f.awaitsReminder(from) && s.Clock.Now().Sub(f.since) >= pullPatience:
			targets = map[int32]int64{}
			for other, f := range s.followings {
				if other.Group == k.Group && other.Topic == k.Topic && f.awaitsReminder(from) {
					targets[other.QueueID] = f.target
					f.sent = true
				}
			}
		}
	})
	if len(targets) > 0 && s.Members.Pushes(k.Group) && s.Meta.QueueMapping(k.Topic) == nil {
		s.Members.SendReset(from, &header.ResetOffsetRequest{Group: k.Group, Topic: k.Topic, IsForce: true}, targets)
	}
}

func (f *following) awaitsReminder(from brokerapi.Session) bool {
	return f.committer == from && f.tellings == 0 && !f.sent && !f.arrived
}

// isStale reports whether a fenced member's commit would take back a reset: the group is still at the target,
// and the commit lies on the side of an old offset, where no pull has been since. Few commits need from.
func (s *Service) isStale(k Key, offset int64, from func() sender) bool {
	stored, _ := s.Stored(k)
	r := s.readingOf(k)
	wasPulled := r.hasLowest && r.lowest <= offset
	isBehind := offset < stored && !wasPulled
	isAhead := offset > max(stored, r.next)
	if !isBehind && !isAhead {
		return false
	}
	s.mu.Lock()
	isMaster := s.term != nil
	s.mu.Unlock()
	if !isMaster {
		return false
	}
	last := s.resetNote(k.Group, k.Topic)
	t, moved := last.trail(k.QueueID)
	undoesSkip := isBehind && t.Low <= offset
	undoesReplay := isAhead && t.High > t.New && s.Clock.NowMs()-t.TimeMs < replayGuard.Milliseconds()
	undoes := undoesSkip || undoesReplay
	return moved && stored == t.New && undoes && s.Members.MayHaveMembers(k.Group) && last.holds(from())
}
