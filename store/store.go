// Package store keeps a broker's messages and everything derived from them.
//
// # What it owns
//
// The CommitLog (package commitlog) is the only thing whose loss is loss. The consume queues (queue), the key index (index) and
// the metadata (state) are projections: they consume the log in order, up to the confirm offset and never beyond it, and are
// rebuilt from it after a crash.
//
// # The path of a message
//
//	Append: encode and copy under the append lock; queue the waiter.
//	Advance: read the confirm offset; dispatch the records below it to the projections, in log order; release the waiters.
//
// Advance runs on whoever moved the confirm offset: the appender itself (ASYNC_FLUSH), the flusher (SYNC_FLUSH), or replication.
// So what has been acknowledged can be read, queried and counted at once. It touches memory only; housekeeping writes the
// projections to their files. Waiters run one at a time, and use Defer for work that can run in
// parallel, such as replies.
//
// # Replicas
//
// A store of a group (Config.Replicated) opens as a replica: it takes a master's bytes (commitlog.AppendRaw), and what it does not know
// to be confirmed stays in the log, undispatched, until the gate lets it pass. Promote makes it the master, Demote a replica again,
// Truncate takes back what was never confirmed, Reset drops everything. All that is in replica.go. WriteSnapshot and Install
// (snapshot.go) bring a replica near whose next bytes are no longer in the master's log.
//
// # Parts
//
// This package runs the path of a message and the reads. Recovery, retention, repair, snapshots,
// cold storage and the take-over from Java are packages under internal, which open.go connects.
//
// Each part uses only those before it in this list: layout, lookup, tracked, units, checkpoint,
// projections, derived, repair, snapshot, coldtier, retention, takeover and recovery. No part
// imports store. Where one needs something from above, it gets a single function: derived pauses
// dispatch, recovery dispatches a record, and takeover appends. When you change a part:
//
//   - A new derived file that is not a projection is opened and saved in derived, and rewound and
//     wiped in recovery.
//   - A derived file states the log offset that it reflects, and another file states which offset
//     was last saved in it. Report one that is lost, outdated or damaged with Dir.Rebuild at a
//     start, and with Dir.Distrust later.
//   - A new reason to keep a segment is one more step of Cleaner.DeleteOld.
//   - Work that runs without a lock reads Log.Resets first, and drops its result if the log was
//     replaced meanwhile.
//   - Test a part on parttest.New, which gives it a log and derived files in memory. Crashes of the
//     whole store are tested here.
//
// # Invariants
//
//	S1 dispatched <= confirm <= written; no reader and no projection sees a byte at or above the confirm offset.
//	S2 the confirm offset never goes back while the store is open, but for a Reset.
//	S3 a waiter is told exactly once.
//	S4 a segment of the log is deleted only when queues and state have what is in it, durably.
//	S5 with cold storage, it is deleted only when the saved catalog lists it and its object was just read,
//	   or the master lists it no more.
//	S6 a pinned record is deleted only when the record that lifted its pin is synced, here or on the master.
//
// # Goroutines
//
// Run starts: prepare and flush (commitlog), housekeeping (writes projections and checkpoints),
// retention, scrub, the reads of figures.go, cold storage, deadlines.
// It also starts the goroutines of SetWorkers.
//
// # Locks
//
// Order: tracked.Role, derived.Saving, advancing, that of the cold tier, those of the commit log.
// waiters.mu is taken last.
//
// Java: DefaultMessageStore, ReputMessageService, StoreCheckpoint. Start reading at Store.Append, then Store.Advance.
package store

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/copies"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/internal/lookup"
	"github.com/castor-mq/castor/store/internal/projections"
	"github.com/castor-mq/castor/store/internal/recovery"
	"github.com/castor-mq/castor/store/internal/repair"
	"github.com/castor-mq/castor/store/internal/retention"
	"github.com/castor-mq/castor/store/internal/takeover"
	"github.com/castor-mq/castor/store/internal/tracked"
	"github.com/castor-mq/castor/store/projection"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// Errors that a Waiter or an append gets.
