package offset

import (
	"cmp"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/offset/position"
	"github.com/castor-mq/castor/internal/base/limits"
)

// maxReadings bounds a readingTable.
const maxReadings = 1 << 20

// readingTable holds readings by group, topic and queue. A report thus finds those of a group in a topic at
// once, and a deletion does not visit those of other names. Users divide it.
type readingTable struct {
	groups map[string]map[string][]*reading // Each list is sorted by queue. No map or list is empty.
	usage
	// accounts has the keys of groups. Invariant: usage is the sum of their usage, and so is that of held.
	accounts map[string]*groupAccount
	held     map[limits.Owner]usage // It has no zero entry.
	memory   *limits.Account
	// isFenced, which may be nil, reports whether the commits in a queue count only if a reading explains them.
	isFenced func(Key) bool
	// creator, which may be nil, returns whom a group is charged to until one of its pulls is seen.
	creator func(group string) limits.Owner
}

// usage describes the memory of some readings.
type usage struct {
	size int
	// Invariant: excess is the sum of excessOf over the keys of the readings.
	excess int64
}

// units returns the memory in units of a reading with short names.
func (u usage) units() int64 { return int64(u.size) + limits.ReadingKind.Units(u.excess) }

func (u usage) plus(other usage) usage { return usage{u.size + other.size, u.excess + other.excess} }

func (u usage) negated() usage { return usage{-u.size, -u.excess} }

// groupAccount charges the readings of a group to the owner that has last begun to pull one of its queues.
type groupAccount struct {
	owner limits.Owner
	usage
}

// excessOf returns what the names of a reading or a position are charged beside limits.ReadingKind.
func excessOf(k Key, clientID string) int64 {
	const usualBytes = 160
	return limits.Excess(len(k.Group)+len(k.Topic)+len(clientID), usualBytes)
}

// fits reports whether an owner may have a further reading. Those of fenced queues have a reserve.
func (t *readingTable) fits(k Key, owner limits.Owner) bool {
	const reserveShare = 8
	limit := t.memory.Limit(maxReadings)
	total := t.units()
	own := t.held[owner].units()
	if limits.Fits(limit, total, own, 1) {
		return true
	}
	return t.isFenced != nil && t.isFenced(k) && limits.Fits(limit+limit/reserveShare, total, own, 1)
}

// ownerOf returns whom the readings of a group are charged to.
func (t *readingTable) ownerOf(group string) (owner limits.Owner) {
	if a := t.accounts[group]; a != nil {
		return a.owner
	}
	if t.creator != nil {
		owner = t.creator(group)
	}
	return owner
}

// assign charges the readings of a group, if it has any, to an owner. The zero owner changes nothing.
func (t *readingTable) assign(group string, owner limits.Owner) {
	if a := t.accounts[group]; a != nil && owner != a.owner && owner != (limits.Owner{}) {
		t.addHeld(a.owner, a.negated())
		a.owner = limits.Owner{User: strings.Clone(owner.User), Addr: owner.Addr}
		t.addHeld(a.owner, a.usage)
	}
}

func (t *readingTable) charge(group string, u usage) {
	a := t.accounts[group]
	a.usage = a.plus(u)
	t.addHeld(a.owner, u)
	t.usage = t.plus(u)
	t.memory.Set(t.units())
}

func (t *readingTable) addHeld(owner limits.Owner, u usage) {
	t.held[owner] = t.held[owner].plus(u)
	if t.held[owner] == (usage{}) {
		delete(t.held, owner)
	}
}

// of returns the readings of a group in a topic.
func (t *readingTable) of(group, topic string) []*reading { return t.groups[group][topic] }

func searchReadings(list []*reading, queueID int32) (i int, found bool) {
	compare := func(r *reading, id int32) int { return cmp.Compare(r.key.QueueID, id) }
	return slices.BinarySearchFunc(list, queueID, compare)
}

// get returns nil for an unknown key. It does not allocate.
func (t *readingTable) get(k Key) *reading {
	list := t.of(k.Group, k.Topic)
	if i, found := searchReadings(list, k.QueueID); found {
		return list[i]
	}
	return nil
}

// served returns what was served of a queue, which may be unknown to the table.
func (t *readingTable) served(k Key) position.Reading {
	if r := t.get(k); r != nil {
		return r.Reading
	}
	return position.Unread
}

// put replaces the reading of a key, or adds it unless the owner of its group has no room.
func (t *readingTable) put(r *reading) { t.putFor(r, limits.Owner{}) }

// putFor is put for a reading whose consumer is known, unless that is the zero owner.
func (t *readingTable) putFor(r *reading, owner limits.Owner) {
	k := r.key
	t.assign(k.Group, owner)
	list := t.of(k.Group, k.Topic)
	i, found := searchReadings(list, k.QueueID)
	if found {
		list[i] = r
		return
	}
	owner = cmp.Or(owner, t.ownerOf(k.Group))
	if !t.fits(k, owner) {
		return
	}
	if t.groups == nil {
		t.groups = map[string]map[string][]*reading{}
		t.accounts = map[string]*groupAccount{}
		t.held = map[limits.Owner]usage{}
	}
	if t.groups[k.Group] == nil {
		t.groups[k.Group] = map[string][]*reading{}
		t.accounts[k.Group] = new(groupAccount)
		t.assign(k.Group, owner)
	}
	t.groups[k.Group][k.Topic] = slices.Insert(list, i, r)
	t.charge(k.Group, usage{1, excessOf(k, "")})
}

// ofTopic returns the readings of all groups in a topic.
func (t *readingTable) ofTopic(topic string) (all []*reading) {
	for _, topics := range t.groups {
		all = append(all, topics[topic]...)
	}
	return all
}

func (t *readingTable) removeGroup(group string) {
	for topic := range t.groups[group] {
		t.remove(group, topic)
	}
}

func (t *readingTable) removeTopic(topic string) {
	for group, topics := range t.groups {
		if topics[topic] != nil {
			t.remove(group, topic)
		}
	}
}

func (t *readingTable) remove(group, topic string) {
	topics := t.groups[group]
	if topics == nil { // Such a group has no account either.
		return
	}
	n := len(topics[topic])
	t.charge(group, usage{n, int64(n) * excessOf(Key{Group: group, Topic: topic}, "")}.negated())
	delete(topics, topic)
	if len(topics) == 0 {
		delete(t.groups, group)
		delete(t.accounts, group)
	}
}
