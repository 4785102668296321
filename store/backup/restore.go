package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/owner"
	"github.com/castor-mq/castor/store/state"
)

// Hooks fit a restoration to the broker that will use the store. Each may be nil.
type Hooks struct {
	// Check can refuse a backup before anything is written.
	Check func(Manifest) error
	// Amend returns the bodies of state records with which the log is to end, so all future
	// replicas get them.
	Amend func(*state.Tables) ([][]byte, error)
}

// Restore builds a store from a backup. The store's folders must hold no files, and hold none after
// a failure. The result belongs to no group: it can run alone or become a new group's first master.
func Restore(in io.Reader, cfg store.Config, log *zap.Logger, progress Progress, hooks Hooks) (_ Manifest, err error) {
	d, err := newDecoder(in, progress)
	if err != nil {
		return Manifest{}, err
	}
	m := d.manifest
	if hooks.Check != nil {
		if err := hooks.Check(m); err != nil {
			return m, err
		}
	}
	if m.SegmentSize != cfg.SegmentSize {
		return m, fmt.Errorf("the backup needs mappedFileSizeCommitLog=%d on every replica, not %d",
			m.SegmentSize, cfg.SegmentSize)
	}
	logDirs, _ := cfg.LogDirs()
	giveBack := owner.Keep(append([]string{cfg.Root}, logDirs...)...)
	defer func() { err = errors.Join(err, giveBack()) }() // A refused claim has created folders too.
	target, err := claimTarget(cfg.Root, logDirs...)
	if err != nil {
		return m, err
	}
	// The store is filled like a replica. Retention must not delete old messages meanwhile.
	cfg.Replicated = true
	cfg.SyncFlush = false
	cfg.ScrubRate = 0
	// The ratios still decide which disks get segments.
	cfg.Retention = store.Retention{
		Keep: math.MaxInt64, MaxUsed: cfg.Retention.MaxUsed, CleanForced: cfg.Retention.CleanForced,
		WarningLevel: 100, Interval: time.Hour,
	}
	if cfg.Cold != nil { // The objects are the original's.
		cfg.Cold = &cold.Config{}
	}
	st, err := store.Open(cfg, vfs.OS{}, clock.Real{}, log)
	if err == nil {
		if err = fill(st, d); err == nil {
			m.ColdSegments, err = inherit(st)
		}
		if err == nil && hooks.Amend != nil {
			err = amend(st, hooks)
		}
		if err == nil && m.Level >= format.Level4 { // An older log has no settings.
			err = vfs.OS{}.WriteFileAtomic(st.Dir(format.SettingsFile), []byte(format.RestoredSettings))
		}
		err = errors.Join(err, st.Close())
	}
	if err != nil {
		return m, errors.Join(err, target.discard())
	}
	return m, target.release()
}

func fill(st *store.Store, d *decoder) error {
	st.SetGate(func(written, _ int64) int64 { return written })
	if err := st.RaiseLevel(d.manifest.Level); err != nil {
		return err
	}
	if err := installSnapshot(st, d); err != nil {
		return err
	}
	background := lifecycle.New(context.Background())
	background.Go("store", st.Run)
	err := d.readLog(func(offset int64, records []byte) error {
		if err := st.Log.AppendRaw(offset, records); err != nil {
			return err
		}
		err := st.Log.Write()
		st.Advance()
		return err
	})
	if err := errors.Join(err, background.Stop()); err != nil {
		return err
	}
	st.Advance()
	if st.Dispatched() != d.manifest.LogEnd {
		return fmt.Errorf("the backup's commit log was applied only up to offset %d of %d",
			st.Dispatched(), d.manifest.LogEnd)
	}
	return nil
}

// inherit ends the log with a record that keeps the store and its future replicas from changing the
// objects in cold storage. It returns their number.
func inherit(st *store.Store) (int, error) {
	c := st.ColdStatus().Catalog
	if len(c.Segments) == 0 && len(c.Garbage) == 0 && c.Planned.Key == "" {
		return 0, nil
	}
	op := cold.InheritOp(c)
	if err := st.Promote(); err != nil {
		return 0, err
	}
	if err := st.Propose(nil, state.ColdOp(op.Encode())); err != nil {
		return 0, fmt.Errorf("cannot restore: mark the original group's objects in cold storage as read-only: %w", err)
	}
	if st.ColdStatus().Catalog == c {
		return 0, errors.New("cannot restore: the original group's objects in cold storage were not made read-only")
	}
	return len(c.Segments), nil
}

func amend(st *store.Store, hooks Hooks) error {
	records, err := hooks.Amend(st.State)
	if err != nil || len(records) == 0 {
		return err
	}
	if err := st.Promote(); err != nil {
		return err
	}
	for _, body := range records {
		if err := st.ProposeBody(body, nil); err != nil {
			return fmt.Errorf("cannot restore: fit the backup's state to this broker: %w", err)
		}
	}
	return nil
}

func installSnapshot(st *store.Store, d *decoder) error {
	file, err := unlinkedFile(vfs.OS{}, st.Dir("restore.tmp"))
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	err = d.readSnapshot(func(offset int64, piece []byte) error {
		_, err := file.WriteAt(piece, offset)
		return err
	})
	if err != nil {
		return err
	}
	start, err := st.Install(file, d.manifest.SnapshotSize, func(int64) error { return nil })
	if err != nil {
		return err
	}
	if start != d.manifest.LogStart || st.JoinsAt() != d.manifest.LogEnd {
		return fmt.Errorf("%w: the snapshot does not belong to the log", ErrDamaged)
	}
	return nil
}