var (
	// ErrFlushTimeout means that the record is stored but not yet durable (FLUSH_DISK_TIMEOUT).
	ErrFlushTimeout = errors.New("store: not flushed in time")
	// ErrReplicaTimeout means that the record is stored but not yet on the replicas that must have it (FLUSH_SLAVE_TIMEOUT).
	ErrReplicaTimeout = errors.New("store: not replicated in time")
	// ErrClosed means that the store is shutting down; whether the record survives is unknown.
	ErrClosed = errors.New("store: closed for shutdown, so the request fails; a pending write may or may not be stored")
	// ErrBusy means that too many records wait for confirmation.
	ErrBusy = errors.New("store: the write is refused as busy: too many records wait for confirmation by a disk " +
		"flush or by replicas")
	// ErrNotMaster means that this replica takes no records of its own. Who waits is told so when the store stops being the master:
	// whether the record survives is unknown.
	ErrNotMaster = errors.New("store: not the master")
	// ErrGivenUp means that the record cannot be expected to be confirmed soon; whether it survives is unknown. See GiveUp.
	ErrGivenUp = errors.New("store: too few replicas confirm this master's writes")
	// ErrConfirmed means that what was to be cut off is confirmed.
	ErrConfirmed = errors.New("store: confirmed records cannot be truncated")
	// ErrJoining means that the log of a replica does not reach yet what has been installed with it; see Install.
	ErrJoining = errors.New("store: this replica cannot be master yet: " +
		"its commit log has not caught up with its metadata, which came from a snapshot")
	// ErrDiskFull means that the disk is fuller than diskSpaceWarningLevelRatio.
	ErrDiskFull = errors.New("store: disk full")
)

// Config is what a Store needs. Sizes are in bytes, times in ms unless they are Durations.
type Config struct {
	Root         string // storePathRootDir
	CommitLogDir string // storePathCommitLog
	StateFile    string // of the operating system, whatever file system the rest is on; empty means state.db in Root

	SegmentSize int64
	QueueFile   int64
	IndexSlots  int32
	IndexItems  int32
	Index       bool // messageIndexEnable

	SyncFlush     bool
	FlushInterval time.Duration // of ASYNC_FLUSH
	SyncTimeout   time.Duration // syncFlushTimeout

	Replicated     bool          // a member of a group
	ReplicaTimeout time.Duration // slaveTimeout; replaces SyncTimeout in a group

	DelayLevels []time.Duration
	NoMapping   bool // See commitlog.Config.
	HotBytes    int64
	MaxWaiters  int

	// ReserveBytes is the disk space that is kept for ReserveFS.
	ReserveBytes int64

	Retention Retention
	ScrubRate int64 // bytes per second at which the log is looked through for damage; 0: never; negative: automatic

	// Projections are fed from the log in addition to the queues, the index and the state.
	Projections []projection.Projection
	// Converters take over the state of services from a Java broker, and hand it back.
	Converters []JavaConverter
	// Follower keeps the log of a Java store equal to its master's: see DeferJavaImport.
	Follower bool
	// DespiteLosses lets a take-over hide the data of features that Castor lacks.
	DespiteLosses bool
	// AcceptLoss lets Open give up what a lost or damaged file held, if the log cannot rebuild it.
	AcceptLoss bool
	// Cold enables the catalog of cold storage. It may be nil if the log has never had one.
	Cold *cold.Config

	// MoreCommitLogDirs take new segments in turn with CommitLogDir.
	MoreCommitLogDirs []string
	// ReadOnlyCommitLogDirs keep their segments until these expire, and get no new ones.
	ReadOnlyCommitLogDirs []string

	// unsealed lets a test write the records of a Java broker, which have no checksum of the whole.
	unsealed bool
}

// Arrivals is told of messages in queues that are watched (queue.Queue.Watched), and of the end of each batch of them. Both run
// on the dispatching goroutine and must not block.
type Arrivals interface {
	Arrived(q *queue.Queue, offset int64, tags int64, v *message.View)
	// BatchEnd tells whether whoever is answered has been the only one for a while.
	BatchEnd() (alone bool)
}

