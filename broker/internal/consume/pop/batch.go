package pop

import (
	"unsafe"

	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store/state"
)

// mergeWindow is the number of preceding operations that an ack may be merged into.
const mergeWindow = 16

// batch holds the operations that are appended together. They are encoded only then, so that acks can
// be merged and the encoding needs no lock.
type batch struct {
	ops      []lease.Op
	offsets  []state.Change
	logClock bool
}

func (m *master) batchLocked() *batch {
	m.batcher.OpenLocked()
	return &m.open
}

// proposeLocked adds an operation to the open batch, which keeps its strings.
func (m *master) proposeLocked(op lease.Op) {
	if op.Kind == lease.Remember && m.Store.Level() < format.Level8 {
		return
	}
	b := m.batchLocked()
	b.ops = append(b.ops, op)
	b.logClock = true
}

// mergeLocked is proposeLocked, but adds an ack to the bitmap of another for the same pop if it can.
func (m *master) mergeLocked(next lease.Op) {
	ops := m.batchLocked().ops
	for i := len(ops) - 1; next.Kind == lease.Ack && i >= max(0, len(ops)-mergeWindow); i-- {
		if op := &ops[i]; op.Kind == lease.Ack && op.PopTime == next.PopTime && op.Key == next.Key {
			for offset := range next.Offsets.All() {
				op.Offsets = op.Offsets.With(offset)
			}
			return
		}
	}
	m.proposeLocked(next)
}

// publishOffsetsLocked copies cursors to the table of consumer offsets, for tools and for a group
// that switches to pulling.
func (m *master) publishOffsetsLocked() {
	for k := range m.moved {
		offset := m.table.Progress(k).Committed
		if offset == lease.NotStarted && isRetry(k) {
			stored, _ := m.Tables.Offset(k.Group, k.Topic, k.QueueID)
			offset = max(stored, 0)
		}
		if m.needsPublishing(k, offset) {
			b := m.batchLocked()
			b.offsets = append(b.offsets, state.PopOffset(k.Group, k.Topic, k.QueueID, offset))
		}
	}
	clear(m.moved)
}

// predictOffsetsLocked adds the offsets to the open batch that its operations will lead to, which saves them a sync of
// their own. Each applied offset is checked against the table, so publishOffsetsLocked corrects a wrong one.
func (m *master) predictOffsetsLocked() {
	for i := range m.open.ops {
		if offset, ok := m.planner.CommittedAfter(&m.open.ops[i]); ok {
			m.predicted[m.open.ops[i].Key] = offset
		}
	}
	for k, offset := range m.predicted {
		if m.needsPublishing(k, offset) {
			m.open.offsets = append(m.open.offsets, state.PopOffset(k.Group, k.Topic, k.QueueID, offset))
		}
	}
	clear(m.predicted)
}

func (m *master) needsPublishing(k lease.Key, offset int64) bool {
	stored, exists := m.Tables.Offset(k.Group, k.Topic, k.QueueID)
	changed := !exists || offset != stored
	return offset >= 0 && changed && m.Meta.Topic(k.Topic) != nil && m.Meta.Group(k.Group) != nil
}

// SealLocked implements journal.Buffer.
func (m *master) SealLocked() {
	m.predictOffsetsLocked()
	if m.open.logClock {
		m.clockChecked = m.now()
		m.open.ops = append(m.open.ops, lease.Op{Kind: lease.Clock, Now: m.clockChecked, Wall: m.Clock.NowMs()})
	}
	m.sealed = m.open
	m.open = batch{}
}

// Encode implements journal.Buffer.
func (m *master) Encode(records *journal.Records) { m.sealed.encode(records) }

// Abandon implements journal.Buffer.
func (m *master) Abandon() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, op := range m.sealed.ops {
		m.planner.Resolve(op.ID, false)
	}
	for _, c := range m.sealed.offsets {
		m.movedLocked(keyOf(&c))
	}
}

func (b *batch) encode(records *journal.Records) {
	scratch := make([]byte, 0, 128)
	for i := range b.ops {
		scratch = b.ops[i].Append(scratch[:0])
		records.Add(opChange(b.ops[i].Key, scratch))
	}
	for _, c := range b.offsets {
		records.Add(c)
	}
}

// opChange wraps an encoded operation, which it aliases.
func opChange(k lease.Key, encoded []byte) state.Change {
	return state.PopOp(k.Group, k.Topic, k.QueueID, unsafe.String(&encoded[0], len(encoded)))
}
