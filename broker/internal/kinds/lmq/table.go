// Package lmq keeps the light message queues, of which lite topics are a kind: a projection of the
// log that holds millions of queues without a file or a mapping for any of them.
//
// A record names its queues and its offset in each (rocketmq.EachLMQ). The master's Appender gives
// out those offsets. Everything else that changes a Table is an Op in a state record.
//
// Memory holds about 90 bytes for each queue (directory.go), 16 for each consumer offset and each
// subscription of a lite topic (links.go), the batches in flight (leases.go), and the units that
// arrived since the last checkpoint (tail.go). So Apply never reads a file. One bbolt file holds
// the older units and a copy of the rest (disk.go, checkpoint.go).
//
// # Invariants
//
//   - An Op carries its preconditions and is void if they do not hold, so the order of the log
//     settles every race, in the same way on every replica.
//   - No Op depends on what differs between replicas: a queue's min, a deadline or a ready list.
//   - A group has at most one batch of a lite topic in flight, and its offset is that of the first
//     message that is not acknowledged.
//   - A lite topic that a client could take from is claimed, or is in that client's ready list.
//   - A unit is in the tail until the transaction that stores it has been committed.
//
// The formats are described in docs/internals/format/lmq.md.
package lmq

import (
	"sync"
	"unsafe"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// maxGap is the largest hole between two messages of a queue. A larger one is a damaged number.
const maxGap = 1 << 20

// Table holds the queues. It implements projection.Projection, and is safe for concurrent use.
type Table struct {
	// Memory, which may be nil, counts Size. It is set before requests are served.
	Memory *limits.Account

	// Ready is told that a client may have something to take, or any client of the group if the id
	// is empty. It is called under the table's lock and may be nil.
	Ready func(group GroupKey, clientID string)
	// FirstCopy is waiting.Table.FirstCopy. It is called under the table's lock and may be nil.
	FirstCopy func(queue string, offset, logStart int64) int64

	// These are nil until Attach.
	arrived  ArrivedFunc
	distrust func(path string, cause error) error

	file  tablefile.File
	views views

	// writing serializes those who change files. It is taken before mu.
	writing        sync.Mutex
	fs             vfs.FS
	checkpointPath string
	merged         int64 // It is account.merged.

	mu sync.Mutex
	memory
	logStart int64        // as of the last trim
	clock    clock.Steady // It counts from Attach.
	op       Op           // scratch
}

// memory is the part of a Table that Open and Install replace.
type memory struct {
	directory
	tail tail
	consumers
	// Queues created up to the log offset saved have a row in the database.
	saved int64
}

func newMemory() memory { return memory{directory: newDirectory(), consumers: newConsumers()} }

// NewTable returns a table that keeps its bbolt file at path, in the operating system's file system.
// The file is made when the first queue is saved.
func NewTable(path string) *Table {
	t := &Table{memory: newMemory()}
	t.file.Options = tablefile.Options{Path: path, NextPath: path + ".next", Growth: growth}
	return t
}

// Name implements projection.Projection.
func (*Table) Name() string { return "lmq" }

// Level implements projection.Projection.
func (*Table) Level() format.Level { return format.Level3 }

// Missing implements projection.Watcher.
func (t *Table) Missing() string { return t.file.Missing() }

// ArrivedFunc is told of the messages of watched queues, as store.Arrivals is.
type ArrivedFunc func(q *queue.Queue, offset, tags int64, v *message.View)

// Attach makes the table's queues those of the store that has opened it, before the store runs. From
// now on a lease runs from the moment when it is applied.
func (t *Table) Attach(s *store.Store, clk clock.Clock, arrived ArrivedFunc) {
	t.serveViews(s)
	t.arrived = arrived
	t.distrust = s.Integrity.Distrust
	t.start(clk)
}

func (t *Table) serveViews(s *store.Store) {
	s.Queues.SetViews(rocketmq.LMQPrefix, func(name string) *queue.Queue {
		if isTopic(s.State, name) {
			return nil
		}
		return t.Queue(name)
	})
}

// isTopic reports whether an ordinary topic has a name, as one of an earlier release may.
func isTopic(tables *state.Tables, name string) bool {
	_, ok := tables.Topic(name)
	return ok
}

func (t *Table) start(clk clock.Clock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.clock = clock.NewSteady(clk, 0)
	t.estimateDeadlinesLocked()
}

// Apply implements projection.Projection.
func (t *Table) Apply(at int64, v *message.View) error {
	if string(v.Topic()) == state.Topic {
		return state.Each(v.Body(), func(c state.Change) error { return t.applyChange(at, v.StoreTimestamp(), &c) })
	}
	rocketmq.EachLMQ(v, func(name []byte, offset int64) {
		if v.PhyOffset() == at { // The records of an acting master are in no log yet.
			t.applyMessage(borrow(name), offset, v)
		}
	})
	return nil
}

func (t *Table) applyMessage(name string, offset int64, v *message.View) {
	u := queue.Unit{Phy: v.PhyOffset(), Size: int32(v.Size())}
	if tags := v.Properties().Lookup(message.PropTags); len(tags) > 0 {
		u.Tags = int64(filter.HashCode(tags))
	}
	t.mu.Lock()
	added := t.putLocked(name, offset, u, v.StoreTimestamp())
	t.mu.Unlock()
	if q := t.views.existing(name); added && q != nil && q.Watched.Load() {
		t.arrived(q, offset, u.Tags, v)
	}
}

// putLocked adds a unit to a queue. In a log that Java has written, a queue that was deleted starts
// over at 0, and an offset can be given twice. The first message then keeps it, as it does there.
func (t *Table) putLocked(name string, offset int64, u queue.Unit, storeMs int64) bool {
	id := t.ensure(name, u.Phy)
	e := t.entries.at(id)
	if last := t.tail.last(e); last != nil && last.phy == u.Phy {
		return false
	}
	if offset == 0 && e.next > 0 {
		t.deleteLocked(id)
		id = t.ensure(name, u.Phy)
		e = t.entries.at(id)
	}
	switch {
	case e.next == 0:
		e.min = offset
		t.countFilled(e, 1)
	case offset < e.next || offset > e.next+maxGap:
		return false
	}
	if e.min >= e.next {
		e.firstMiB = mebibytes(u.Phy)
	}
	t.tail.add(e, offset, u)
	e.next = offset + 1
	e.lastSecond = uint32((storeMs + 999) / 1000)
	t.changed.add(id)
	t.offerToAllLocked(id)
	return true
}

func (t *Table) applyChange(at, storeMs int64, c *state.Change) error {
	if c.Kind != state.KindLiteOp && c.Kind != state.KindTopicDelete && c.Kind != state.KindGroupDelete {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.reach(at)
	switch c.Kind {
	case state.KindTopicDelete:
		t.deleteTopicLocked(c.Topic)
	case state.KindGroupDelete:
		t.deleteGroupsLocked(func(k GroupKey) bool { return k.Group == c.Group })
	default:
		if err := t.op.Decode(c); err != nil {
			return err
		}
		t.applyOpLocked(at, storeMs, &t.op)
	}
	return nil
}

// deleteTopicLocked deletes an LMQ, or the lite topics and the groups of a parent topic.
func (t *Table) deleteTopicLocked(name string) {
	if rocketmq.IsLMQ(name) {
		if id := t.find(name); id != none {
			t.deleteLocked(id)
		}
		return
	}
	if p := t.parentsByName[name]; p != nil {
		t.deleteGroupsLocked(func(k GroupKey) bool { return k.Parent == name })
		for id := range t.children(p) {
			t.deleteLocked(id)
		}
	}
}

// deleteLocked deletes a queue with its offsets and leases. Subscriptions pass to an empty queue of
// the same name, so that no subscriber misses its next message.
func (t *Table) deleteLocked(id slot) {
	e := t.entries.at(id)
	t.unlinkWhere(id, func(l *link) bool {
		g := t.groupsByID[l.owner]
		if g != nil {
			t.endLeaseLocked(readerKey{id, g.id})
		}
		return g != nil
	})
	if e.next > 0 {
		t.countFilled(e, -1)
	}
	if e.links == none {
		t.remove(id)
	} else {
		t.renew(id)
	}
}

// borrow returns b as a string that is valid as long as b is unchanged.
func borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
