package pop

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// Each member of a broadcasting group has a position of its own in every queue. The master keeps
// the positions in memory, and copies them to a note from time to time.
//
// A position lists the messages that were handed out and not acknowledged. So any copy, however
// old, owes the member all that it has not acknowledged, and an old one only repeats messages. A
// queue without a position is owed from the join, which is logged at once. The proxy states the
// time of the join. The master adds the end of its log, because clocks can be wrong or be set back.
//
// A note cannot be removed. A member therefore takes the first free seat of its group and topic,
// and the note of that seat is emptied when it has left: at once if it has shut down, and otherwise
// after memberTimeoutMs, or after crowdedTimeoutMs if a new member finds no free seat.

const (
	// maxSeats bounds the members of one group in one topic.
	maxSeats = 10_000
	// memberSaveInterval is how often positions are logged. A new master repeats what was
	// acknowledged since.
	memberSaveInterval = 5 * time.Second
	// memberTimeoutMs is how long a member may be without a connection and a pop, as it is while
	// no proxy runs. Each new master begins to count anew.
	memberTimeoutMs = 600_000
	// crowdedTimeoutMs takes its place if all seats are taken. It outlasts a long poll, the
	// reconnection after a failover and a proxy's restart.
	crowdedTimeoutMs = 120_000
)

type memberKey struct {
	groupTopic
	client string
}

// member is one client of a broadcasting group in one topic. State.mu guards it.
type member struct {
	memberKey
	seat int
	// owner is that of the request with which the member has joined. It is zero for one that this
	// master has found in a note.
	owner    limits.Owner
	joinedMs int64 // wall time
	// logOffset is the dispatched end of the CommitLog when the member was added. All later
	// messages are owed, whatever their store time.
	logOffset int64
	seenAt    int64 // lease time
	queues    map[int32]*position
	handouts  int // Invariant: it counts the open messages of all queues.
}

// position is the progress of a member in a queue.
type position struct {
	next int64              // the first offset that was not handed out
	open map[int64]*handout // the messages below next that are not acknowledged
}

// handout is a message that a member has yet to acknowledge.
type handout struct {
	due        int64 // the lease time from which it is delivered again
	deliveries int64 // by this master
	poppedMs   int64 // the wall time of the last delivery
	marked     bool  // A proxy knows that the last delivery has arrived.
}

// memberNote is the stored form of a member.
type memberNote struct {
	Client    string `json:"client"`
	JoinedMs  int64  `json:"joinedMs"`
	LogOffset int64  `json:"logOffset"`
	// Queues has for each queue the open offsets, and then the next one.
	Queues map[int32][]int64 `json:"queues,omitempty"`
}

var memberNotes = note.Table[*memberNote]{Subject: note.Member}

// roster holds the members of all broadcasting groups.
type roster struct {
	members map[memberKey]*member // nil until the notes have been read
	seats   map[groupTopic][]*member
	// Invariant: weights holds the sum of memberKey.weight over members, by their owners.
	weights limits.Holdings
}

// weight returns the memory of a member with its note, in units of one lease.
func (k memberKey) weight() int64 {
	const (
		memberBytes = 800
		usualIDLen  = 128
	)
	return limits.LeaseKind.Units(memberBytes + limits.Excess(len(k.client), usualIDLen))
}

// size returns the memory of all members, in units of one lease.
func (r *roster) size() int64 {
	total, _ := r.weights.Held(limits.Owner{})
	return total
}

func (r *roster) add(mb *member) {
	seats := r.seats[mb.groupTopic]
	for len(seats) <= mb.seat {
		seats = append(seats, nil)
	}
	seats[mb.seat] = mb
	r.seats[mb.groupTopic] = seats
	r.members[mb.memberKey] = mb
	r.weights.Add(mb.owner, mb.weight())
}

func (r *roster) remove(mb *member) {
	delete(r.members, mb.memberKey)
	r.weights.Add(mb.owner, -mb.weight())
	seats := r.seats[mb.groupTopic]
	seats[mb.seat] = nil
	if !slices.ContainsFunc(seats, func(other *member) bool { return other != nil }) {
		delete(r.seats, mb.groupTopic)
	}
}

