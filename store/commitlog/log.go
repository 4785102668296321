// Package commitlog stores every message of one broker in a single append-only log of fixed-size segments.
//
// # What it owns
//
// The segment files, the append position, the flush position. A segment is a file named by its base offset (20 digits),
// allocated to its full size before it is used, and mapped while its records are read from memory. Appends gather in
// memory and are written with one pwrite for many (Write): a store into a mapping costs a page fault for every page, several times
// what the copy by the kernel does (docs/internals/design-choices.md).
//
// # Invariants
//
//	I1 flushed <= written <= appended; readers see only bytes below written.
//	I2 a record never crosses the end of a segment; the rest of a segment is one blank record.
//	I3 after a failed sync the log is poisoned: no append succeeds until it is opened again. Recover then
//	   writes the unsynced records anew (rewrite.go).
//	I4 a record says its own offset.
//
// # Goroutines
//
// RunPrepare makes segments ahead of need and unmaps old ones; RunFlush syncs; RunReadAhead loads old ranges.
// All end with their context. Appends and reads run on their callers.
//
// # Replicas
//
// A replica holds the same bytes at the same offsets as its master: AppendRecords reads a piece of the master's log, AppendRaw adds it
// to the replica's, Truncate takes back what the master does not have, Reset starts over elsewhere. Both ends of a piece are record
// boundaries; a blank record counts as one that fills its segment, so a piece never ends inside it. The Mode of a log says whether it
// takes its own records or a master's, never both.
//
// # Locks
//
// mu, the append lock, is held for a copy. writing, flushing and making are each held over I/O of their kind by whoever does it;
// an append takes making only if the preparer has not kept up.
// Order: removing, flushing, writing, mu, making, list. Truncate and Reset hold the
// first two and making; cutting keeps appends out meanwhile.
//
// Formats: docs/internals/format/commitlog.md. Java: CommitLog, MappedFileQueue, DefaultMappedFile. Start reading at Log.Append; for replicas at
// Log.AppendRaw.
package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/logdir"
)

// Errors of appends and reads.
var (
	// ErrFull means that there is no room on the disk for the next segment.
	ErrFull = errors.New("commit log: disk full")
	// ErrTooLarge means that the records do not fit into one segment.
	ErrTooLarge = errors.New("commit log: the data is larger than a segment")
	// ErrRange means that the offset is not in the log.
	ErrRange = errors.New("commit log: no such offset")
	// ErrPoisoned means that a write or a sync has failed: what is on disk is unknown, so nothing more is taken (I3).
	ErrPoisoned = errors.New("commit log: a write or a sync has failed")
	// ErrBehind means that too much waits to be written: the disk does not keep up.
	ErrBehind = errors.New("commit log: the write is refused as busy, because the disk does not keep up")
	// ErrFenced means that the log does not take such records now; see Mode.
	ErrFenced = errors.New("commit log: write refused because the broker's role has changed or the request is outdated")
	// ErrOutdated means that the caller has to decide anew what to append; see Entry.Unless.
	ErrOutdated = errors.New("commit log: the write is refused, because what it was decided on has changed")
	// ErrGap means that the bytes of a master do not begin where the log ends.
	ErrGap = errors.New("commit log: replicated data does not continue at the end of the log")
	// ErrRaw means that the bytes of a master are no chain of records.
	ErrRaw = errors.New("commit log: replicated data is not a sequence of valid records")
)

// Mode says whose records a log takes.
type Mode int8

// The modes. A log is opened with TakesOwn.
const (
	TakesOwn     Mode = iota // Append: a master's log, or one without replicas
	TakesRaw                 // AppendRaw, Truncate and Reset: a replica's log
	TakesNothing             // neither
)

// Config says where the log is and how it behaves.
type Config struct {
	Dir         string
	SegmentSize int64 // bytes; the same for every segment of a store (mappedFileSizeCommitLog)
	// Window is how many bytes ahead of the end are zeroed; the preparer goes on when half of them are used up. 0 means 2 MiB.
	Window int64
	// HotBytes is how far behind the end the log is expected to be in memory. Older ranges have to be loaded first.
	// 0 means a quarter of the memory limit, at most 1 GiB.
	HotBytes int64
	// ReadAheadBytes bounds the older ranges that are loaded for the readers of a backlog. 0 means an eighth of the
	// memory limit, at most 256 MiB.
	ReadAheadBytes int64
	// CacheBytes is how far behind the end those ranges may stay in the page cache afterwards. 0 means half the memory.
	CacheBytes int64
	// NoMapping reads hot ranges with pread too. A page fault that waits for the disk would delay the
	// garbage collector, and with it the whole process.
	NoMapping bool
	// Folders replaces Dir if it is not nil. The caller creates the writable folders.
	Folders *logdir.Set
	// Seal has Append seal the records. Without it they are those of a Java broker, byte for byte.
	Seal bool
}

