package repair

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

// QueueMender rebuilds the units of consume queues from the log. It implements queue.Mender.
//
// A unit that still leads to its record is corrected from that record. The others are found by a
// scan of the log between the nearest units that do.
type QueueMender struct {
	*Repairer
	DelayLevels []time.Duration
	// Mended counts the blocks in which a unit was wrong.
	Mended *atomic.Int64
	// Displaced is state.Tables.Displaced. It may be nil.
	Displaced func(topic string, phy int64) bool

	readBytes atomic.Int64 // Of the log. The scrub keeps to its rate by it.
}

// fromRecord returns the unit that the record of u yields, if that is intact and is this message.
func (m *QueueMender) fromRecord(q *queue.Queue, offset int64, u queue.Unit) (_ queue.Unit, found bool) {
	if u.Size < message.FixedSize || u.Filler() || u.Phy < m.Log.Min() || u.Size > maxRecordBytes {
		return u, false
	}
	record, err := m.Log.AppendRange(nil, u.Phy, int(u.Size))
	m.readBytes.Add(int64(len(record)))
	var v message.View
	if err != nil || v.Parse(record) != nil || v.Verify(u.Phy) != nil || !units.Holds(&v, q, offset) {
		return u, false
	}
	props := units.PropsOf(v.Properties())
	return units.Of(u.Phy, &v, &props, m.DelayLevels), true
}

// maxRecordBytes bounds what a damaged size makes fromRecord read. The scan finds a larger record.
const maxRecordBytes = 16 << 20

// hasNoRecord reports whether u is a well-formed unit that the log can neither confirm nor refute.
func (m *QueueMender) hasNoRecord(u queue.Unit) bool {
	isBeforeLog := u.Size > 0 && !u.Filler() && u.Phy >= 0 && u.Phy < m.Log.Min()
	return u == queue.Gap || u == units.Unknown || isBeforeLog
}

// Confirms implements queue.Mender.
func (m *QueueMender) Confirms(q *queue.Queue, offset int64, u queue.Unit) bool {
	right, found := m.fromRecord(q, offset, u)
	matches := found && right == u
	return matches || m.hasNoRecord(u)
}

// Mend implements queue.Mender.
func (m *QueueMender) Mend(q *queue.Queue, b *queue.Block) error {
	if m.Log.Suspended.Load() {
		return fmt.Errorf("the check of queue offset %d waits until the damaged commit log is repaired and replayed",
			b.First)
	}
	before := slices.Clone(b.Units)
	confirmed := make([]bool, len(b.Units))
	wrong := false
	reachedLog := false
	for i, u := range b.Units {
		b.Units[i], confirmed[i] = m.fromRecord(q, b.First+int64(i), u)
		if confirmed[i] {
			reachedLog = true
			continue
		}
		// Units are in log order. Once one has its record in the log, all later ones must have.
		outOfOrder := reachedLog && u != queue.Gap
		wrong = wrong || !m.hasNoRecord(u) || outOfOrder
	}
	suspect := func() bool { return wrong || b.Damaged() }
	if slices.Contains(confirmed, false) && suspect() {
		if err := m.rebuild(q, b, confirmed); err != nil {
			return err
		}
	}
	if q.Min() == 0 && b.Damaged() {
		if err := m.replaceFormerUnits(q, b); err != nil {
			return err
		}
	}
	if !slices.Equal(before, b.Units) {
		m.Mended.Add(1)
	}
	// The segments of forgotten units may be fetched again, which leaves the units as they are.
	b.Provisional = slices.ContainsFunc(b.Units, func(u queue.Unit) bool { return u.Size == units.ForgottenSize })
	return nil
}

