package store

import (
	"cmp"
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/pins"
	"github.com/castor-mq/castor/internal/projection"
	"github.com/castor-mq/castor/store/commitlog"
)

// AppendCopies is Append for copies of messages that pin the log. It is not refused on a disk that
// is almost full, because only these copies let retention make room.
func (s *Store) AppendCopies(entries []commitlog.Entry) error {
	for i := range entries {
		entries[i].LiftsPin = true
	}
	return s.append(entries, nil)
}

// listPins returns the pins of the projections that have one, lowest first.
func (s *Store) listPins() (list []pins.Pin) {
	for _, p := range s.cfg.Projections {
		if pinner, ok := p.(projection.Pinner); ok {
			if offset := pinner.Pinned(); offset < math.MaxInt64 {
				list = append(list, pins.Pin{Service: p.Name(), Offset: offset})
			}
		}
	}
	slices.SortFunc(list, func(a, b pins.Pin) int { return cmp.Compare(a.Offset, b.Offset) })
	return list
}

// pinnedSegment returns the start of the oldest segment that a projection still refers to.
func (s *Store) pinnedSegment() int64 {
	if list := s.listPins(); len(list) > 0 {
		return s.segmentBase(list[0].Offset)
	}
	return s.segmentBase(math.MaxInt64)
}

func (s *Store) raiseFloor() error {
	s.saving.Lock()
	defer s.saving.Unlock()
	return s.raiseFloorLocked()
}

// raiseFloorLocked syncs the records that have lifted pins, and then moves the floor up to the
// lowest pin (S6). The pins of a fork are not those of the log. The caller holds s.saving.
func (s *Store) raiseFloorLocked() error {
	if s.Forked() {
		return nil
	}
	floor := s.Dispatched() // It is read first, because a later record can add a pin.
	floor = min(floor, s.pinnedSegment())
	if err := s.syncLogTo(s.Confirmed()); err != nil {
		return err
	}
	s.Pins.Floor.Store(floor)
	return nil
}

// releasePinned returns the offset, at most to, below which the pins allow segments to be deleted.
// A follower that is short of room takes the master's word for pins that it has not seen lifted.
func (s *Store) releasePinned(to int64, force bool) (_ int64, err error) {
	if min(to, s.pinnedSegment()) > max(s.Pins.Floor.Load(), s.Log.Min()) {
		err = s.raiseFloor()
	}
	floor := s.Pins.Floor.Load()
	if force && !s.isMaster() && !s.Forked() {
		floor = max(floor, s.Pins.MasterFloor.Load())
	}
	return min(to, s.segmentBase(floor)), err
}

// postRoom reports the outcome of a pass of retention. d is the decision for the disk as it is now.
func (s *Store) postRoom(d decision, deleted bool) {
	r, list, start := &s.live.Load().retention, s.listPins(), s.Log.Min()
	room := pins.Room{Start: start, Capacity: pins.Unlimited, Limit: pins.Unlimited, Stop: pins.Unlimited}
	if next := start + s.cfg.SegmentSize; len(list) > 0 && list[0].Offset < next && s.due(d, r) > start {
		room.Below = next
		s.Log.CloseDeleted() // The copies need the space now.
	}
	if total, free, err := s.LogCapacity(); err == nil {
		disk := pins.Disk{
			Total: total, Free: free + s.Log.Unfreed(), LogBytes: int64(len(s.Log.Segments())) * s.cfg.SegmentSize,
			ForcedRatio: r.CleanForced, FullRatio: r.WarningLevel,
		}
		room.Capacity = disk.Capacity()
		end := s.Log.End()
		limit, stop := disk.Limits(end, s.cfg.SegmentSize)
		if freeing := d.force && (deleted || room.Below > 0); freeing || r.Force && !d.force && limit > end {
			room.Limit, room.Stop = limit, stop
		}
	}
	if s.Pins.Post(room, list) {
		s.log.Info("retention waits until the master has copied the records that a service still needs",
			zap.String("service", list[0].Service), zap.Int64("offset", list[0].Offset))
	}
	if deleted && d.force {
		s.Pins.Retention.Send()
	}
}