// Store is safe for concurrent use.
type Store struct {
	cfg Config
	clk clock.Clock
	log *zap.Logger

	folders *logdir.Set // Of the commit log.

	Log    *commitlog.Log
	Queues *queue.Set
	Index  *index.Index // takes no keys while messageIndexEnable is false
	State  *state.Tables
	Pins   *pins.Board // It says what holds up retention, on this replica and on its followers.
	// Integrity knows what is wrong with the files, and reaches the other replicas.
	Integrity *repair.Repairer
	// Digests holds the comparison with the other replicas.
	Digests *digest.Board
	// Removals is told of all confirmed data that is deleted or hidden.
	Removals *removal.Ledger
	// Copies may be nil, and does not change after the first read.
	Copies copies.Reader

	// The parts, from the lowest up. They are values, so the path of a message follows no pointer
	// to them.
	dir         *layout.Dir
	tracked     tracked.Log
	checkpoint  checkpoint.File
	projections projections.Set
	derived     derived.Files
	repairs     repair.Repairer
	mender      repair.QueueMender
	cold        coldtier.Tier
	retention   retention.Cleaner
	java        takeover.Migration
	recovery    recovery.Recovery
	pacer       lookup.Pacer
	tierPacer   lookup.Pacer // A bucket that hangs must not take the turns of the local disk.
	figures     lookup.Cache[figure]

	pauseForks func() (resume func()) // See SetForkPause.
	live       atomic.Pointer[live]
	arrivals   Arrivals
	gate       func(written, flushed int64) int64
	onAdvanced func() // may be nil

	advancing  sync.Mutex   // held by who dispatches: see Advance
	oneClient  bool         // what BatchEnd has said last; under advancing
	wanted     atomic.Int64 // counts the calls of Advance
	onApply    func()
	waiters    waiters
	workers    workers
	delay      writeDelay
	ticked     atomic.Int64 // uptime at the last look at deadlines
	dispatcher dispatcher
	reindexer  reindexer

	bootTime time.Time
	unlock   vfs.Unlocker
	stats    Stats
}

// Stats counts what passes through the store. All counters only grow.
type Stats struct {
	Put, PutBytes, PutFailed atomic.Int64
	Dispatched               atomic.Int64
	// DelayedWrites counts the writes that waited for further records to share their sync.
	DelayedWrites atomic.Int64
	// Rebuilds counts the damaged parts of queues and of the index that were rebuilt while the store ran.
	Rebuilds atomic.Int64
}

// live is the part of the configuration that can change while the store is open.
type live struct {
	syncFlush     bool
	flushInterval time.Duration
	timeout       time.Duration // of waiters
	scrubRate     int64
	index         bool
}

// Reconfigure takes Index, SyncFlush, FlushInterval, SyncTimeout, ReplicaTimeout, ScrubRate and Retention of c, except for Retention.Interval; everything
// else stays as it was when the store was opened. What was confirmed stays so. After an error all is as before.
func (s *Store) Reconfigure(c Config) error {
	if !c.SyncFlush && s.live.Load().syncFlush {
		// From now on a power loss can take confirmed records; see Torn.
		if err := s.derived.Amend(func(c *checkpoint.Record) { c.Lazy = true }); err != nil {
			return err
		}
	}
	s.setLive(c)
	s.Log.SetZeroAhead(c.SyncFlush)
	s.Index.SetEnabled(c.Index)
	s.Advance() // who waited for a flush need not any more
	return nil
}

func (s *Store) setLive(c Config) {
	timeout := c.SyncTimeout
	if s.cfg.Replicated {
		timeout = c.ReplicaTimeout
	}
	var tier cold.Config
	if c.Cold != nil {
		tier = *c.Cold
	}
	s.live.Store(&live{c.SyncFlush, c.FlushInterval, timeout, c.ScrubRate, c.Index})
	s.retention.Policy.Store(new(retention.Policy(c.Retention)))
	s.cold.Live.Store(&tier)
}

// Stats returns the counters.
func (s *Store) Stats() *Stats { return &s.stats }

// SetApplied says who is told that the state has changed. f runs on whoever advances and must not block. Call it before Run.
func (s *Store) SetApplied(f func()) { s.onApply = f }

// Torn tells whether the power may have failed before all was synced that this store had confirmed, or acknowledged to a master: it may have
// begun without the end of its log. That, or what Disown says, holds, over restarts, until Mended.
func (s *Store) Torn() bool { return s.checkpoint.Written.Load().Torn }

// LostPower reports whether this replica may lack what it had written and not synced. That holds until Mended.
func (s *Store) LostPower() bool { return s.checkpoint.Written.Load().LostPower }

