package compact

import (
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// Compacted implements projection.Compactor.
func (s *State) Compacted(name string, queueID int32) (horizon, end int64, ok bool) {
	if !s.inUse.Load() {
		return 0, 0, false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.topics[name]
	if t == nil {
		return 0, 0, false
	}
	q := t.queues[queueID]
	return q.Horizon, q.End, true
}

// lookup returns a copy of a topic without its queues.
func (s *State) lookup(name string) (t topic, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if p := s.topics[name]; p != nil {
		t = *p
		ok = true
		t.queues = nil
	}
	return t, ok
}

// Survivors implements projection.Compactor.
func (s *State) Survivors(name string, queueID int32, from int64, f func(*message.View) bool) error {
	t, ok := s.lookup(name)
	if !ok {
		return nil
	}
	if !t.complete {
		return code.New(code.SystemBusy, "the compacted topic %s is still being taken over", name)
	}
	return s.file.view(func(tx tables) error {
		var v message.View
		prefix := queueKey(t.id, queueID)
		return tx.offsets.scan(withOffset(prefix, from), prefix, func(slot, phy []byte) (bool, error) {
			if err := tx.recordOf(slot, phy, &v); err != nil {
				return false, fmt.Errorf("read offset %d of compacted queue %s-%d: %w",
					offsetOf(slot), name, queueID, err)
			}
			return f(&v), nil
		})
	})
}

// Survivor implements projection.Compactor.
func (s *State) Survivor(dst []byte, at int64) (_ []byte, found bool, err error) {
	if !s.inUse.Load() {
		return dst, false, nil
	}
	err = s.file.view(func(tx tables) (err error) {
		var v message.View
		found, err = tx.record(number(at), &v)
		if found && err == nil {
			dst = append(dst, v.Bytes()...)
		}
		return err
	})
	return dst, found && err == nil, err
}

// EachEnd implements projection.Compactor.
func (s *State) EachEnd(f func(topic string, queueID int32, end int64)) {
	for _, name := range s.Topics() {
		for id, q := range s.Queues(name) {
			if q.End > 0 {
				f(name, id, q.End)
			}
		}
	}
}

// Topics returns the sorted names of the compacted topics.
func (s *State) Topics() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Sorted(maps.Keys(s.topics))
}

// Queues describes the queues of a topic that have had a message.
func (s *State) Queues(name string) map[int32]QueueStats {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if t := s.topics[name]; t != nil {
		return maps.Clone(t.queues)
	}
	return nil
}

// FileBytes returns the size of the file that holds all survivors.
func (s *State) FileBytes() int64 { return s.file.Size() }

func (s *State) hasMarkers() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.topics {
		for _, q := range t.queues {
			if q.Markers > 0 {
				return true
			}
		}
	}
	return false
}

// markersBefore returns the offset that follows the leading deletion markers of a queue which lie
// below a queue offset and below a log offset, or 0 if there are none.
func (s *State) markersBefore(topicID int64, queueID int32, below, logBelow int64) (end int64, err error) {
	err = s.file.view(func(tx tables) error {
		prefix := queueKey(topicID, queueID)
		return tx.markers.scan(prefix, prefix, func(slot, _ []byte) (bool, error) {
			phy, err := tx.offsets.get(slot)
			if err != nil || phy == nil || offsetOf(slot) >= below || tablefile.Number(phy) >= logBelow {
				return false, err
			}
			end = offsetOf(slot) + 1
			return true, nil
		})
	})
	return end, err
}