// Log is safe for concurrent use.
type Log struct {
	generation atomic.Uint64 // counts changes of mode, under mu; see Fence

	randomReads atomic.Bool // see SetReadAhead
	zeroing     atomic.Bool // see SetZeroAhead
	ahead       readAhead

	cfg Config
	fs  vfs.FS
	clk clock.Clock
	log *zap.Logger

	segments atomic.Pointer[[]*segment] // sorted by base; replaced as a whole under list
	written  atomic.Int64               // I1: published after the write
	flushed  atomic.Int64               // I1: moved only after a successful sync
	syncTook atomic.Int64               // ns
	syncSize atomic.Int64               // The moving average of the bytes per sync.
	opened   atomic.Int64               // bytes above it were written by this process
	poison   atomic.Pointer[error]
	began    time.Time
	writes   since // the write that is under way
	rolls    since // the creation of a segment for which appends wait
	syncs    since
	failed   chan struct{} // closed when poison is set
	full     atomic.Bool   // the disk has no room for the next segment
	stuck    atomic.Bool   // the disk had no room for held

	mu        sync.Mutex // the append lock
	tail      *segment
	end       int64 // of what has been appended; >= written
	out       batch // appended and not yet written
	idle      batch // empty, for when out is being written
	lastStore int64 // store time of the last record; see clock.StampMs
	mode      Mode
	refusal   error // for records that mode does not allow
	cutting   bool  // Truncate or Reset is under way
	lateRolls int64 // segments that an append had to make itself
	wanted    int64 // up to where the preparer has been asked to look

	// smallWrites counts the writes since the last large one. It is guarded by writing.
	smallWrites int

	writing sync.Mutex // one Write at a time
	held    batch      // taken from out and not yet written; see stuck
	zeroed  int64      // the preparer has written zeros up to here

	flushing  sync.Mutex // one sync at a time
	making    sync.Mutex // one creation of a segment at a time
	wantPrep  lifecycle.Signal
	wantFlush lifecycle.Signal

	removing sync.Mutex // One RemoveBefore or Reset at a time.
	expired  []int64    // Segments that have left the log but still have a file.

	views sync.Pool // *message.View, of scans

	list    sync.Mutex // changes of segments
	spare   *segment   // the next segment, ready; nil if it has to be made
	deleted []deleted  // oldest first
}

// deleted is a segment that is no longer in the log. A read that found its offset before can still take it.
type deleted struct {
	s  *segment
	at time.Time
}

// deletedGrace is how long a deleted segment stays open for reads that are under way.
const deletedGrace = time.Second

// Open lists and checks the segments in cfg.Dir. The log can be read at once; Recover must run before the first append.
func Open(cfg Config, fsys vfs.FS, clk clock.Clock, log *zap.Logger) (*Log, error) {
	if cfg.Window == 0 {
		cfg.Window = 2 << 20
	}
	if cfg.HotBytes == 0 {
		cfg.HotBytes = limits.Memory(4, 1<<30)
	}
	cfg.ReadAheadBytes = cmp.Or(cfg.ReadAheadBytes, max(limits.Memory(8, 256<<20), (windowsAhead+2)*windowSize))
	cfg.CacheBytes = cmp.Or(cfg.CacheBytes, limits.MemoryShare(2))
	l := &Log{cfg: cfg, fs: fsys, clk: clk, log: log, began: clk.Now(), wantPrep: lifecycle.NewSignal(),
		wantFlush: lifecycle.NewSignal(),
		failed:    make(chan struct{})}
	l.ahead.wanted = make(chan int64, cfg.ReadAheadBytes/windowSize)
	l.views.New = func() any { return new(message.View) }
	if cfg.Folders == nil {
		l.cfg.Folders = logdir.New(logdir.Config{Dirs: []string{cfg.Dir}}, fsys, clk)
		if err := fsys.MkdirAll(cfg.Dir); err != nil {
			return nil, err
		}
	}
	segs, err := l.load()
	if err != nil {
		return nil, err
	}
	l.segments.Store(&segs)
	l.written.Store(l.limit())
	return l, nil
}

// fileName is UtilAll.offset2FileName: the offset as 20 digits.
func fileName(base int64) string { return fmt.Sprintf("%020d", base) }

// Min is the first offset in the log, the base of the oldest segment.
func (l *Log) Min() int64 {
	if segs := l.all(); len(segs) > 0 {
		return segs[0].base
	}
	return l.written.Load()
}

// End is the end of what has been written and may be read.
func (l *Log) End() int64 { return l.written.Load() }

// Flushed is the end of what is durable.
func (l *Log) Flushed() int64 { return l.flushed.Load() }

// LateRolls is how many segments an append had to make itself because none was ready.
func (l *Log) LateRolls() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lateRolls
}

// Full tells whether the disk has no room for the next segment or for what has been appended.
func (l *Log) Full() bool { return l.full.Load() || l.stuck.Load() }

// LastStoreTime is the store time of the last record in ms, 0 if none is known.
func (l *Log) LastStoreTime() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lastStore
}