// EndsInDoubt reports whether a start or an accepted loss may have moved the end of a queue back. That holds
// until Mended.
func (s *Store) EndsInDoubt() bool { return s.derived.EndsInDoubt() }

// Disown notes, durably, that nobody may rely on what this store has acknowledged: Torn until the controllers know.
func (s *Store) Disown() error { return s.derived.Amend(func(c *checkpoint.Record) { c.Torn = true }) }

// Mended notes, durably, that nobody relies any more on what this store may lack.
func (s *Store) Mended() error {
	if s.EndsInDoubt() {
		if err := s.derived.EndDoubt(); err != nil {
			return err
		}
	}
	if !s.Torn() && !s.LostPower() {
		return nil
	}
	return s.derived.Amend(func(c *checkpoint.Record) { c.Torn, c.LostPower = false, false })
}

// Sound returns the offset below which the log is known to hold what was appended, false if that is its end. After a power loss a record that was
// never synced may have holes where no checksum looks, until it has been compared with another replica's.
// It waits for nothing.
func (s *Store) Sound() (to int64, dubious bool) {
	if c := s.checkpoint.Written.Load(); c.Dubious {
		return c.Sound, true
	}
	return math.MaxInt64, false
}

// SetSound notes, durably, that the log holds what was appended.
func (s *Store) SetSound() error {
	if err := s.dir.ForgetExport(); err != nil {
		return err
	}
	if _, dubious := s.Sound(); !dubious {
		return nil
	}
	return s.derived.Amend(func(c *checkpoint.Record) { c.Dubious, c.Sound = false, 0 })
}

// BootTime is when the store was opened.
func (s *Store) BootTime() time.Time { return s.bootTime }

// alone is the confirm offset of a store without replicas, and what a group's master has made as durable as it has to.
func (s *Store) alone(written, flushed int64) int64 {
	if s.live.Load().syncFlush {
		return flushed
	}
	return written
}

// Waiting is how many appends wait for their confirmation.
func (s *Store) Waiting() int { return int(s.waiters.count.Load()) }

// Confirmed is the confirm offset: everything below it is acknowledged or may be.
func (s *Store) Confirmed() int64 { return s.tracked.Confirmed.Load() }

// Dispatched is the end of what the projections have seen.
func (s *Store) Dispatched() int64 { return s.tracked.Dispatched.Load() }

// Writeable tells why nothing can be appended now, nil if it can.
func (s *Store) Writeable() error {
	if err := s.tracked.Dead(); err != nil {
		return err
	}
	if s.retention.FullSince.Load() != 0 || s.Log.Full() {
		return ErrDiskFull
	}
	return nil
}

var (
	errRoomKept = fmt.Errorf("%w: writes are refused, as this broker or its replicas need their last room "+
		"to copy unread and pending messages out of old segments before deleting those", ErrDiskFull)

	errIncomplete = errors.New("this replica should not be master: its log lacks pending timers or open transactions " +
		"until the master has copied them forward from older segments")
	errStalled = errors.New("the disk hangs on commit log writes, so this broker reports itself unhealthy")
	errDamaged = errors.New("the log is damaged: this broker reports itself unhealthy until its CommitLog is repaired")
	errJoining = errors.New("this replica's commit log has not yet caught up with its metadata, " +
		"which came from a snapshot, so it cannot be master")
)

// Ill tells why this store should be nobody's master while others can, nil if nothing is wrong. It costs next to nothing.
func (s *Store) Ill() error {
	if err := s.Writeable(); err != nil {
		return err
	}
	if err := s.dir.Distrusted(); err != nil {
		return err
	}
	switch {
	case s.Stalled():
		return errStalled
	case s.Damaged():
		return errDamaged
	case s.Joining():
		return errJoining
	case s.Pins.Incomplete.Load():
		return errIncomplete
	}
	return nil
}

// yield is how long a store of a group still takes what is appended after its disk has become almost full: by then another replica, if there is one
// with room, is master.
const yield = 3 * time.Second

// refuses tells whether nothing is taken since the disk is almost full.
func (s *Store) refuses() bool {
	since := s.retention.FullSince.Load()
	return since != 0 && (!s.cfg.Replicated || s.clk.NowMs()-since >= yield.Milliseconds())
}

// stall is how long a write of the log may take, or a sync that somebody waits for, before the disk counts as one that hangs.
const stall = 800 * time.Millisecond

