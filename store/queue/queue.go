// Package queue keeps the ConsumeQueues: per topic and queue id the list of where its messages lie in the CommitLog.
//
// # What it owns
//
// The files consumequeue/<topic>/<queueId>/<20 digits>, in Java's format: units of 20 bytes (log offset i64, size i32, tags code
// i64), the unit of queue offset n at byte 20*n. New units are kept in memory and written in batches by Flush; recent ones stay
// in memory for readers. Few files are kept open, and an idle queue has no buffer. A summary tells the
// next start what the files should hold (summary.go). Units that come from a file are verified, and
// rebuilt from the log if they are wrong (sums.go, verify.go).
//
// # Invariants
//
//	Q1 the unit of queue offset n is the n-th: what is missing below it is an explicit filler, never a shifted queue.
//	Q2 units are in log order.
//	Q3 min <= max; a queue whose messages have all expired keeps min == max, so offsets never start over.
//	Q4 a Queue stands for its topic and id as long as the set is open: deleting the topic empties it, and it is the same one when
//	   the topic is made again, so that whoever holds it never counts offsets of its own.
//
// # Concurrency
//
// One goroutine (dispatch) calls Put, Cut and Remove, which touch no file; Flush and CorrectMin do what they left to do to the
// files, one at a time (Set.io); any number read. Lock order: Set.io, Queue.mending, Set.writing, Topic.mu,
// Queue.mu, Set.dirtyMu.
//
// Formats: docs/internals/format/consumequeue.md. Java: ConsumeQueue. Start reading at Queue.Put.
package queue

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// UnitSize is the size of one unit in bytes.
const UnitSize = 20

// fillerSize marks a unit without a message (Java's pre-fill of a first file).
const fillerSize = 0x7FFFFFFF

// Unit says where one message lies.
type Unit struct {
	Phy  int64 // log offset
	Size int32 // bytes
	Tags int64 // hash of the tags, or the delivery time in SCHEDULE_TOPIC_XXXX
}

// Filler tells whether the unit stands for no message.
func (u Unit) Filler() bool { return u.Size == fillerSize && u.Phy == 0 }

// below reports whether the unit stands for a message below a log offset.
func (u Unit) below(phy int64) bool { return u.Size > 0 && !u.Filler() && u.Phy < phy }

// Errors of reads and of Put.
var (
	// ErrRange is returned for an offset outside [Min, Max).
	ErrRange = errors.New("consume queue: offset out of range")
	// ErrTaken is returned by Put when another message has the offset.
	ErrTaken = errors.New("consume queue: another message already has this offset")
	// ErrOffset is returned by Put for an offset that no queue can have reached.
	ErrOffset = errors.New("consume queue: a damaged entry is not added, as it has an impossible offset")
)

const (
	// maxGap is the largest hole between two messages of a queue that is filled. A larger one is a damaged number.
	maxGap = 1 << 20
	// maxOffset keeps positions in bytes within an int64.
	maxOffset = 1 << 58
)

// Queue is the ConsumeQueue of one topic and queue id.
type Queue struct {
	Topic string
	ID    int32

	// Watched is set while somebody waits for a message in the queue.
	Watched atomic.Bool

	// Next is the offset that the next append takes. It is guarded by the CommitLog's append lock.
	Next int64

	set    *Set
	topic  *Topic // Whoever holds a queue keeps its topic in memory. See forget.go.
	source Source // nil unless the queue is a view

	min atomic.Int64 // changed under mu
	max atomic.Int64 // changed under mu

	mu       sync.Mutex
	chunks   []*chunk    // units [memBase, max)
	small    *smallChunk // replaces chunks while the units fit
	last     Unit        // the unit at max-1; of size 0 if unknown
	lastMs   int64       // The store time of the message at max-1, or 0 if it is unknown.
	firstPhy int64       // lower bound of the log offset of the message at min
	memBase  int64
	written  int64 // units below it are in the files
	synced   int64 // units below it are durable
	stale    int64 // files may hold units up to here that are no longer the queue's
	wipeAt   int64 // end of the log record that ended the former life, 0 if none did
	life     int   // how often the queue was emptied
	reader   *reader
	sums     blockSums
	wipe     bool // the files are those of a former life
	odd      bool // a file is not as this set would have made it
	dirty    bool // in the set's list of queues to flush
	// isUsed means that this process has opened one of its files, so that it may be in the page cache.
	isUsed bool
	// lastWritten is the unit at written-1 while later ones are pending. It has size 0 if it is unknown.
	lastWritten Unit
	// These count the messages that Put has added in this life.
	added, addedBytes int64

	mending sync.Mutex // It lets one reader at a time search the log.
	listed  bool       // Set.io: the summary may list the queue.
	newFile bool       // Set.io: its folder needs a sync. A flag is smaller than a path in Set.changed.
	evicted bool       // Set.io: see evictTail.
	gone    bool       // Topic.mu: its topic was deleted
}

