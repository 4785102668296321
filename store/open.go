package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/commitlog"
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
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/removal"
)

// Open takes the directory, recovers what is in it, and returns a store that can be read and appended to, or, with Replicated, a
// replica. A store written by the Java broker is taken over: its log as it is, its config/*.json as the first state; queues and index
// are built anew.
func Open(cfg Config, fsys vfs.FS, clk clock.Clock, log *zap.Logger) (*Store, error) {
	s, err := open(cfg, fsys, clk, log, false)
	if err != nil {
		return nil, err
	}
	if err := s.rise(s.recovery.FromJava()); err != nil {
		return nil, errors.Join(err, s.abandon())
	}
	return s, nil
}

// open leaves the store at its recorded format level.
func open(cfg Config, fsys vfs.FS, clk clock.Clock, log *zap.Logger, skipIndex bool) (*Store, error) {
	if err := CheckTakeOver(cfg, fsys); err != nil {
		return nil, err
	}
	if size := cfg.segmentSizeOn(fsys); size != cfg.SegmentSize {
		log.Warn("mappedFileSizeCommitLog is ignored: the store keeps the size of its segments",
			zap.Int64("configured", cfg.SegmentSize), zap.Int64("size", size))
		cfg.SegmentSize = size
	}
	s, err := newStore(cfg, fsys, clk, log)
	if err != nil {
		return nil, err
	}
	if err := vfs.MakeDir(fsys, cfg.Root); err != nil {
		return nil, err
	}
	vfs.Protect(fsys, cfg.Root) // The log holds passwords, and the messages of all users.
	unlock, err := fsys.Lock(s.Dir(layout.LockFile))
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("the store %s is in use by another process: %w", cfg.Root, err)
	} else if err != nil {
		return nil, err
	}
	s.unlock = unlock
	if err := s.recover(skipIndex); err != nil {
		return nil, errors.Join(err, s.abandon())
	}
	s.java.WarnOfLosses()
	s.retention.Open(retention.Deps{
		Dir: s.dir, Log: &s.tracked, Folders: s.folders, Pins: s.Pins, Derived: &s.derived, Cold: &s.cold,
		Fetched: s.reindexer.recheck,
	})
	return s, nil
}

// newStore connects the parts, and touches no file of the store.
func newStore(cfg Config, fsys vfs.FS, clk clock.Clock, log *zap.Logger) (*Store, error) {
	dir := &layout.Dir{
		Root: cfg.Root, FS: fsys, Clock: clk, Logger: log, ReserveBytes: cfg.ReserveBytes,
		Replicated: cfg.Replicated, AcceptLoss: cfg.AcceptLoss, Removals: removal.NewLedger(log),
	}
	s := &Store{cfg: cfg, dir: dir, clk: clk, log: log, bootTime: clk.Now(), Pins: pins.NewBoard(clk)}
	s.Removals = dir.Removals
	s.tracked = tracked.Log{Logger: log, Master: true}
	s.tracked.Suspended.Store(true)
	logDirs, _ := cfg.LogDirs()
	s.checkpoint = checkpoint.File{
		Dir: dir, LogDirs: logDirs, SegmentSize: cfg.SegmentSize,
		Lazy: func() bool { return !s.live.Load().syncFlush },
	}
	s.derived = derived.Files{
		Dir: dir, Log: &s.tracked, Checkpoint: &s.checkpoint, Projections: &s.projections,
		Floor: &s.Pins.Floor, Pause: s.exclusive, Digests: digest.Board{Clock: clk},
	}
	s.Digests = &s.derived.Digests
	s.repairs = repair.Repairer{Dir: dir, Log: &s.tracked, Mark: &s.checkpoint.Damaged, Found: lifecycle.NewSignal()}
	s.Integrity, s.repairs.Archive = &s.repairs, s.cold.UploadedRecords
	s.mender = repair.QueueMender{Repairer: &s.repairs, DelayLevels: cfg.DelayLevels, Mended: &s.stats.Rebuilds}
	s.mender.Displaced = func(topic string, phy int64) bool { return s.State.Displaced(topic, phy) }
	s.cold.Deps = coldtier.Deps{
		Files: &s.derived, Pins: s.Pins, Repairs: &s.repairs,
		Keys: cfg.index(), Indexing: cfg.Index, DelayLevels: cfg.DelayLevels,
		FillsDisk: s.retention.FillsDisk, Writeable: s.Writeable, Expiring: lifecycle.NewSignal(),
	}
	s.pacer.Clock = clk
	s.figures = lookup.Cache[figure]{Pacer: &s.pacer, Read: s.readFigure}
	s.java = takeover.Migration{
		Files: &s.derived, Follower: cfg.Follower, DespiteLosses: cfg.DespiteLosses,
	}
	s.recovery = recovery.Recovery{
		Files: &s.derived, Cold: &s.cold, Repairs: &s.repairs,
		Indexing: cfg.Index, Replicated: cfg.Replicated, SyncFlush: cfg.SyncFlush,
	}
	s.setLive(cfg)
	s.reindexer = reindexer{store: s, recheck: lifecycle.NewSignal()}
	s.gate = s.alone
	s.waiters.limit = int64(cmp.Or(cfg.MaxWaiters, 1<<20))
	s.delay.policy.Replicated = cfg.Replicated
	s.dispatcher.topics, s.dispatcher.each = map[string]*topicEntry{}, s.dispatchAll
	if cfg.Cold == nil {
		return s, nil
	}
	catalog, err := s.cold.Connect(cfg.Cold, dir)
	s.cfg.Projections = append(slices.Clip(cfg.Projections), catalog)
	return s, err
}