// forgetMembersLocked is for a deleted topic, whose offsets mean nothing in the next one of its
// name. m may be nil.
func (m *master) forgetMembersLocked(c *state.Change) {
	if m == nil || c.Kind != state.KindTopicDelete {
		return
	}
	for _, mb := range m.roster.members {
		if mb.topic == c.Topic {
			m.roster.remove(mb)
		}
	}
}

// membersLocked returns the members. Its first call in a term reads the notes.
func (m *master) membersLocked() map[memberKey]*member {
	if m.roster.members != nil {
		return m.roster.members
	}
	m.roster = roster{members: map[memberKey]*member{}, seats: map[groupTopic][]*member{}}
	for k := range memberNotes.Keys(m.Tables) {
		stored, _ := memberNotes.Get(m.Tables, k)
		if stored == nil || k.QueueID < 0 || k.QueueID >= maxSeats {
			continue // The seat is free.
		}
		if deletedAt, deleted := m.Tables.DeletedBefore(k.Topic); deleted && stored.LogOffset <= deletedAt {
			continue // The deletion has overtaken the note, whose offsets are those of the earlier topic.
		}
		key := memberKey{groupTopic{group: k.Group, topic: k.Topic}, stored.Client}
		if m.roster.members[key] == nil {
			mb := &member{memberKey: key, seat: int(k.QueueID), seenAt: m.now()}
			mb.restore(stored)
			m.roster.add(mb)
		}
	}
	return m.roster.members
}

// restore replaces the member's join and all its positions.
func (mb *member) restore(note *memberNote) {
	mb.joinedMs = note.JoinedMs
	mb.logOffset = note.LogOffset
	mb.queues = map[int32]*position{}
	mb.handouts = 0
	for id, offsets := range note.Queues {
		p := &position{open: map[int64]*handout{}}
		for _, offset := range offsets {
			p.next = offset
			p.open[offset] = &handout{}
		}
		delete(p.open, p.next)
		mb.queues[id] = p
		mb.handouts += len(p.open)
	}
}

// joinLocked returns a member, and adds it if it is new. A proxy that has lost a member's session
// states too late a time until another broker group corrects it. The member then starts again.
func (m *master) joinLocked(o limits.Owner, key memberKey, joinedMs, logOffset int64) (*member, error) {
	mb := m.membersLocked()[key]
	isNew := mb == nil
	if isNew {
		if err := m.admitMemberLocked(o, key); err != nil {
			return nil, err
		}
		seat, err := m.freeSeatLocked(key.groupTopic)
		if err != nil {
			return nil, err
		}
		mb = &member{memberKey: key, seat: seat, owner: o, logOffset: logOffset}
		m.roster.add(mb)
		if len(m.roster.members) == 1 {
			m.joined.Send()
		}
	}
	mb.seenAt = m.now()
	if isNew || joinedMs < mb.joinedMs {
		mb.restore(&memberNote{JoinedMs: min(joinedMs, m.Clock.NowMs()), LogOffset: mb.logOffset})
		m.noteLocked(mb)
	}
	return mb, nil
}

// admitMemberLocked refuses a new member whose owner has its share of the memory. Members take it from
// the leases, because they stand for those in a broadcast.
func (m *master) admitMemberLocked(o limits.Owner, key memberKey) error {
	total := m.sizeLocked()
	m.Leases.Set(total)
	_, own := m.roster.weights.Held(o)
	if limits.Fits(m.Leases.Limit(limits.NoCeiling), total, own, key.weight()) {
		return nil
	}
	m.Refusals.Add(limits.Leases, o)
	return code.New(code.SystemBusy, "%s has used up its share of the broker's memory for broadcasting consumers", o)
}

// sizeLocked returns the memory of the leases and the members, in units of one lease.
func (m *master) sizeLocked() int64 { return m.table.Size() + m.roster.size() }

// freeSeatLocked returns a seat for a new member. At the limit, the member that has been absent
// longest gives way.
func (m *master) freeSeatLocked(k groupTopic) (int, error) {
	seats := m.roster.seats[k]
	if seat := slices.Index(seats, nil); seat >= 0 {
		return seat, nil
	}
	if len(seats) < maxSeats {
		return len(seats), nil
	}
	absent := slices.MinFunc(seats, func(a, b *member) int { return cmp.Compare(a.seenAt, b.seenAt) })
	if m.now()-absent.seenAt <= crowdedTimeoutMs {
		return 0, code.New(code.SystemBusy,
			"the consumer group %s broadcasts %s to %d members, which is the limit", k.group, k.topic, maxSeats)
	}
	m.forgetLocked(absent)
	m.logForgottenLocked(absent)
	return absent.seat, nil
}