// replaceFormerUnits mends an outdated file that has the units of a deleted topic of the same name. Their
// records confirm them, so only the checksum shows the fault, and only a scan of the whole log passes the
// deletion. The result counts if it has that checksum.
func (m *QueueMender) replaceFormerUnits(q *queue.Queue, b *queue.Block) error {
	s := m.searchOfWholeLog(b)
	if err := m.scan(q, b.First, s); err != nil {
		return err
	}
	kept := slices.Clone(b.Units)
	copy(b.Units, s.found)
	if b.Damaged() {
		copy(b.Units, kept)
	}
	return nil
}

// span is a range of the log.
type span struct{ from, to int64 }

// search is a scan of the log for the units of a block.
type search struct {
	span
	// anchored says that the scan begins at a message of the queue. Otherwise it may meet those of a
	// deleted topic of the same name first, and must not end early.
	anchored bool
	found    []queue.Unit // They are zero where no record was found.
	damage   []span       // No replica has the records there.
	cause    error        // Of the first damage.
}

func (m *QueueMender) searchOfWholeLog(b *queue.Block) *search {
	return &search{span: span{m.Log.Min(), m.Log.Confirmed.Load()}, found: make([]queue.Unit, len(b.Units))}
}

// newSearch limits a search to what lies between the confirmed units around the others.
func (m *QueueMender) newSearch(q *queue.Queue, b *queue.Block, confirmed []bool) *search {
	s := m.searchOfWholeLog(b)
	if first := slices.Index(confirmed, false); first > 0 {
		s.from = b.Units[first-1].Phy
		s.anchored = true
	} else {
		b.Neighbours(true, func(offset int64, u queue.Unit) bool {
			_, s.anchored = m.fromRecord(q, offset, u)
			if s.anchored {
				s.from = u.Phy
			}
			return !s.anchored
		})
	}
	last := len(confirmed) - 1
	for confirmed[last] {
		s.to = b.Units[last].Phy + int64(b.Units[last].Size)
		last--
	}
	if last == len(confirmed)-1 {
		b.Neighbours(false, func(offset int64, u queue.Unit) bool {
			right, found := m.fromRecord(q, offset, u)
			if found {
				s.to = right.Phy + int64(right.Size)
			}
			return !found
		})
	}
	return s
}

// rebuild replaces the units of a block that no record has confirmed.
func (m *QueueMender) rebuild(q *queue.Queue, b *queue.Block, confirmed []bool) error {
	s := m.newSearch(q, b, confirmed)
	if err := m.scan(q, b.First, s); err != nil {
		return err
	}
	var departed []int // The messages before the first one that the log has.
	anchoredBefore := s.anchored && !confirmed[0]
	// Once the queue has reached the local log, no later message can have left that log.
	reachedLog := anchoredBefore || m.Log.Min() == 0
	mayHaveDeparted := func(u queue.Unit) bool { return m.hasNoRecord(u) || len(s.damage) == 0 }
	for i, u := range b.Units {
		switch {
		case confirmed[i]:
			reachedLog = true
		case s.found[i].Size > 0:
			b.Units[i] = s.found[i]
			reachedLog = true
		case u == queue.Gap || u == units.Unknown:
		case m.isDamaged(s, u): // The fault is the log's, and a reader of that record reports it.
			reachedLog = true
		case !reachedLog && mayHaveDeparted(u):
			departed = append(departed, i)
		case len(s.damage) == 0 || m.GivesUp(s.damage[0].from, s.cause):
			b.Units[i] = queue.Gap
		default:
			return fmt.Errorf("queue offset %d waits for a repair of the commit log: %w", b.First+int64(i), s.cause)
		}
	}
	damaged := b.Damaged()
	for _, i := range departed {
		if damaged || !m.hasNoRecord(b.Units[i]) {
			b.Units[i] = queue.Unit{Phy: m.Log.Min() - 1, Size: units.ForgottenSize}
		}
	}
	return nil
}