// abandon closes what a failed open has opened, changing nothing on disk.
func (s *Store) abandon() error {
	var err error
	if s.Log != nil {
		err = s.Log.Abandon()
	}
	if s.Queues != nil {
		s.Queues.Close()
	}
	if s.derived.DB != nil {
		err = errors.Join(err, s.derived.DB.Close())
	}
	return errors.Join(err, s.cold.Close(), s.projections.Close(), s.unlock.Close())
}

// recover opens the files, and takes them through the steps of packages recovery and takeover.
func (s *Store) recover(skipIndex bool) error {
	start := s.clk.Now()
	if err := s.openParts(skipIndex); err != nil {
		return err
	}
	wasClean := s.checkpoint.Last.Clean
	java, err := s.java.Begin(s.recovery.Fresh)
	if err != nil {
		return err
	}
	if err := s.recovery.RecoverLog(java); err != nil {
		return err
	}
	d := &s.dispatcher
	d.queuesFrom, d.indexFrom, err = s.recovery.Rewind()
	if err != nil {
		return err
	}
	read, err := s.recovery.Replay(d.each)
	if err != nil {
		return err
	}
	s.repairs.Resume = func() error {
		return s.reshape(func() error { return s.recovery.Resume(d.each) })
	}
	s.stats.Dispatched.Store(d.records)
	if s.recovery.HandedOver || java {
		if err := s.java.ContinueBatchQueues(); err != nil {
			return err
		}
	}
	s.Queues.SetMender(&s.mender)
	if err = s.cold.DropExpired(); err == nil && !wasClean { // The queues were loaded from their first files on.
		err = s.Queues.CorrectMin(s.MinPhyOffset())
	}
	if err != nil {
		return err
	}
	s.Queues.Recount()
	if java {
		d.reset()
		if err := s.java.Finish(s.importer(context.Background(), "take over the Java store")); err != nil {
			return err
		}
	}
	if s.cfg.Replicated {
		s.Log.SetMode(commitlog.TakesRaw, ErrNotMaster)
		s.gate, s.tracked.Master = func(_, _ int64) int64 { return s.Confirmed() }, false
	}
	if err := s.recovery.Finish(); err != nil {
		return err
	}
	s.Log.EvictEnd()
	s.log.Info("store open", zap.String("root", s.cfg.Root), zap.Int64("logMin", s.Log.Min()),
		zap.Int64("logEnd", s.Log.End()), zap.Int64("bytesRead", read), zap.Duration("took", s.clk.Now().Sub(start)))
	return nil
}

func (s *Store) openParts(skipIndex bool) (err error) {
	if err := loadLevel(s.dir); err != nil {
		return err
	}
	if err := s.dir.RestoreLevel(); err != nil {
		return err
	}
	if err := s.openLogFolders(); err != nil {
		return err
	}
	if err := s.recovery.Begin(s.folders, s.cfg.stateFile()); err != nil {
		return err
	}
	if err := s.dir.LoadDistrust(); err != nil {
		return err
	}
	s.Log, err = commitlog.Open(commitlog.Config{
		Folders: s.folders, SegmentSize: s.cfg.SegmentSize, HotBytes: s.cfg.HotBytes,
		NoMapping: s.cfg.NoMapping, Seal: !s.cfg.unsealed,
	}, s.dir.FS, s.clk, s.log)
	if err != nil {
		return err
	}
	s.Log.SetZeroAhead(s.cfg.SyncFlush)
	s.tracked.Log = s.Log
	var keys *index.Config
	if !skipIndex {
		keys = new(s.cfg.index())
		keys.ListFile = s.Dir("castor.index")
		keys.OnDrop = s.reindexer.recheck.Send
	}
	err = s.derived.Open(s.cfg.stateFile(), s.cfg.QueueFile, keys)
	s.Queues, s.Index, s.State = s.derived.Queues, s.derived.Index, s.derived.State
	if err != nil {
		return err
	}
	if s.Index != nil {
		s.Index.SetEnabled(s.cfg.Index)
	}
	s.projections = projections.Set{Dir: s.dir, Log: &s.tracked}
	if err := s.projections.Open(s.cfg.Projections, s.checkpoint.Last.Hard); err != nil {
		return err
	}
	return s.cold.Open()
}

// openLogFolders checks that no disk is missing, and only then creates the folders that are new.
func (s *Store) openLogFolders() error {
	cfg := s.cfg.logFolders()
	cfg.TakeOver = s.dir.LastUsedByJava()
	cfg.Limits = func() (root, other int) {
		// Queues and index keep growing. If the log filled their disk up to CleanForced, unexpired
		// messages would be deleted while other disks have room.
		r := s.retention.Policy.Load()
		other = min(r.CleanForced, r.WarningLevel)
		return min(r.MaxUsed, other), other
	}
	s.folders = logdir.New(cfg, s.ReserveFS(), s.clk)
	if _, err := s.folders.Load(); err != nil {
		return err
	}
	for _, dir := range s.folders.Writable() {
		if err := vfs.MakeDir(s.dir.FS, filepath.Clean(dir)); err != nil {
			return err
		}
		vfs.Protect(s.dir.FS, dir)
	}
	return nil
}
