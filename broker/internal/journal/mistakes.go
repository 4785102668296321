package journal

import (
	"maps"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
)

// An offset at which the log has no intact record is either damaged or invented, and only another replica
// can tell which. Asking costs a connection, and seconds if that replica hangs. So each owner has one such
// question at a time, and none for mistakePause after one that has found nothing.

const mistakePause = time.Second

// mistakes remembers which owners may not have other replicas asked now. The zero value is empty.
type mistakes struct {
	mu sync.Mutex
	// pausedUntil is the zero time while an owner's question is open.
	pausedUntil map[limits.Owner]time.Time
}

// begin reports whether an owner may ask now. If so, end must follow.
func (m *mistakes) begin(o limits.Owner, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	isOver := func(_ limits.Owner, until time.Time) bool { return !until.IsZero() && !now.Before(until) }
	if until, known := m.pausedUntil[o]; known && !isOver(o, until) {
		return false
	}
	if m.pausedUntil == nil {
		m.pausedUntil = map[limits.Owner]time.Time{}
	}
	maps.DeleteFunc(m.pausedUntil, isOver)
	m.pausedUntil[o] = time.Time{}
	return true
}

func (m *mistakes) end(o limits.Owner, now time.Time, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if found {
		delete(m.pausedUntil, o)
	} else {
		m.pausedUntil[o] = now.Add(mistakePause)
	}
}

// ReadNamed is ReadMessage for an offset that a client has named, and so may have made up. While the client's
// owner is paused, a record that only another replica could supply is not found.
func (j *Journal) ReadNamed(asker limits.Owner, offset int64, mayBlock bool, v *message.View) (bool, error) {
	return j.readMessage(&asker, offset, mayBlock, v)
}

// askReplicas takes a record from another replica, and reports whether it is a message. asker is nil if the
// offset is the broker's own.
func (j *Journal) askReplicas(asker *limits.Owner, offset int64, v *message.View, cause error) (found bool, _ error) {
	if asker != nil {
		if !j.mistakes.begin(*asker, j.clock.Now()) {
			return false, nil
		}
		defer func() { j.mistakes.end(*asker, j.clock.Now(), found) }()
	}
	if _, err := j.store.Integrity.Supply(offset, v, cause); err != nil {
		return false, nil
	}
	return j.isQueued(v, true)
}