// isDamaged reports whether a unit leads into damage, or to a record of its size whose header names
// another message. Without a seal, no checksum covers that header.
func (m *QueueMender) isDamaged(s *search, u queue.Unit) bool {
	if u.Size < message.FixedSize {
		return false
	}
	if slices.ContainsFunc(s.damage, func(d span) bool { return d.from <= u.Phy && u.Phy+int64(u.Size) <= d.to }) {
		return true
	}
	var v message.View
	_, err := m.Log.Record(u.Phy, nil, &v)
	return err == nil && v.Size() == int(u.Size) && !v.Sealed() && s.from <= u.Phy && u.Phy < s.to
}

// scan fills in the results of a search for the units from an offset on.
func (m *QueueMender) scan(q *queue.Queue, first int64, s *search) error {
	var v message.View
	var records []byte
	var next int64
	for at := s.from; at < s.to; at = next {
		var cause error
		records, next, cause = m.ReadAroundDamage(records, at, s.to)
		if cause != nil && at < m.Log.Min() {
			return fmt.Errorf("a commit log segment was deleted while the queue was rebuilt from it: %w", cause)
		}
		if cause != nil {
			s.damage = append(s.damage, span{at, next})
			s.cause = cmp.Or(s.cause, cause)
		}
		m.readBytes.Add(int64(len(records)))
		for rest := records; v.Parse(rest) == nil; rest = rest[v.Size():] { // A blank ends them too.
			if string(v.Topic()) != q.Topic || v.QueueID() != q.ID || !units.IsQueued(&v) {
				continue
			}
			if m.Displaced != nil && m.Displaced(q.Topic, v.PhyOffset()) {
				continue
			}
			if s.add(&v, first, m.DelayLevels) && s.anchored {
				return nil
			}
		}
	}
	return nil
}

// add notes a record of the queue, and reports whether it is the last that the search needs.
func (s *search) add(v *message.View, first int64, levels []time.Duration) (last bool) {
	if v.QueueOffset() == 0 { // The topic was deleted and created again.
		clear(s.found)
	}
	props := units.PropsOf(v.Properties())
	from := v.QueueOffset() - first
	to := from + units.Count(v, &props)
	for i := max(from, 0); i < min(to, int64(len(s.found))); i++ {
		if s.found[i].Size == 0 { // As in dispatch, the first record that claims an offset has it.
			s.found[i] = units.Of(v.PhyOffset(), v, &props, levels)
		}
	}
	return s.found[len(s.found)-1].Size > 0
}

// scrubOpenBytes is what the scrub charges for opening a queue. Many short queues would otherwise be read as
// fast as the processor and the disk allow.
const scrubOpenBytes = 256 << 10

// Scrub reads all queues once a day, at a rate in bytes per second, until ctx ends. So their damage
// is mended while the log still has the records, and blocks without a checksum get one.
func (m *QueueMender) Scrub(ctx context.Context, queues *queue.Set, rate func() int64) error {
	buf := make([]queue.Unit, 512)
	for pause := scrubLook; clock.Sleep(ctx, m.Clock, pause); {
		if rate() == 0 {
			pause = scrubLook
			continue
		}
		pause = scrubPeriod
		var first string
		m.Bookmark(func(b *Bookmark) { first = b.Topic })
		for _, q := range queues.All() {
			if q.Topic < first {
				continue
			}
			m.Bookmark(func(b *Bookmark) { b.Topic = q.Topic })
			opening := int64(scrubOpenBytes)
			for offset := q.Min(); offset < q.Max() && rate() > 0; opening = 0 {
				began := m.readBytes.Load() - opening
				n, err := q.Read(offset, buf)
				if err != nil { // A reader of these units reports the error.
					n = len(buf)
				}
				offset = max(offset+int64(n), q.Min())
				read := m.readBytes.Load() - began + int64(n)*queue.UnitSize
				pause := time.Duration(float64(read) / float64(max(rate(), 1)) * float64(time.Second))
				if !clock.Sleep(ctx, m.Clock, pause) {
					return nil
				}
			}
		}
		m.Bookmark(func(b *Bookmark) { b.Topic = "" })
	}
	return nil
}