// Min is the offset of the first message, Max when there is none.
func (q *Queue) Min() int64 {
	if q.source != nil {
		low, _ := q.source.Bounds(q.Topic)
		return low
	}
	return q.min.Load()
}

// Max is the offset that the next message to be dispatched gets; everything below may be read.
func (q *Queue) Max() int64 {
	if q.source != nil {
		_, end := q.source.Bounds(q.Topic)
		return end
	}
	return q.max.Load()
}

// Put adds the unit of a message. A unit that is there already is passed over; another one at its offset is ErrTaken. A queue
// without messages starts at any offset, also at one below its own: a power loss may have left a later file and not the first.
func (q *Queue) Put(offset int64, u Unit) error { return q.PutStored(offset, u, 0) }

// PutStored is Put for a caller that knows the store time of the message, which LastTime then returns.
func (q *Queue) PutStored(offset int64, u Unit, storedMs int64) error {
	top := q.max.Load()
	if offset != top {
		if offset < 0 || offset > maxOffset || offset > top+maxGap && q.min.Load() != top {
			return fmt.Errorf("%w: %d, while the queue ends at %d", ErrOffset, offset, top)
		}
		if offset < top && q.min.Load() < top {
			return q.compare(offset, u)
		}
	}
	q.mu.Lock()
	switch {
	case offset > top:
		q.gapLocked(offset, top)
	case offset < top:
		q.emptyLocked(offset, 0)
	}
	q.added++
	if u != q.last { // The messages of an inner batch share their record.
		q.addedBytes += int64(u.Size)
	}
	q.appendLocked(u)
	q.lastMs = storedMs
	q.markLocked()
	q.mu.Unlock()
	return nil
}

// compare tells whether the unit at an offset is u. Below Min it is not.
func (q *Queue) compare(offset int64, u Unit) error {
	old, err := q.At(offset)
	if errors.Is(err, ErrRange) || err == nil && old != u {
		return fmt.Errorf("%w: queue offset %d belongs to the record at commit log offset %d",
			ErrTaken, offset, old.Phy)
	}
	return err
}

// gapLocked makes room up to offset: a queue without messages starts there, any other gets fillers.
func (q *Queue) gapLocked(offset, top int64) {
	if q.min.Load() == top {
		q.emptyLocked(offset, 0)
		return
	}
	for ; top < offset; top++ {
		q.appendLocked(Unit{Size: fillerSize})
	}
}

// emptyLocked makes the queue one without messages that goes on at offset. logEnd is the end of the record that says so, 0 if none
// does.
func (q *Queue) emptyLocked(offset, logEnd int64) {
	q.releaseLocked(offset)
	q.written, q.synced, q.stale, q.last = offset, offset, 0, Unit{}
	q.lastMs = 0
	q.sums = blockSums{}
	q.added = 0
	q.addedBytes = 0
	q.min.Store(offset)
	q.max.Store(offset)
	q.wipe, q.wipeAt, q.odd = true, max(q.wipeAt, logEnd), false
	q.life++
	q.letGoLocked(q.reader)
	q.markLocked()
}

// markLocked has the next Flush look at the queue.
func (q *Queue) markLocked() {
	if !q.dirty {
		q.dirty = true
		q.set.addDirty(q)
	}
}

// Cut drops the units at and above offset.
func (q *Queue) Cut(offset int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	top := q.max.Load()
	if offset >= top {
		return
	}
	if offset < q.min.Load() || offset <= 0 {
		q.emptyLocked(max(offset, 0), 0)
		return
	}
	if offset <= q.memBase {
		q.releaseLocked(offset)
	} else if q.small == nil {
		keep := (int(offset-q.memBase) + chunkUnits - 1) / chunkUnits
		for _, c := range q.chunks[keep:] {
			q.set.chunks.Put(c)
		}
		q.chunks = q.chunks[:keep]
	}
	q.forgetSumsLocked(offset, q.written)
	q.stale, q.last = max(q.stale, q.written), Unit{}
	q.lastMs = 0
	q.written, q.synced = min(q.written, offset), min(q.synced, offset)
	q.max.Store(offset)
	q.markLocked()
}