// Leave forgets a member of a broadcasting group that has shut down. Only a master does so.
func (s *Service) Leave(group, client string) {
	m, err := s.accepting()
	if err != nil {
		return // The member is forgotten like one that has crashed.
	}
	defer m.batcher.Flush()
	m.mu.Lock()
	defer m.mu.Unlock()
	members := m.membersLocked()
	for k := range m.roster.seats {
		if mb := members[memberKey{k, client}]; mb != nil && k.group == group {
			m.forgetLocked(mb)
		}
	}
}

// forgetLocked frees a seat. It empties the note even if none is stored, because one may be proposed.
func (m *master) forgetLocked(mb *member) {
	m.roster.remove(mb)
	m.batcher.OpenLocked().Add(memberNotes.Clear(mb.noteKey()))
}

func (mb *member) noteKey() note.Key {
	return note.Key{Group: mb.group, Topic: mb.topic, QueueID: int32(mb.seat)}
}

func (mb *member) stored() *memberNote {
	n := &memberNote{Client: mb.client, JoinedMs: mb.joinedMs, LogOffset: mb.logOffset, Queues: map[int32][]int64{}}
	open := 0
	for id, p := range mb.queues {
		n.Queues[id] = append(slices.Sorted(maps.Keys(p.open)), p.next)
		open += len(p.open)
	}
	if invariant.Enabled {
		invariant.Check(open == mb.handouts, "a member counts %d of its %d open messages", mb.handouts, open)
	}
	return n
}

// noteLocked proposes the note of a member's seat, unless that is stored.
func (m *master) noteLocked(mb *member) {
	if put, differs := memberNotes.Update(m.Tables, mb.noteKey(), mb.stored()); differs {
		m.batcher.OpenLocked().Add(put)
	}
}

// saveMembers logs the positions that have changed, and forgets the members that have left.
func (m *master) saveMembers(context.Context) (time.Duration, error) {
	m.mu.Lock()
	members := slices.Collect(maps.Values(m.membersLocked()))
	m.mu.Unlock()
	if len(members) == 0 {
		return journal.Idle, nil
	}
	connected := map[string]map[string]bool{} // by group and client id
	for _, mb := range members {
		if connected[mb.group] == nil {
			connected[mb.group] = m.connectedClients(mb.group)
		}
		if m.polls.Accepting() { // A planned switch waits for the log to stand still.
			m.saveMember(mb, connected[mb.group][mb.client])
		}
	}
	m.batcher.Flush()
	return memberSaveInterval, nil
}

func (m *master) connectedClients(group string) map[string]bool {
	clients := map[string]bool{}
	for _, consumer := range m.Sessions.Consumers(group) {
		clients[consumer.ClientID] = true
	}
	return clients
}

func (m *master) saveMember(mb *member, connected bool) {
	group := m.Meta.Group(mb.group)
	wanted := group != nil && schema.Broadcasts(group.Attributes) && m.Meta.Topic(mb.topic) != nil

	m.mu.Lock()
	defer m.mu.Unlock()
	if connected {
		mb.seenAt = m.now()
	}
	switch {
	case m.roster.members[mb.memberKey] != mb: // It has been forgotten meanwhile.
	case wanted && m.now()-mb.seenAt <= memberTimeoutMs:
		m.noteLocked(mb)
	default:
		m.forgetLocked(mb)
		if wanted {
			m.logForgottenLocked(mb)
		}
	}
}

// logForgottenLocked warns only of unacknowledged messages, because each crash of an application
// leaves a member behind.
func (m *master) logForgottenLocked(mb *member) {
	log := m.Log.Info
	if mb.handouts > 0 {
		log = m.Log.Warn
	}
	log("a client of a broadcasting consumer group has been disconnected for too long; its offsets are "+
		"deleted, and its unacknowledged messages are not delivered again",
		zap.String("group", mb.group), zap.String("topic", mb.topic), zap.String("client", mb.client),
		zap.Int("unacknowledged", mb.handouts), zap.Int64("absentMs", m.now()-mb.seenAt))
}