// Stalled tells whether the log has waited for its disk for too long.
func (s *Store) Stalled() bool {
	write, sync := s.Log.Waits()
	return write > stall || sync > stall && s.live.Load().syncFlush
}

// Append writes the records next to each other, or none of them, and has w told when they are confirmed; w may be nil. An error
// means that nothing was written and w is not told. The caller calls Advance afterwards, once for any number of appends.
func (s *Store) Append(entries []commitlog.Entry, w Waiter) error {
	if s.refuses() {
		return ErrDiskFull
	}
	if !s.Pins.MaySend(s.Log.Appended()) { // Records that are not written yet need room too.
		return errRoomKept
	}
	return s.append(entries, w)
}

// append is Append on a disk that is almost full, too.
func (s *Store) append(entries []commitlog.Entry, w Waiter) error {
	if err := s.tracked.Broken.Load(); err != nil {
		return *err
	}
	if w != nil && s.waiters.count.Load() >= s.waiters.limit {
		return ErrBusy
	}
	term := s.waiters.term.Load() // before the append: see waiters.add
	end, err := s.appendToLog(entries)
	if err != nil {
		s.stats.PutFailed.Add(1)
		return err
	}
	s.stats.Put.Add(int64(len(entries)))
	s.stats.PutBytes.Add(end - entries[0].Phy)
	if w != nil && !s.waiters.add(waiting{end: end, deadline: s.deadline(), w: w}, term) {
		s.exclusive(func() { w.Done(s.waiters.why) }) // all were sent away since the append
	}
	return nil
}

// uptime is in ms and, unlike the clock, never jumps.
func (s *Store) uptime() int64 { return s.clk.Now().Sub(s.bootTime).Milliseconds() }

// deadlineTick is how often deadlines are looked at.
const deadlineTick = 200 * time.Millisecond

// deadline is when whoever comes now has waited too long. It may be late by two ticks: the clock is read once a tick.
func (s *Store) deadline() int64 {
	return s.ticked.Load() + (deadlineTick + s.live.Load().timeout).Milliseconds()
}

// Propose appends changes of the state as one record. w is told when they are confirmed and applied.
func (s *Store) Propose(w Waiter, changes ...state.Change) error {
	return s.ProposeBody(state.Append(nil, changes...), w)
}

// ProposeBody appends an encoded batch of changes. It does not keep body. A disk that is almost
// full refuses it only where the room is kept for copies of pinned records.
func (s *Store) ProposeBody(body []byte, w Waiter) error { return s.ProposeFenced(nil, body, w) }

// ProposeFenced is like ProposeBody, but returns commitlog.ErrFenced if fence is no longer valid.
func (s *Store) ProposeFenced(fence *commitlog.Fence, body []byte, w Waiter) error {
	err := s.AppendChanges(fence, body, w)
	if err == nil {
		s.Advance()
	}
	return err
}

// AppendChanges is like ProposeFenced, but leaves the call of Advance to its caller.
func (s *Store) AppendChanges(fence *commitlog.Fence, body []byte, w Waiter) error {
	if !s.mayPropose(body) {
		return errRoomKept
	}
	restart, err := s.restarts(body)
	if err == nil && (fence == nil || s.Log.Valid(fence)) {
		err = s.countUnits(body)
	}
	if err != nil {
		return err
	}
	d := message.Draft{Topic: state.Topic, BornTimestamp: s.clk.NowMs(), BornHost: noHost, StoreHost: noHost, Body: body}
	if err := d.Prepare(); err != nil {
		return err
	}
	freesSpace := state.StartsWith(body, state.KindColdOp) || state.StartsWith(body, state.KindLogExpiredPut) ||
		state.StartsWith(body, state.KindSettingPut)
	return s.append([]commitlog.Entry{{Draft: &d, Restart: restart, Fence: fence, FreesSpace: freesSpace}}, w)
}

// restarts finds the queues that start over behind a record, since it deletes their topic.
func (s *Store) restarts(body []byte) (next []*int64, err error) {
	err = state.EachDeletion(body, func(topic string) { next = append(next, s.Queues.Counters(topic)...) })
	return next, err
}

