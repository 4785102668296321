package store

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/queue"
)

// A queue of a compacted topic is read in two parts. Below its horizon, and wherever the log no longer
// has a message, readers get the survivors of a projection.Compactor. Elsewhere they get every
// message from the log. By S4 the projection has seen whatever retention has deleted.

// compacted is Compactor.Compacted for a queue.
func (s *Store) compacted(q *queue.Queue) (horizon, end int64, ok bool) {
	if s.projections.Compactor == nil {
		return 0, 0, false
	}
	return s.projections.Compactor.Compacted(q.Topic, q.ID)
}

func (s *Store) isCompacted(q *queue.Queue) bool {
	_, _, ok := s.compacted(q)
	return ok
}

// collectCompacted is collect for a queue of a compacted topic. A plan holds messages of one part.
func (s *Store) collectCompacted(p *Plan, q *queue.Queue, horizon int64, lim Limits, f Filter, hot bool) error {
	if below := max(horizon, q.Min()); p.Next < below {
		if err := s.collectSurvivors(p, q, below, lim, f, hot); err != nil || p.Count > 0 || p.Next < below {
			return err
		}
	}
	p.stopsAtDeleted = true
	if err := s.collect(p, q, lim, f, hot); err != nil || p.Status != MessageWasRemoving {
		return err
	}
	_, end, _ := s.compacted(q)
	return s.collectSurvivors(p, q, max(end, p.Next), lim, f, hot)
}

// collectSurvivors adds the matching survivors below an offset.
func (s *Store) collectSurvivors(p *Plan, q *queue.Queue, below int64, lim Limits, f Filter, hot bool) error {
	if hot {
		return ErrCold
	}
	next := min(below, p.Max)
	passed := p.Next
	looked := 0
	lost, err := s.eachSurvivor(q, p.Next, next, func(v *message.View) bool {
		offset := offsetIn(q, v)
		if offset >= next {
			return false
		}
		looked++
		matches := f.Tags == nil || f.Tags(units.HashTags(v.Properties().Lookup(message.PropTags)))
		exceedsLimits := p.Count >= lim.Count || p.bytes+v.Size() > lim.Bytes
		noRoom := p.Count > 0 && exceedsLimits // The first message is returned whatever its size.
		full := looked > lim.ScanUnits || noRoom
		if !full && matches && f.Props != nil {
			p.view = *v
			full = !p.spend(f)
			matches = !full && f.Props(v.Properties())
		}
		if full {
			next = offset
			return false
		}
		p.LastPhy = v.PhyOffset()
		if matches {
			p.records = append(p.records, v.Bytes()...)
			p.Count++
			p.bytes = len(p.records)
		}
		passed = offset + 1
		return true
	})
	if err != nil { // The reader gets what precedes an unreadable survivor, and then waits there.
		next = passed
	}
	p.Status = NoMatchedMessage
	p.Next = next
	p.GivenUp = append(p.GivenUp, slices.DeleteFunc(lost, func(offset int64) bool { return offset >= next })...)
	p.view = message.View{}
	if p.Count > 0 {
		p.Status = Found
		err = nil
	}
	return err
}

// survivor describes a message that the Compactor keeps.
type survivor struct {
	unit           queue.Unit
	offset, timeMs int64
}

// survivorFrom returns the first survivor at or after an offset. If there is none, its offset and
// its time are math.MaxInt64.
func (s *Store) survivorFrom(q *queue.Queue, offset int64) (survivor, error) {
	found := survivor{offset: math.MaxInt64, timeMs: math.MaxInt64}
	if !s.isCompacted(q) {
		offset, _ = s.nextStored(q, offset) // What is not restored yet has no copy.
	}
	_, to := s.copiedSpan(q, offset)
	_, err := s.eachSurvivor(q, offset, to, func(v *message.View) bool {
		tags := units.HashTags(v.Properties().Lookup(message.PropTags))
		unit := queue.Unit{Phy: v.PhyOffset(), Size: int32(v.Size()), Tags: tags}
		found = survivor{unit, offsetIn(q, v), v.StoreTimestamp()}
		return false
	})
	return found, err
}

// survivorUnit is Unit for a message that has left the log.
func (s *Store) survivorUnit(q *queue.Queue, offset int64) (queue.Unit, error) {
	found, err := s.survivorFrom(q, offset)
	if err == nil && found.offset != offset {
		if s.isCopied(q, offset) { // Its copy only holds its place.
			return queue.Gap, nil
		}
		return queue.Unit{}, queue.ErrRange
	}
	return found.unit, err
}

// survivorRecord is Record for a message that the log does not have.
func (s *Store) survivorRecord(phy int64, buf []byte, v *message.View) (_ []byte, found bool, err error) {
	if s.Copies != nil && phy < s.Log.Min() {
		if buf, found, err = s.Copies.FindCopy(phy, buf, v); found {
			buf = append(buf[:0], v.Bytes()...)
		}
	}
	if s.projections.Compactor != nil && !found && err == nil {
		buf, found, err = s.projections.Compactor.Survivor(buf[:0], phy)
	}
	if err != nil {
		return buf, false, fmt.Errorf("%w: %w", projection.ErrSurvivorUnreadable, err)
	}
	return buf, found && v.Parse(buf) == nil, nil
}

// survivorTime returns the store time of the first survivor at or after an offset, or -1.
func (s *Store) survivorTime(q *queue.Queue, offset int64) int64 {
	if found, err := s.survivorFrom(q, offset); err == nil && found.offset < q.Max() {
		return found.timeMs
	}
	return -1
}

// survivorByTime is OffsetByTime among the survivors below an offset, from which on all messages are
// too late.
func (s *Store) survivorByTime(q *queue.Queue, ms int64, b Boundary, below int64) (_ int64, err error) {
	first := below
	// The search ends behind the last survivor that is early enough.
	behind := sort.Search(int(below), func(offset int) bool {
		found, failure := s.survivorFrom(q, int64(offset))
		err = errors.Join(err, failure)
		onUpperBoundary := found.timeMs == ms && b == Upper
		earlyEnough := found.timeMs < ms || onUpperBoundary
		if found.offset < below && earlyEnough {
			return false
		}
		first = min(found.offset, below)
		return true
	})
	if b == Upper {
		return max(int64(behind)-1, 0), err
	}
	return first, err
}
