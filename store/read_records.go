package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/queue"
)

// Readers get their records from this file. It copies a record before it verifies it, so the bytes
// that were checked are the bytes that are delivered.
//
// A read ends before a record that fails the check, so its intact predecessors never wait. The next
// read begins with that record and takes it from another replica. If none has it, the read fails
// until the record is given up, and then passes over it.

var (
	// errReadEnds means that a message is left to the next read.
	errReadEnds = errors.New("the read ends before this message, which is left to the next read")
	// errGivenUp means that a message has no intact copy, and that its loss is reported.
	errGivenUp = errors.New("the message is damaged, has no intact copy and is skipped")
)

// pick is a message that a read has chosen.
type pick struct {
	offset int64
	queue.Unit
}

func (k pick) place() commitlog.Range { return commitlog.Range{Offset: k.Phy, Size: int(k.Size)} }

// check points v at the record at the start of b, and verifies that it is intact and is this message.
func (k pick) check(q *queue.Queue, b []byte, v *message.View) error {
	if err := v.Parse(b); err != nil {
		return err
	}
	if err := v.Verify(k.Phy); err != nil {
		return err
	}
	if v.Size() != int(k.Size) || !units.Holds(v, q, k.offset) {
		return units.ErrForeign
	}
	return nil
}

// load reads the picks of a plan. It leaves out those that are given up, and may end the plan early.
func (p *Plan) load(s *Store, q *queue.Queue, hot bool) error {
	picks := p.picks
	p.records = slices.Grow(p.records, p.bytes) // It grows once, however many ranges there are.
	p.ranges = p.ranges[:0]
	for _, k := range picks {
		p.ranges = append(p.ranges, k.place())
	}
	s.Log.Announce(p.ranges, !hot)
	intact := func(i int, record []byte) bool { return picks[i].check(q, record, &p.view) == nil }
	for len(picks) > 0 {
		var n int
		p.records, n = s.Log.AppendRanges(p.records, p.ranges[len(p.picks)-len(picks):], intact)
		if n > 0 {
			picks = picks[n:]
			continue
		}
		switch err := p.loadOne(s, q, picks[0], hot); {
		case err == nil:
		case errors.Is(err, errGivenUp):
			p.Count--
		case errors.Is(err, errReadEnds):
			p.Next = picks[0].offset
			p.Count -= len(picks)
			p.bytes = len(p.records)
			p.LastPhy = picks[0].Phy
			return nil
		default:
			return err
		}
		picks = picks[1:]
	}
	p.bytes = len(p.records)
	return nil
}

// loadOne adds the record of a pick from either tier or from a peer, and points p.view at it.
func (p *Plan) loadOne(s *Store, q *queue.Queue, k pick, hot bool) (err error) {
	at := len(p.records)
	segment := s.cold.Archived(k.Phy)
	var records []byte
	switch {
	case segment == nil && !s.cold.Lacks(k.Phy):
		records, err = s.Log.AppendRange(p.records, k.Phy, int(k.Size))
	case hot:
		return errReadEnds
	case segment == nil:
		records, err = s.cold.PeerRecord(context.Background(), p.records, k.Phy, &p.view)
		if err != nil && at == 0 {
			return err
		}
	default:
		records, err = s.cold.Reader.AppendRange(p.records, segment, k.Phy, int(k.Size))
		if err != nil && at == 0 { // Package cold verifies its objects, and reports their faults.
			return err
		}
	}
	if err == nil {
		err = k.check(q, records[at:], &p.view)
	}
	if err == nil {
		p.records = records
		return nil
	}
	leftLog := segment == nil && k.Phy < s.Log.Min()
	switch {
	case at > 0 || leftLog: // The next read sees where the segment has gone.
		return errReadEnds
	case hot:
		return ErrCold
	}
	return p.loadDamaged(s, q, k, err)
}

// loadDamaged is loadOne for a record that has failed its check, in a plan that has none yet.
func (p *Plan) loadDamaged(s *Store, q *queue.Queue, k pick, cause error) error {
	if errors.Is(cause, units.ErrForeign) && p.view.Sealed() { // The seal proves that the log is not at fault.
		return fmt.Errorf("queue %s-%d, offset %d: %w", q.Topic, q.ID, k.offset, cause)
	}
	record, err := s.repairs.Supply(k.Phy, &p.view, cause)
	if err == nil {
		err = k.check(q, record, &p.view)
	}
	switch {
	case err == nil:
		p.records = append(p.records, record...)
		return nil
	case s.repairs.GivesUp(k.Phy, cause):
		p.GivenUp = append(p.GivenUp, k.offset)
		return errGivenUp
	}
	return fmt.Errorf("the damaged record at commit log offset %d waits for a repair: %w", k.Phy, cause)
}

// Record reads the message at a log offset below the confirm offset, also from cold storage and
// from the survivors of a compacted topic, and verifies it. The view aliases the returned buffer.
// After an error that wraps message.ErrCRC, it shows the damaged record.
func (s *Store) Record(phy int64, buf []byte, v *message.View) ([]byte, error) {
	buf, err := uncheckedRecord(s, phy, buf, v)
	if err == nil {
		err = v.Verify(phy)
	}
	return buf, err
}

func uncheckedRecord(s *Store, phy int64, buf []byte, v *message.View) ([]byte, error) {
	if phy >= s.Confirmed() {
		return buf, fmt.Errorf("%w: %d", commitlog.ErrRange, phy)
	}
	buf, err := s.Log.Record(phy, buf, v)
	if err == nil {
		return buf, nil
	}
	record, found, unknown := s.survivorRecord(phy, buf, v)
	if found {
		return record, nil
	}
	if unknown != nil && phy < s.Log.Min() {
		err = unknown
	}
	if segment := s.cold.Archived(phy); segment != nil {
		return s.cold.Record(segment, phy, buf, v)
	}
	if s.cold.Lacks(phy) {
		return s.cold.PeerRecord(context.Background(), buf[:0], phy, v)
	}
	return buf, err
}
