package lmq

import (
	"hash/maphash"
	"iter"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
)

// entry is what memory holds of one queue. It has 64 bytes.
type entry struct {
	// created is the creation offset, a log offset within the record that created the queue, or 0 in
	// a free slot. On every replica it tells the queue from all others, even those of the same name.
	created int64
	// min is the offset of the first message that this replica still has. next is the offset of the
	// next message, and 0 in a queue that exists only for its subscriptions, or by a Create.
	min, next int64
	// name is that of the lite topic, or the whole name of any other queue.
	name       string
	parent     uint32 // index into directory.parents, or 0
	sameHash   slot   // the next entry with the same hash
	links      slot   // the first link
	last       uint32 // the low bits of the position of the last unit in the tail
	firstMiB   uint32 // a lower bound of the log offset of the message at min
	lastSecond uint32 // the store time of the last message, rounded up
}

func mebibytes(phy int64) uint32 { return uint32(phy >> 20) }

// parent is a topic that has lite topics or groups.
type parent struct {
	name   string
	prefix string // of the names of its queues
	index  uint32
	filled int   // lite topics that have had a message
	used   usage // of those of its lite topics and their clients that have no user
	// wildcards holds the groups that have a pattern.
	wildcards []*group
}

// directory finds queues by name.
type directory struct {
	entries pool[entry]
	seed    maphash.Seed
	byHash  map[uint32]slot
	filled  int // queues that have had a message

	// parentless is the usage of the queues that are no lite topics, and have no user.
	parentless usage
	// Invariant: total is the sum of parentless and of the usage of each parent and each user.
	total usage
	users users

	parents       []*parent // The first is nil.
	parentsByName map[string]*parent

	// now is the highest creation offset so far, or the log offset of the present record.
	now int64
	// changed holds the queues that changed since the last capture, and unsaved those of captures
	// that have not been written. tombstones holds the creation offsets of the deleted queues that
	// may still have rows.
	changed, unsaved slotSet
	tombstones       []int64
}

func newDirectory() directory {
	return directory{
		seed: maphash.MakeSeed(), byHash: map[uint32]slot{},
		parents: []*parent{nil}, parentsByName: map[string]*parent{},
	}
}

func (d *directory) hash(parent uint32, name string) uint32 {
	return uint32(maphash.String(d.seed, name)) + parent*0x9E3779B1
}

// find returns the slot of a queue, or none.
func (d *directory) find(queue string) slot {
	if parentName, name, ok := rocketmq.SplitLiteQueue(queue); ok {
		return d.findLite(d.parentsByName[parentName], name)
	}
	return d.lookUp(0, queue)
}

// findLite returns the slot of a lite topic of p, which may be nil.
func (d *directory) findLite(p *parent, name string) slot {
	if p == nil {
		return none
	}
	return d.lookUp(p.index, name)
}

func (d *directory) lookUp(parent uint32, name string) slot {
	id := d.byHash[d.hash(parent, name)]
	for id != none {
		e := d.entries.at(id)
		if e.parent == parent && e.name == name {
			break
		}
		id = e.sameHash
	}
	return id
}

// split returns the fields of an entry that stand for the name of a queue.
func (d *directory) split(queue string) (parent uint32, name string) {
	if parentName, name, ok := rocketmq.SplitLiteQueue(queue); ok {
		return d.ensureParent(parentName).index, name
	}
	return 0, queue
}

// ensure returns the slot of a queue, which the record at a log offset creates if necessary.
func (d *directory) ensure(queue string, at int64) slot {
	parent, name := d.split(queue)
	return d.ensureIn(parent, name, noUser, at)
}

func (d *directory) ensureIn(parent uint32, name string, user userID, at int64) slot {
	d.reach(at)
	id := d.lookUp(parent, name)
	if id == none {
		id = d.insert(parent, name, user, d.nextCreated())
		d.changed.add(id)
	}
	return id
}

// reach notes the log offset of the record that is being applied.
func (d *directory) reach(at int64) { d.now = max(d.now, at) }

// nextCreated returns a number above the log offset of the present record. It is below that of the
// next one, because a record has more bytes than it can create queues.
func (d *directory) nextCreated() int64 {
	d.now++
	return d.now
}

func (d *directory) insert(parent uint32, name string, user userID, created int64) slot {
	id := d.entries.take()
	h := d.hash(parent, name)
	*d.entries.at(id) = entry{created: created, name: strings.Clone(name), parent: parent, sameHash: d.byHash[h]}
	d.byHash[h] = id
	d.users.assign(id, user)
	d.charge(parent, user, 1, usageOfQueue(name))
	return id
}

// renew replaces a queue with an empty one of the same name.
func (d *directory) renew(id slot) {
	e := d.entries.at(id)
	d.tombstones = append(d.tombstones, e.created)
	*e = entry{created: d.nextCreated(), name: e.name, parent: e.parent, sameHash: e.sameHash, links: e.links}
	d.changed.add(id)
}

// remove frees the slot of a queue without links.
func (d *directory) remove(id slot) {
	e := d.entries.at(id)
	switch h := d.hash(e.parent, e.name); {
	case d.byHash[h] != id:
		before := d.entries.at(d.byHash[h])
		for before.sameHash != id {
			before = d.entries.at(before.sameHash)
		}
		before.sameHash = e.sameHash
	case e.sameHash != none:
		d.byHash[h] = e.sameHash
	default:
		delete(d.byHash, h)
	}
	d.tombstones = append(d.tombstones, e.created)
	d.charge(e.parent, d.users.of(id), -1, usageOfQueue(e.name))
	d.entries.release(id)
}

func (d *directory) ensureParent(name string) *parent {
	p := d.parentsByName[name]
	if p == nil {
		p = &parent{name: strings.Clone(name), prefix: rocketmq.LiteQueue(name, ""), index: uint32(len(d.parents))}
		d.parents = append(d.parents, p)
		d.parentsByName[p.name] = p
	}
	return p
}

func (d *directory) countFilled(e *entry, n int) {
	d.filled += n
	if e.parent != 0 {
		d.parents[e.parent].filled += n
	}
}

// fullName returns the name of a queue.
func (d *directory) fullName(e *entry) string { return string(d.appendName(nil, e)) }

// nameLen returns the length of fullName.
func (d *directory) nameLen(e *entry) int {
	if e.parent == 0 {
		return len(e.name)
	}
	return len(d.parents[e.parent].prefix) + len(e.name)
}

func (d *directory) appendName(dst []byte, e *entry) []byte {
	if e.parent != 0 {
		dst = append(dst, d.parents[e.parent].prefix...)
	}
	return append(dst, e.name...)
}

// all yields the queues. The present one may be removed.
func (d *directory) all(yield func(slot, *entry) bool) {
	for id := slot(1); id <= d.entries.end; id++ {
		if e := d.entries.at(id); e.created != 0 && !yield(id, e) {
			return
		}
	}
}

// children yields the lite topics of p. The present one may be removed.
func (d *directory) children(p *parent) iter.Seq2[slot, *entry] {
	return func(yield func(slot, *entry) bool) {
		for id, e := range d.all {
			if e.parent == p.index && !yield(id, e) {
				return
			}
		}
	}
}
