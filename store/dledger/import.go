package dledger

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/internal/logdir"
)

// Options describes the old store.
type Options struct {
	Root          string
	SelfID        string   // Needed only if the store has the folders of several members.
	DataDirs      []string // Empty for the default below Root.
	CommitLogDirs []string // They hold any messages from before DLedger was enabled.
	// Tail also imports the entries that are not known to be committed.
	Tail bool
}

// Result summarizes an import.
type Result struct {
	Records int64
	Skipped int64 // Records that are not known to be committed.
	Queues  int
}

// Import builds a native store from a DLedger store, which it only reads. After a failure or a
// crash, brokers refuse the new store and the import can be repeated.
func Import(ctx context.Context, o Options, cfg store.Config, log *zap.Logger) (Result, error) {
	unlock, err := lockSource(o.Root)
	if err != nil {
		return Result{}, err
	}
	defer unlock()
	src, err := readSource(o)
	if err != nil {
		return Result{}, err
	}
	old := store.Config{Root: o.Root, DespiteLosses: cfg.DespiteLosses}
	if err := store.CheckTakeOver(old, vfs.OS{}); err != nil {
		return Result{}, err
	}
	sources := append([]string{o.Root, filepath.Dir(src.segments[0].path)}, o.DataDirs...)
	logDirs, _ := cfg.LogDirs()
	t := newTarget(cfg.Root, logDirs)
	lock, err := t.claim(sources)
	if err != nil {
		return Result{}, err
	}
	defer func() { _ = lock.Close() }()
	c := &conversion{Options: o, source: src, cfg: cfg, log: log, firstRecord: src.end()}
	if err := c.run(ctx); err != nil {
		return Result{}, errors.Join(err, t.eachFile(os.Remove))
	}
	c.result.Queues = len(src.queues)
	return c.result, t.release()
}

type conversion struct {
	Options
	*source
	cfg         store.Config
	log         *zap.Logger
	firstRecord int64 // Its offset in the old log.
	result      Result
}

// run writes the store that Apache RocketMQ would have without DLedger, and takes it over.
func (c *conversion) run(ctx context.Context) error {
	if err := copyConfig(filepath.Join(c.Root, "config"), filepath.Join(c.cfg.Root, "config")); err != nil {
		return fmt.Errorf("copy the config folder of %s: %w", c.Root, err)
	}
	// The new log starts above the old one, so that an old offset never names another message.
	size := c.cfg.SegmentSize
	_, dirs := c.cfg.LogDirs()
	limits := func() (root, other int) { return c.cfg.Retention.MaxUsed, c.cfg.Retention.CleanForced }
	folders := logdir.New(logdir.Config{Dirs: dirs, Root: c.cfg.Root, Limits: limits}, vfs.OS{}, clock.Real{})
	w := &logWriter{
		folders: folders, segmentSize: size, position: (c.end() + size - 1) / size * size,
		halves: map[int64]int64{},
	}
	if err := errors.Join(c.copyLog(ctx, w), w.close()); err != nil {
		return err
	}
	if err := writeQueues(c.source, c.firstRecord, c.cfg, c.log); err != nil {
		return err
	}
	c.cfg.Replicated = false
	// The take-over reads the compacted topics through a link, which a later export must not follow.
	link := filepath.Join(c.cfg.Root, "compaction")
	compacted, err := filepath.Abs(filepath.Join(c.Root, "compaction"))
	if err == nil {
		err = errors.Join(os.RemoveAll(link), os.Symlink(compacted, link))
	}
	if err != nil {
		return err
	}
	st, err := store.Open(c.cfg, vfs.OS{}, clock.Real{}, c.log)
	if err == nil {
		err = st.Close()
	}
	return errors.Join(err, os.Remove(link))
}

// copyLog copies the committed records. DLedger's checkpoint lags by seconds after a crash, so the
// consume queues, which receive only committed records, count as proof too.
func (c *conversion) copyLog(ctx context.Context, w *logWriter) error {
	s := &scanner{index: -1}
	s.visit = func(offset int64, v *message.View) error {
		c.firstRecord = min(c.firstRecord, offset)
		if s.index > c.committedIndex && offset >= c.dispatched && !c.Tail {
			c.result.Skipped++
			return nil
		}
		c.result.Records++
		return errors.Join(ctx.Err(), w.append(offset, v))
	}
	if err := w.nextSegment(); err != nil {
		return err
	}
	for i, f := range c.segments {
		c.log.Info("importing", zap.String("file", f.path), zap.Int("remaining", len(c.segments)-i-1))
		file, err := os.Open(f.path)
		if err != nil {
			return err
		}
		err = s.scan(bufio.NewReaderSize(file, bufferSize), f, f.base >= c.divide)
		_ = file.Close()
		if errors.Is(err, errEnd) {
			break
		}
		if err != nil {
			return err
		}
	}
	if s.index < c.committedIndex || s.position < max(c.dispatched, c.divide) {
		return fmt.Errorf("committed entries are unreadable from offset %d, after index %d: %w",
			s.position, s.index, errDamaged)
	}
	return nil
}

// copyConfig copies a folder, and keeps the permissions because it may hold credentials.
func copyConfig(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Stat(filepath.Join(from, name))
		if err != nil {
			return err
		}
		if info.IsDir() {
			return os.MkdirAll(filepath.Join(to, name), info.Mode().Perm()|0o700)
		}
		data, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, name), data, info.Mode().Perm()|0o600)
	})
}
