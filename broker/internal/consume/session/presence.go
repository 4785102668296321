package session

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting/body"
)

// This file remembers the last members of each consumer group, so that every replica can judge the group
// while it is offline. The master writes a note only when the answer changes.

const (
	// maxLeftTopics bounds a note. A group counts as a reader of any further topics.
	maxLeftTopics = 64
	// returnTime is how long after a broker's start a group may be offline without having lost its members.
	returnTime = 2 * time.Minute
)

// Absence says why a consumer group is offline.
type Absence int

const (
	// Present means that the group has members.
	Present Absence = iota
	// Lost means that its last member has gone without unregistering, or that no member is known.
	Lost
	// Stopped means that its last member has unregistered, as a job does at its end.
	Stopped
	// ThrownAway means that no member is expected again. The group was created automatically, and only one
	// client has ever used it. That client has unregistered, or has been away for longer than it was there.
	ThrownAway
)

// visit describes the members that a group has had since it came online.
type visit struct {
	// only is the client id of all of them, or "" if they differ.
	only string
	// fresh means that the group had no offsets before.
	fresh bool
	// unregistered means that the member that has left last had unregistered.
	unregistered bool
}

// sighting is a group that is online, or has been since the last notes were written.
type sighting struct {
	visit
	settings *Settings
	online   bool
}

// presence is the note about a group. The zero value also stands for a group without one.
type presence struct {
	// Left holds the topics in which the group has offsets, and to which it no longer subscribes.
	Left      []string `json:"left,omitempty"`
	Broadcast bool     `json:"broadcast,omitempty"`
	Stopped   bool     `json:"stopped,omitempty"`
	// Only is the client id of the only member that the group has ever had, or "". That member was there
	// from SinceMs to UntilMs, which is 0 until it is gone.
	Only    string `json:"only,omitempty"`
	SinceMs int64  `json:"sinceMs,omitempty"`
	UntilMs int64  `json:"untilMs,omitempty"`
}

var presenceNotes = note.Table[presence]{Subject: note.Presence}

func (r *Registry) presence(group string) (p presence, noted bool) {
	text := presenceNotes.Text(r.deps.Tables, note.Key{Group: group})
	if text == "" {
		return presence{}, false
	}
	return r.presences.decode(text), true
}

// maxDecodedNotes bounds decodedNotes, which is emptied when it is full.
const maxDecodedNotes = 1 << 15

// decodedNotes holds notes by their text, because one report asks for that of each offline group several times.
type decodedNotes struct {
	mu     sync.Mutex
	byText map[string]presence
}

// decode returns the zero value for a malformed note. The caller must not modify the elements of Left.
func (d *decodedNotes) decode(text string) presence {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p, known := d.byText[text]; known {
		return p
	}
	p := presenceNotes.Decode(text)
	if d.byText == nil || len(d.byText) == maxDecodedNotes {
		d.byText = map[string]presence{}
	}
	d.byText[text] = p
	return p
}

// Absence says whether a group is offline, and why.
func (r *Registry) Absence(group string) Absence {
	if r.Group(group) != nil {
		return Present
	}
	p, _ := r.presence(group)
	longGone := p.UntilMs != 0 && r.deps.Clock.NowMs()-p.UntilMs > p.UntilMs-p.SinceMs
	hasEnded := p.Stopped || longGone
	switch {
	case p.Only != "" && hasEnded && !r.deps.Meta.IsDefinedGroup(group):
		return ThrownAway
	case p.Stopped:
		return Stopped
	}
	return Lost
}

// HasLeft is like Unsubscribed, but judges an offline group by its last members.
func (r *Registry) HasLeft(group, topic string) bool {
	if g := r.Group(group); g != nil {
		return g.Settings().lacks(group, topic)
	}
	p, _ := r.presence(group)
	_, original := receipt.SplitTopic(group, topic)
	return slices.Contains(p.Left, topic) || slices.Contains(p.Left, original)
}

// Broadcasts reports whether the members of a group broadcast, or its last ones did.
func (r *Registry) Broadcasts(group string) bool {
	if g := r.Group(group); g != nil {
		return g.Broadcasting()
	}
	p, _ := r.presence(group)
	return p.Broadcast || r.SetToBroadcast(group)
}

// ReadsAhead reports whether the members are pull consumers. Their application decides when to commit,
// whereas the offset of a push consumer follows its listener.
func (g *Group) ReadsAhead() bool {
	return g != nil && g.Settings().ConsumeType == body.ConsumeActively
}

// NoteDeparture implements brokerapi.Sessions.
func (r *Registry) NoteDeparture(s brokerapi.Session, group string, goodbye bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.consumers[group]
	if g == nil || g.members[s] == nil {
		return
	}
	g.members[s].unregistered = goodbye
	if !goodbye {
		r.awaitLocked(g, g.members[s])
	}
}

// takeSightings returns the groups that are online or have departed, and forgets the latter.
func (r *Registry) takeSightings() map[string]sighting {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := r.departed
	r.departed = map[string]sighting{}
	for name, g := range r.consumers {
		if invariant.Enabled {
			g.checkInvariantsLocked()
		}
		seen[name] = sighting{visit: g.visit, settings: g.Settings(), online: true}
	}
	return seen
}

// notePresence brings the notes of all groups up to date, if the broker is master.
func (r *Registry) notePresence() {
	seen := r.takeSightings()
	term := r.deps.Journal.Accepting()
	if term == nil {
		return
	}
	var topics map[string][]string
	if len(seen) > 0 {
		topics = r.deps.Tables.OffsetTopics(slices.Collect(maps.Keys(seen)))
	}
	nowMs := r.deps.Clock.NowMs()
	settled := r.deps.Clock.Now().Sub(r.began) > returnTime
	for _, config := range r.deps.Tables.Groups() {
		group := config.GroupName
		s, wasSeen := seen[group]
		p, noted := r.presence(group)
		switch {
		case rocketmq.IsSystemGroup(group):
			continue
		case wasSeen:
			p = p.after(s, !noted, nowMs)
			p.Left = r.leftTopics(group, s.settings, topics[group])
		case settled && p.Only != "" && p.UntilMs == 0:
			p.UntilMs = nowMs
		default:
			continue
		}
		if put, differs := presenceNotes.Update(r.deps.Tables, note.Key{Group: group}, p); differs {
			// The next round repairs a failure, unless the group has left. It then counts as lost.
			_ = term.Propose(nil, put)
		}
	}
}

// after returns the note after a sighting. isFirst means that the group had no note.
func (p presence) after(s sighting, isFirst bool, nowMs int64) presence {
	next := presence{Broadcast: s.settings.Model == body.Broadcasting, Stopped: !s.online && s.unregistered}
	switch {
	case s.only == "":
	case isFirst && s.fresh:
		next.Only = s.only
		next.SinceMs = nowMs
	case p.Only == s.only && !p.Stopped: // One that returns after a stop is a recurring job.
		next.Only = p.Only
		next.SinceMs = p.SinceMs
	}
	if next.Only != "" && !s.online {
		next.UntilMs = nowMs
	}
	return next
}

func (r *Registry) leftTopics(group string, s *Settings, withOffsets []string) (left []string) {
	for _, topic := range withOffsets {
		if s.lacks(group, topic) && r.deps.Meta.IsStored(topic) {
			left = append(left, topic)
		}
	}
	slices.Sort(left)
	return left[:min(len(left), maxLeftTopics)]
}
