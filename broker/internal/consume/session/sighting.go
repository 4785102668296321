package session

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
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
	// unregistered means that the member that has left last had unregistered.
	unregistered bool
	// replaced has the topics of a party that has shut down soon after another had joined, until that is noted.
	replaced map[string]*Subscription
}

// sighting is a group that is online, or has been since the last round of notes.
type sighting struct {
	visit
	settings *Settings // It is nil if the broker has had no heartbeat.
	online   bool
	atMs     int64
	// asFollower means that the broker could not write when the group departed.
	asFollower bool
	// hasWaited means that a round has passed in which the broker could not write.
	hasWaited bool
}

// NoteDeparture implements brokerapi.Sessions.
func (r *Registry) NoteDeparture(s brokerapi.Session, group, clientID string, goodbye bool) {
	p, _ := r.presence(group)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch g := r.consumers[group]; {
	case g == nil && goodbye:
		r.acceptLateGoodbyeLocked(strings.Clone(group), clientID, p)
	case g != nil && g.members[s] != nil:
		g.members[s].unregistered = goodbye
		if !goodbye {
			r.awaitLocked(g, g.members[s])
		}
	}
}

// acceptLateGoodbyeLocked handles a client that has reconnected, and unregisters before its next heartbeat.
// That counts only if it was alone, because nothing tells what has become of other members.
func (r *Registry) acceptLateGoodbyeLocked(group, clientID string, p presence) {
	nowMs := r.deps.Clock.NowMs()
	s, hasDeparted := r.departed[group]
	if !hasDeparted {
		s = sighting{visit: visit{sinceMs: p.ArrivedMs, only: p.Client}, atMs: cmp.Or(p.UntilMs, nowMs)}
	}
	if s.only == "" || s.only != clientID || nowMs-s.atMs > awaitTime.Milliseconds() {
		return
	}
	s.unregistered = true
	s.asFollower = r.deps.Journal.Accepting() == nil
	r.departed[group] = s
	r.changed[group] = struct{}{}
	r.wake.Send()
}

func (r *Registry) takesNotes(group string) bool {
	_, isStored := r.deps.Tables.Group(group)
	return isStored && !rocketmq.IsSystemGroup(group)
}

// arrivalChanges returns the change, if any, that notes a new member.
func (r *Registry) arrivalChanges(group string, v visit) []state.Change {
	p, noted := r.presence(group)
	p = p.after(sighting{visit: v, online: true, atMs: r.deps.Clock.NowMs()}, !noted)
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
		r.noteReplacement(term, group, s.replaced)
	}
}

// takeSightings returns the groups that are online or have departed, and forgets the latter. A broker that
// cannot write keeps them for one more round, because an election may be about to make it master.
func (r *Registry) takeSightings(canWrite bool) map[string]sighting {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := r.departed
	r.departed = map[string]sighting{}
	for name, s := range seen {
		if !canWrite && !s.hasWaited {
			s.hasWaited = true
			r.departed[name] = s
		}
	}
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
	term := r.deps.Journal.Accepting()
	seen := r.takeSightings(term != nil)
	if term == nil {
		return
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
			r.noteSighting(term, group, s, topics[group])
		} else if p, _ := r.presence(group); settled && p.isRunning() {
			p.UntilMs = r.deps.Clock.NowMs()
			r.putPresence(term, group, p)
		}
	}
}

func (r *Registry) noteSighting(term *journal.Term, group string, s sighting, withOffsets []string) {
	p, noted := r.presence(group)
	if p.outdates(s) {
		return
	}
	p = p.after(s, !noted)
	if s.settings != nil {
		broadcasts := s.settings.Model == body.Broadcasting
		if broadcasts && !p.Broadcast && r.deps.BeginsToBroadcast != nil {
			r.deps.BeginsToBroadcast(group)
		}
		p.Broadcast = broadcasts
		p.Left = r.leftTopics(group, s.settings, withOffsets)
	}
	r.noteReplacement(term, group, s.replaced)
	r.noteAssignments(term, group, s.settings, withOffsets)
	r.putPresence(term, group, p)
}

func (r *Registry) putPresence(term *journal.Term, group string, p presence) {
	if put, differs := presenceNotes.Update(r.deps.Tables, note.Key{Group: group}, p); differs {
		_ = term.Propose(nil, put) // A group whose departure also fails in the round counts as lost.
	}
}

func (p presence) isRunning() bool { return p.SinceMs != 0 && p.UntilMs == 0 }

// outdates reports whether a former master has noted an event after a departure that this broker saw as a follower.
func (p presence) outdates(s sighting) bool {
	return s.asFollower && s.atMs < max(p.ArrivedMs, p.UntilMs)
}

// precedes reports whether the noted members had left before those of a sighting came.
func (p presence) precedes(s sighting) bool {
	isLater := s.online || p.UntilMs < s.sinceMs
	return !p.isRunning() && isLater
}

// after returns the note with the run of a sighting. isFirst means that the group had no note.
func (p presence) after(s sighting, isFirst bool) presence {
	next := presence{Left: p.Left, Broadcast: p.Broadcast, SinceMs: p.runSince(s.atMs)}
	isNewVisit := p.precedes(s)
	next.ArrivedMs = min(p.ArrivedMs, s.atMs)
	if isNewVisit {
		next.ArrivedMs = s.sinceMs
	}
	if isNewVisit || p.Client == s.only {
		next.Client = s.only
	}
	isNew := isFirst && s.fresh
	isRecurringJob := p.Stopped && isNewVisit
	continues := p.Only == s.only && !isRecurringJob && next.SinceMs == p.SinceMs
	if isNew || continues {
		next.Only = s.only
	}
	if !s.online {
		hasToldFormerMaster := p.Stopped && !isNewVisit && p.Client == s.only
		next.Stopped = s.unregistered || hasToldFormerMaster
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
