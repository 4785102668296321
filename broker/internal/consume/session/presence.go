package session

import (
	"cmp"
	"slices"
	"sync"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting/body"
)

// This file remembers the last members of each consumer group, so that every replica can judge the group
// while it is offline. sighting.go writes the notes.

// Run describes the present members of a consumer group, or else its last ones. A pause below
// adminext.MaxLag does not end a run, so an application that restarts again and again has one.
type Run struct {
	Online bool
	// ReadsAhead means that pull consumers are online, which may keep their offsets elsewhere. Pops
	// means that the online members pop.
	ReadsAhead, Pops bool
	// Single means that the group has had only this run, with one client.
	Single bool
	// SinceMs is 0 if it is unknown. UntilMs is the present until the end is known.
	SinceMs, UntilMs int64
}

// presence is the note about a group. The zero value also stands for a group without one.
type presence struct {
	// Left holds the topics in which the group has offsets or a subscription, and that its members lack.
	Left      []string `json:"left,omitempty"`
	Broadcast bool     `json:"broadcast,omitempty"`
	// Awaited holds the topics to which its members subscribe, and that did not exist. One stays until its
	// subscription is recorded.
	Awaited []string `json:"awaited,omitempty"`
	// Only is the client id of the only member that the group has ever had, or "". The last Run lasted
	// from SinceMs to UntilMs, which is 0 until it has ended.
	Only    string `json:"only,omitempty"`
	SinceMs int64  `json:"sinceMs,omitempty"`
	UntilMs int64  `json:"untilMs,omitempty"`
	// Clients names the members, and perhaps some that have left lately. A new master has no other way to know those
	// that have yet to send it a heartbeat. The zero value means that they are unknown, or too many.
	Clients position.Fence `json:"clients,omitzero"`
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

// decode returns the zero value for a malformed note. The caller must not modify the elements of its lists.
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
	return Run{Single: p.Only != "", SinceMs: p.SinceMs, UntilMs: cmp.Or(p.UntilMs, nowMs)}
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

// MayRead reports whether online members of a group subscribe to a topic, or do not name their topics.
// It is false if all of them broadcast, because they then do not use the group's offsets.
func (r *Registry) MayRead(group, topic string) bool {
	sharesOffsets := func(m Member) bool { return !m.broadcasts }
	return slices.ContainsFunc(r.Consumers(group), sharesOffsets) && !r.Unsubscribed(group, topic)
}

// Broadcasts reports whether the members of a group broadcast, or its last ones did.
func (r *Registry) Broadcasts(group string) bool {
	if g := r.Group(group); g != nil {
		return g.Broadcasting()
	}
	p, _ := r.presence(group)
	return p.Broadcast || r.SetToBroadcast(group)
}
