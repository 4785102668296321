package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/removal"
)

const (
	// repairWait is how long an unreadable record waits for another replica or for its disk.
	repairWait = 10 * time.Minute
	// overdueRepairWait applies once the record keeps a replica from freeing a disk that is nearly
	// full. It leaves time for two attempts at a repair.
	overdueRepairWait = 10 * time.Second
)

// ErrLost is wrapped when a record will never be readable. Its service gives the message up.
var ErrLost = errors.New("a stored message can no longer be used, so the message is lost")

var (
	// ErrExpired is the ErrLost of a record that retention has deleted.
	ErrExpired = fmt.Errorf("%w: it is no longer in the log", ErrLost)
	// ErrDamaged is the ErrLost of a record that is damaged and was not repaired in time.
	ErrDamaged = fmt.Errorf("%w: its record is damaged", ErrLost)

	errAltered = errors.New(
		"the properties of a timer or half message in the CommitLog differ from those that were stored")
)

// damage tracks the records that services could not read.
type damage struct {
	log        *zap.Logger
	removals   *removal.Ledger
	replicated func() bool
	lost       atomic.Int64
	onGiveUp   func(phy int64)

	mu      sync.Mutex
	records map[int64]*unreadable // by log offset
	// The record that was given up last, and when. Damage tends to cover adjacent records, and a queue
	// reaches them one after the other. They share one wait, or the queue would stand still for hours.
	lastSegment int64
	lastLost    time.Time
}

type unreadable struct {
	first, last time.Time // of the failed reads
	lost        bool
}

// ReportDamage names the log for the failures of jobs. replicated reports whether the broker
// has replicas, from which a record could be repaired. Call it before the first term starts.
func (j *Journal) ReportDamage(log *zap.Logger, replicated func() bool) {
	j.damage.log = log
	j.damage.replicated = replicated
	j.damage.records = map[int64]*unreadable{}
}

// OnGiveUp names a function that is told of each record that is given up. It must not block or read
// the log. Call OnGiveUp before the first term starts.
func (j *Journal) OnGiveUp(f func(phy int64)) { j.damage.onGiveUp = f }

// LostRecords counts the damaged records that were given up.
func (j *Journal) LostRecords() int64 { return j.damage.lost.Load() }

// ReadOriginal reads a confirmed record that a service is about to copy, and verifies it, because
// the copy gets a fresh checksum. It takes a damaged record from another replica. The view aliases
// the returned buffer. It may block.
//
// After an error that wraps ErrLost the caller settles the message without a copy and goes on.
// After any other error it tries again later, without holding up other messages if it can.
func (j *Journal) ReadOriginal(phy int64, buf []byte, v *message.View) ([]byte, error) {
	buf, err := j.store.Record(phy, buf, v)
	switch {
	case err == nil || errors.Is(err, store.ErrColdUnavailable) || phy >= j.store.Confirmed():
		return buf, err
	case errors.Is(err, projection.ErrSurvivorUnreadable):
		return buf, err
	case j.store.Deleted(phy):
		return buf, ErrExpired
	}
	if record, failure := j.store.Integrity.Supply(phy, v, err); failure == nil {
		return record, nil
	}
	return buf, j.unreadable(phy, err)
}

// TryOriginal is ReadOriginal for a caller that may not be allowed to block. Unless mayBlock is set,
// it returns brokerapi.ErrColdRead for a record that needs the disk or another replica.
func (j *Journal) TryOriginal(phy int64, mayBlock bool, buf []byte, v *message.View) ([]byte, error) {
	if mayBlock {
		return j.ReadOriginal(phy, buf, v)
	}
	if phy < j.store.Log.Min() || !j.store.Log.Hot(phy) {
		return buf, brokerapi.ErrColdRead
	}
	buf, err := j.store.Record(phy, buf, v)
	if err != nil {
		return buf, brokerapi.ErrColdRead
	}
	return buf, nil
}

// Altered returns the error of ReadOriginal for a record that contradicts what its service derived
// from it. No checksum covers the properties, so only the service can notice that.
func (j *Journal) Altered(phy int64) error { return j.unreadable(phy, errAltered) }

// GivesUp is for a service that has read a record itself and found it damaged. It starts the repair,
// and reports whether the wait for that is over.
func (j *Journal) GivesUp(phy int64, cause error) bool {
	return errors.Is(j.unreadable(phy, cause), ErrLost)
}

// GivesUpAlone is GivesUp for a projection. With replicas its wait is never over: each of them
// applies the log by itself, so one that gave up would lack for good what the others have.
func (j *Journal) GivesUpAlone(phy int64, cause error) bool {
	if j.damage.replicated() {
		j.store.Unreadable(phy, cause)
		return false
	}
	return j.GivesUp(phy, cause)
}

// unreadable starts the repair of a record, and decides whether the caller must wait for it.
func (j *Journal) unreadable(phy int64, cause error) error {
	j.store.Unreadable(phy, cause)
	var wait time.Duration
	if j.damage.replicated() || isIOError(cause) {
		if wait = repairWait; j.store.Pins.Overdue(phy, j.store.Log.End()) {
			wait = overdueRepairWait
		}
	}
	if !j.damage.giveUp(phy, j.store.Integrity.Log.SegmentBase(phy), j.clock.Now(), wait, cause) {
		return fmt.Errorf("the record at CommitLog offset %d waits for a repair: %w", phy, cause)
	}
	return fmt.Errorf("%w (no repair came in time): %w", ErrDamaged, cause)
}

// isIOError reports whether the disk has failed a read, which may succeed later.
func isIOError(err error) bool {
	var pathErr *fs.PathError
	var errno syscall.Errno
	return errors.As(err, &pathErr) || errors.As(err, &errno)
}

// giveUp notes a failed read, and reports whether the record has been unreadable for this long.
func (d *damage) giveUp(phy, segment int64, now time.Time, wait time.Duration, cause error) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.records[phy]
	if r == nil || now.Sub(r.last) > repairWait {
		r = &unreadable{first: now}
		if n := len(d.records); n&(n-1) == 0 { // Records that nobody reads any more are swept rarely.
			maps.DeleteFunc(d.records, func(_ int64, r *unreadable) bool { return now.Sub(r.last) > repairWait })
		}
		d.records[phy] = r
	}
	r.last = now
	follows := segment == d.lastSegment && now.Sub(d.lastLost) < overdueRepairWait
	waitIsOver := now.Sub(r.first) >= wait || follows
	if !r.lost && waitIsOver {
		r.lost = true
		d.lastSegment = segment
		d.lastLost = now
		d.removals.Record("damaged message", removal.Damage,
			"a message is given up, because its record is damaged and was not repaired; check the disk",
			event.MessageGivenUp.Field(),
			zap.Int64("phyOffset", phy), zap.Int64("suchMessages", d.lost.Add(1)), zap.Error(cause))
		if d.onGiveUp != nil {
			d.onGiveUp(phy)
		}
	}
	return r.lost
}