// Poisoned returns the error of the write or sync that failed (ErrPoisoned), nil if none has.
func (l *Log) Poisoned() error {
	if p := l.poison.Load(); p != nil {
		return *p
	}
	return nil
}

// Failed is closed when the log is poisoned.
func (l *Log) Failed() <-chan struct{} { return l.failed }

// SetMode says whose records the log takes from now on; others are refused with refusal, nil for ErrFenced. When it returns no append
// that the mode does not allow is under way.
func (l *Log) SetMode(m Mode, refusal error) {
	if refusal == nil {
		refusal = ErrFenced
	}
	l.mu.Lock()
	if m != l.mode {
		l.generation.Add(1)
	}
	l.mode, l.refusal = m, refusal
	l.mu.Unlock()
}

// Close syncs and closes every segment. The goroutines must have ended.
func (l *Log) Close() error {
	err := errors.Join(l.Flush(), closeAll(l.all()))
	if l.spare != nil {
		err = errors.Join(err, l.discard(l.spare))
		l.spare = nil
	}
	l.CloseDeleted()
	return err
}

// Abandon closes what a log that was never recovered, or not with success, has open. It changes nothing.
func (l *Log) Abandon() error { return closeAll(l.all()) }

// discard removes a segment that was made ahead and not used.
func (l *Log) discard(s *segment) error {
	return errors.Join(s.close(), l.cfg.Folders.Remove(s.base))
}

// RemoveBefore deletes whole segments whose last byte is durable and below offset, never the last one, at most n of them. It
// returns the new first offset. Reads that are under way may go on for a while, or until the next call: a quick succession of calls
// must give the disk its space back.
func (l *Log) RemoveBefore(offset int64, n int) (int64, error) {
	l.removing.Lock()
	defer l.removing.Unlock()
	if err := l.removeExpiredLocked(); err != nil { // Removing later files would leave a gap.
		return l.Min(), err
	}
	l.CloseDeleted()
	offset = min(offset, l.flushed.Load()) // a flush that is under way still needs the segments behind it
	for _, s := range l.forget(offset, n) {
		l.expired = append(l.expired, s.base)
	}
	err := l.removeExpiredLocked()
	return l.Min(), err
}

// forget takes the oldest segments off the list.
func (l *Log) forget(offset int64, n int) (gone []*segment) {
	l.list.Lock()
	defer l.list.Unlock()
	segs := l.all()
	k := 0
	for k < len(segs)-1 && k < n && segs[k].end <= offset {
		l.deleted = append(l.deleted, deleted{segs[k], l.clk.Now()})
		k++
	}
	l.segments.Store(new(segs[k:]))
	return segs[:k:k]
}

// deletedAt returns the deleted segment that holds offset, nil if there is none.
func (l *Log) deletedAt(offset int64) *segment {
	l.list.Lock()
	defer l.list.Unlock()
	for _, d := range l.deleted {
		if offset >= d.s.base && offset < d.s.end {
			return d.s
		}
	}
	return nil
}

// Unfreed is how many bytes of deleted segments the disk does not have back yet, since they are still open.
func (l *Log) Unfreed() int64 {
	l.list.Lock()
	defer l.list.Unlock()
	return int64(len(l.deleted)) * l.cfg.SegmentSize
}

// CloseDeleted gives the disk the space of the deleted segments back. Reads that are under way fail.
func (l *Log) CloseDeleted() { l.closeDeleted(l.clk.Now().Add(deletedGrace)) }

// closeDeleted closes the segments that were deleted long enough before now.
func (l *Log) closeDeleted(now time.Time) {
	l.list.Lock()
	k := 0
	for k < len(l.deleted) && now.Sub(l.deleted[k].at) >= deletedGrace {
		k++
	}
	old := l.deleted[:k:k]
	l.deleted = l.deleted[k:]
	l.list.Unlock()
	for _, d := range old {
		if err := d.s.close(); err != nil {
			l.log.Warn("a deleted segment could not be closed; its disk space may stay in use until a restart",
				zap.Error(err))
		}
	}
}

// SegmentInfo describes one segment.
type SegmentInfo struct {
	Path string
	Base int64
}

// Segments lists the segments, oldest first.
func (l *Log) Segments() []SegmentInfo {
	segs := l.all()
	out := make([]SegmentInfo, len(segs))
	for i, s := range segs {
		out[i] = SegmentInfo{s.path, s.base}
	}
	return out
}

// SegmentSize is the size of every segment in bytes.
func (l *Log) SegmentSize() int64 { return l.cfg.SegmentSize }

// nowLocked returns the store time for a record that is appended under mu.
func (l *Log) nowLocked() int64 {
	l.lastStore = clock.StampMs(l.clk, l.lastStore)
	return l.lastStore
}

// all returns the segments, oldest first. The caller must not change the slice.
func (l *Log) all() []*segment { return *l.segments.Load() }

// limit returns the end of the last segment, or 0 if there is none.
func (l *Log) limit() int64 {
	if segs := l.all(); len(segs) > 0 {
		return segs[len(segs)-1].end
	}
	return 0
}