// Run does the store's background work until ctx ends.
func (s *Store) Run(ctx context.Context) error {
	g := lifecycle.New(ctx)
	g.Go("commit log prepare", s.Log.RunPrepare)
	g.Go("commit log read-ahead", s.Log.RunReadAhead)
	g.Go("commit log flush", func(ctx context.Context) error {
		return s.Log.RunFlush(ctx, func() time.Duration { return s.live.Load().flushInterval }, s.afterSync)
	})
	g.Go("store housekeeping", func(ctx context.Context) error { return s.derived.Run(ctx, &s.stats.Dispatched) })
	g.Go("retention", func(ctx context.Context) error { return s.retention.Run(ctx, s.cfg.Retention.Interval) })
	g.Go("expired units", func(ctx context.Context) error { return s.cold.RunExpiry(ctx, &s.pacer) })
	g.Go("figures", s.figures.Run)
	g.Go("segment times", s.readSegmentTimes)
	g.Go("lacking segments", s.retention.RunFetch)
	g.Go("scrub", func(ctx context.Context) error {
		var survivors repair.ScrubFunc
		if c := s.projections.Compactor; c != nil {
			survivors = c.Scrub
		}
		return s.repairs.Scrub(ctx, func() int64 { return s.live.Load().scrubRate }, survivors)
	})
	g.Go("queue scrub", func(ctx context.Context) error {
		return s.mender.Scrub(ctx, s.Queues, s.derivedScrubRate)
	})
	if s.Index != nil {
		g.Go("key index", s.reindexer.run)
	}
	if s.cfg.Cold != nil {
		g.Go("cold storage", func(ctx context.Context) error { return s.cold.Run(ctx, s.cfg.Retention.Interval) })
	}
	g.Go("deadlines", s.deadlines)
	for range s.workers.count {
		g.Go("store worker", s.runWorker)
	}
	<-g.Context().Done()
	return g.Stop()
}

// derivedScrubRate is the rate at which queues and index are checked. They are much smaller than the log.
func (s *Store) derivedScrubRate() int64 {
	if rate := s.live.Load().scrubRate; rate >= 0 {
		return rate
	}
	return repair.LeastScrubRate
}

// deadlines tells those who have waited too long.
func (s *Store) deadlines(ctx context.Context) error {
	tick := s.clk.NewTicker(deadlineTick)
	defer tick.Stop()
	for {
		now := s.uptime()
		s.ticked.Store(now)
		if s.waiters.due(now) {
			s.exclusive(func() { s.expire(now) })
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

// expire tells those whose deadline has passed what they still wait for.
func (s *Store) expire(now int64) {
	if s.cfg.Replicated {
		s.waiters.expire(now, s.alone(s.Log.End(), s.Log.Flushed()), ErrReplicaTimeout)
	}
	s.waiters.expire(now, math.MaxInt64, ErrFlushTimeout)
}

// GiveUp tells those who have waited for so long that there is no hope for now (ErrGivenUp). Their records stay.
func (s *Store) GiveUp(after time.Duration) {
	if now := s.uptime() + (deadlineTick + s.live.Load().timeout - after).Milliseconds(); s.waiters.due(now) {
		s.exclusive(func() { s.waiters.expire(now, math.MaxInt64, ErrGivenUp) })
	}
}

// Close flushes everything, writes the checkpoint that makes the next start short, and frees the directory. Run must have
// returned. What still waits is told ErrClosed.
func (s *Store) Close() error {
	s.Log.SetMode(commitlog.TakesNothing, ErrClosed)
	err := s.Log.Flush()
	s.exclusive(func() {
		s.advanceOnce()
		s.waiters.dismiss(ErrClosed)
	})
	if broken := s.tracked.Broken.Load(); broken != nil {
		err = errors.Join(err, *broken)
	}
	if err == nil {
		err = s.derived.Save(true)
	}
	if err == nil && !s.tracked.Suspended.Load() {
		err = s.derived.MarkClean()
	}
	s.Queues.Close()
	if s.Index != nil {
		err = errors.Join(err, s.Index.Close())
	}
	err = errors.Join(err, s.cold.Close(), s.projections.Close(), s.derived.DB.Close(), s.Log.Close(), s.unlock.Close())
	if err != nil {
		return fmt.Errorf("close the store: %w", err)
	}
	return nil
}

// Sync makes the dispatched part of the log and everything derived from it durable.
func (s *Store) Sync() error { return s.derived.Save(true) }
