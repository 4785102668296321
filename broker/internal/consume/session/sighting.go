package session

import (
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// This file writes the notes of presence.go. The master notes an arrival or a departure at once, because its
// successor cannot observe it again. A periodic round adds what depends on offsets, and repairs failed writes.
// So one departure can be noted several times, and by several masters.

const (
	// maxLeftTopics bounds a note. A group counts as a reader of any further topics.
	maxLeftTopics = 64
	// maxAwaitedTopics bounds the text that a note has only by a client's word.
	maxAwaitedTopics = 8
	// returnTime is how long after a broker's start a group may be offline without having lost its members.
	returnTime = 2 * time.Minute
)

// visit describes the members that a group has had since it came online.
type visit struct {
	sinceMs int64
	// only is the client id of all of them, or "" if they differ.
	only string
	// fresh means that the group had no offsets before.
	fresh bool
	// replaced has the topics of a party that has shut down soon after another had joined, until that is noted.
	replaced map[string]*Subscription
}

// sighting is a group that is online, or has been since the last round of notes.
type sighting struct {
	visit
	settings *Settings
	online   bool
	atMs     int64
	// knowsAllMembers is set once the members have had the time to find this master.
	knowsAllMembers bool
}

// NoteDeparture implements brokerapi.Sessions.
func (r *Registry) NoteDeparture(s brokerapi.Session, group string, goodbye bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.consumers[group]; g != nil && g.members[s] != nil {
		g.members[s].unregistered = goodbye
		if !goodbye {
			r.awaitLocked(g, g.members[s])
		}
	}
}

func (r *Registry) takesNotes(group string) bool {
	_, isStored := r.deps.Tables.Group(group)
	return isStored && !rocketmq.IsSystemGroup(group)
}

// arrivalChanges returns the change, if any, that notes a new member.
func (r *Registry) arrivalChanges(group string, v visit) []state.Change {
	p, noted := r.presence(group)
	p = p.after(sighting{visit: v, online: true, atMs: r.deps.Clock.NowMs()}, !noted)
	p.Clients = p.Clients.With(position.NewFence(r.ClientIDs(group)))
	if put, differs := presenceNotes.Update(r.deps.Tables, note.Key{Group: group}, p); differs && r.takesNotes(group) {
		return []state.Change{put}
	}
	return nil
}

// noteDeparted notes that a group, or a party of it, has left. It leaves the sighting for the next round.
func (r *Registry) noteDeparted(group string) {
	term := r.deps.Journal.Accepting()
	if term == nil || !r.takesNotes(group) {
		return
	}
	r.mu.RLock()
	s, hasDeparted := r.departed[group]
	if g := r.consumers[group]; g != nil {
		s.visit = g.visit
	}
	r.mu.RUnlock()
	if hasDeparted {
		r.noteSighting(term, group, s, r.deps.Tables.OffsetTopics([]string{group})[group])
	} else {
		r.recordReplacement(term, group, s.replaced)
	}
}

// takeSightings returns the groups that are online or have departed, and forgets the latter.
func (r *Registry) takeSightings() map[string]sighting {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.brokenAt, func(_ string, at time.Time) bool { return r.deps.Clock.Now().Sub(at) >= awaitTime })
	seen := r.departed
	r.departed = map[string]sighting{}
	for name, g := range r.consumers {
		if invariant.Enabled {
			g.checkInvariantsLocked()
		}
		seen[name] = sighting{visit: g.visit, settings: g.Settings(), online: true, atMs: r.deps.Clock.NowMs()}
		g.visit.replaced = nil
	}
	return seen
}

// notePresence is the round. It brings the notes of all groups up to date, if the broker is master.
func (r *Registry) notePresence() {
	defer r.flush()
	term := r.deps.Journal.Accepting()
	seen := r.takeSightings()
	if term == nil {
		return
	}
	if term != r.lastTerm {
		r.lastTerm = term
		r.lastTermSeen = r.deps.Clock.Now()
	}
	var topics map[string][]string
	if len(seen) > 0 {
		topics = r.deps.Tables.OffsetTopics(slices.Collect(maps.Keys(seen)))
	}
	settled := r.deps.Clock.Now().Sub(r.began) > returnTime
	for _, config := range r.deps.Tables.Groups() {
		group := config.GroupName
		if rocketmq.IsSystemGroup(group) {
			continue
		}
		if s, wasSeen := seen[group]; wasSeen {
			s.knowsAllMembers = r.deps.Clock.Now().Sub(r.lastTermSeen) > returnTime && !r.MayReconnect(group)
			r.noteSighting(term, group, s, topics[group])
			continue
		}
		p, _ := r.presence(group)
		hasEnded := settled && p.isRunning()
		if hasEnded {
			p.UntilMs = r.deps.Clock.NowMs()
		}
		awaited := r.recordAwaited(term, group, p.Awaited)
		if hasEnded || len(awaited) < len(p.Awaited) {
			p.Awaited = awaited
			r.putPresence(term, group, p)
		}
	}
}

// OnBroadcast adds a listener for the groups that begin to broadcast, just before their offsets cease to count.
// It must be called before the broker runs.
func (r *Registry) OnBroadcast(listener func(group string)) {
	r.broadcastListeners = append(r.broadcastListeners, listener)
}

func (r *Registry) noteSighting(term *journal.Term, group string, s sighting, withOffsets []string) {
	p, noted := r.presence(group)
	p = p.after(s, !noted)
	broadcasts := s.settings.Model == body.Broadcasting
	if broadcasts && !p.Broadcast {
		for _, notify := range r.broadcastListeners {
			notify(group)
		}
	}
	p.Broadcast = broadcasts
	if present := position.NewFence(r.ClientIDs(group)); s.knowsAllMembers {
		p.Clients = present
	} else {
		p.Clients = p.Clients.With(present)
	}
	p.Left = r.leftTopics(group, s.settings, withOffsets)
	p.Awaited = r.awaitedTopics(group, s.settings, p.Awaited)
	r.recordReplacement(term, group, s.replaced)
	r.recordAssignments(term, group, s.settings, withOffsets)
	r.putPresence(term, group, p)
}

func (r *Registry) putPresence(term *journal.Term, group string, p presence) {
	if put, differs := presenceNotes.Update(r.deps.Tables, note.Key{Group: group}, p); differs {
		_ = r.appendChanges(term, put) // The next round repairs a failure.
	}
}

func (p presence) isRunning() bool { return p.SinceMs != 0 && p.UntilMs == 0 }

// after returns the note with the run of a sighting. isFirst means that the group had no note.
func (p presence) after(s sighting, isFirst bool) presence {
	next := presence{
		Left: p.Left, Awaited: p.Awaited, Broadcast: p.Broadcast, SinceMs: p.runSince(s.atMs), Clients: p.Clients,
	}
	if next.SinceMs != p.SinceMs { // A new run has no earlier members.
		next.Clients = position.NoMember
	}
	isNew := isFirst && s.fresh
	continues := p.Only == s.only && next.SinceMs == p.SinceMs
	if isNew || continues {
		next.Only = s.only
	}
	if !s.online {
		next.UntilMs = s.atMs
	}
	return next
}

func (r *Registry) leftTopics(group string, s *Settings, withOffsets []string) (left []string) {
	for _, topic := range slices.Concat(withOffsets, r.deps.Tables.SubscribedTopics(group)) {
		if s.lacks(group, topic) && r.deps.Meta.IsStored(topic) {
			left = append(left, topic)
		}
	}
	slices.Sort(left)
	left = slices.Compact(left)
	return left[:min(len(left), maxLeftTopics)]
}
