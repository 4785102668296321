package session

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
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

// Run describes the present members of a consumer group, or else its last ones. A pause below
// adminext.MaxLag does not end a run, so an application that restarts again and again has one.
type Run struct {
	Online bool
	// ReadsAhead means that pull consumers are online, whose application decides when to commit. Pops
	// means that the online members pop.
	ReadsAhead, Pops bool
	// Stopped means that the last member has unregistered.
	Stopped bool
	// Single means that the group has had only this run, with one client.
	Single bool
	// SinceMs is 0 if it is unknown. UntilMs is the present until the end is known.
	SinceMs, UntilMs int64
}

// visit describes the members that a group has had since it came online.
type visit struct {
	// only is the client id of all of them, or "" if they differ.
	only string
	// fresh means that the group had no offsets before.
	fresh bool
	// unregistered means that the member that has left last had unregistered.
	unregistered bool
	// replaced has the topics of a party that has shut down soon after another had joined, until that is noted.
	replaced map[string]*Subscription
}

// sighting is a group that is online, or has been since the last notes were written.
type sighting struct {
	visit
	settings *Settings
	online   bool
	atMs     int64
}

// presence is the note about a group. The zero value also stands for a group without one.
type presence struct {
	// Left holds the topics in which the group has offsets or a subscription, and that its members lack.
	Left      []string `json:"left,omitempty"`
	Broadcast bool     `json:"broadcast,omitempty"`
	Stopped   bool     `json:"stopped,omitempty"`
	// Only is the client id of the only member that the group has ever had, or "". The last Run lasted
	// from SinceMs to UntilMs, which is 0 until it has ended.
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

// LastRun returns the present or the last run of a group.
func (r *Registry) LastRun(group string) Run {
	p, _ := r.presence(group)
	nowMs := r.deps.Clock.NowMs()
	if s := r.Group(group).Settings(); s != nil {
		return Run{
			Online: true, SinceMs: p.runSince(nowMs), UntilMs: nowMs,
			ReadsAhead: s.ConsumeType == body.ConsumeActively && !s.pushed, Pops: s.ConsumeType == body.ConsumePop,
		}
	}
	return Run{Stopped: p.Stopped, Single: p.Only != "", SinceMs: p.SinceMs, UntilMs: cmp.Or(p.UntilMs, nowMs)}
}

// runSince returns the start of the run to which a member at a time belongs.
func (p presence) runSince(atMs int64) int64 {
	hasEnded := p.UntilMs != 0 && atMs-p.UntilMs >= adminext.MaxLag.Milliseconds()
	if p.SinceMs == 0 || hasEnded {
		return atMs
	}
	return min(p.SinceMs, atMs) // The clock may have been set back.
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
		seen[name] = sighting{visit: g.visit, settings: g.Settings(), online: true, atMs: r.deps.Clock.NowMs()}
		g.visit.replaced = nil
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
			if s.settings.Model == body.Broadcasting && !p.Broadcast && r.deps.BeginsToBroadcast != nil {
				r.deps.BeginsToBroadcast(group)
			}
			r.noteReplacement(term, group, s.replaced)
			p = p.after(s, !noted)
			p.Left = r.leftTopics(group, s.settings, topics[group])
			r.noteAssignments(term, group, s.settings, topics[group])
		case settled && p.SinceMs != 0 && p.UntilMs == 0:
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
func (p presence) after(s sighting, isFirst bool) presence {
	next := presence{Broadcast: s.settings.Model == body.Broadcasting, SinceMs: p.runSince(s.atMs)}
	isNew := isFirst && s.fresh
	// A client that returns after a stop is a recurring job.
	continues := p.Only == s.only && !p.Stopped && next.SinceMs == p.SinceMs
	if isNew || continues {
		next.Only = s.only
	}
	if !s.online {
		next.Stopped = s.unregistered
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