func putUnit(b []byte, u Unit) {
	_ = b[UnitSize-1]
	binary.BigEndian.PutUint64(b, uint64(u.Phy))
	binary.BigEndian.PutUint32(b[8:], uint32(u.Size))
	binary.BigEndian.PutUint64(b[12:], uint64(u.Tags))
}

func readUnit(b []byte) Unit {
	_ = b[UnitSize-1]
	return Unit{
		Phy:  int64(binary.BigEndian.Uint64(b)),
		Size: int32(binary.BigEndian.Uint32(b[8:])),
		Tags: int64(binary.BigEndian.Uint64(b[12:])),
	}
}

// Read fills dst with the units from offset on and returns how many there were: at least one unless offset is outside
// [Min, Max).
func (q *Queue) Read(offset int64, dst []Unit) (int, error) {
	if q.source != nil {
		return q.readView(offset, dst, false)
	}
	return q.read(offset, dst, nil)
}

// ReadCached is Read for a caller that may not wait for the disk: vfs.ErrWouldBlock if the units are on disk only.
func (q *Queue) ReadCached(offset int64, dst []Unit) (int, error) {
	if q.source != nil {
		return q.readView(offset, dst, true)
	}
	return q.read(offset, dst, &q.set.readerMisses)
}

// read may wait for the disk if misses is nil.
func (q *Queue) read(offset int64, dst []Unit, misses *missCount) (int, error) {
	q.mu.Lock()
	top := q.max.Load()
	if offset < q.min.Load() || offset >= top || len(dst) == 0 {
		q.mu.Unlock()
		return 0, q.rangeError(offset)
	}
	if offset < q.memBase {
		end, life := q.memBase, q.life
		cached := misses != nil
		isLikelyCold := cached && q.reader == nil && misses.skips(q.isUsed)
		q.mu.Unlock()
		if isLikelyCold {
			return 0, vfs.ErrWouldBlock
		}
		n, err := q.readFile(offset, dst[:min(int64(len(dst)), end-offset)], cached)
		if cached && errors.Is(err, vfs.ErrWouldBlock) {
			misses.left.Store(skipsAfterMiss)
		}
		isOutside := offset < q.Min() || offset >= q.Max()
		if hasExpired := err != nil && isOutside; hasExpired || q.Life() != life {
			return 0, q.rangeError(offset)
		}
		return n, err
	}
	n := int(min(int64(len(dst)), top-offset))
	for i := range n {
		dst[i] = readUnit(q.memoryLocked(offset + int64(i)))
	}
	q.mu.Unlock()
	return n, nil
}

func (q *Queue) rangeError(offset int64) error {
	return fmt.Errorf("%w: %d of %s, which has [%d, %d)", ErrRange, offset, q.key(), q.Min(), q.Max())
}

// end returns Max and the unit before it, which has size 0 if it is not known without I/O.
func (q *Queue) end() (top int64, last Unit) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.Max(), q.last
}

// At reads one unit.
func (q *Queue) At(offset int64) (Unit, error) {
	if offset == q.Max()-1 {
		if top, last := q.end(); offset == top-1 && offset >= q.Min() && last.Size > 0 {
			return last, nil
		}
	}
	var one [1]Unit
	_, err := q.Read(offset, one[:])
	return one[0], err
}

// Search returns the first offset in [Min, Max] of a message for which at is true, Max if there is none; at must be false before
// some offset and true from it on. A filler counts as the message behind it.
func (q *Queue) Search(at func(Unit) (bool, error)) (int64, error) {
	lo, hi := q.Min(), q.Max()
	for lo < hi {
		mid := lo + (hi-lo)/2
		next, err := q.skipFillers(mid, hi)
		if err == nil && next == hi { // only fillers in [mid, hi)
			hi = mid
			continue
		}
		var u Unit
		if err == nil {
			u, err = q.At(next)
		}
		if errors.Is(err, ErrRange) && mid < q.Min() { // expired meanwhile
			lo = min(q.Min(), hi)
			continue
		}
		if err != nil {
			return 0, err
		}
		yes, err := at(u)
		if err != nil {
			return 0, err
		}
		if yes {
			hi = mid
		} else {
			lo = next + 1
		}
	}
	return q.skipFillers(lo, q.Max())
}

// key names a queue in messages.
func (q *Queue) key() string { return fmt.Sprintf("%s-%d", q.Topic, q.ID) }

// wrap adds the queue's name to an error, which may be nil.
func (q *Queue) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("cannot read or write consume queue %s: %w", q.key(), err)
}
