package store

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/queue"
)

// Dir returns a path below the root.
func (s *Store) Dir(elem ...string) string { return s.dir.Path(elem...) }

// ReserveFS returns the store's file system, with a WriteFileAtomic that draws on the reserve when
// the disk is full. It is for the small files without which a broker cannot start or be elected.
func (s *Store) ReserveFS() vfs.FS { return s.dir.ReserveFS() }

// LogDirs returns all folders of the commit log, and those of them that may get new segments.
func (c Config) LogDirs() (all, writable []string) {
	set := logdir.New(c.logFolders(), nil, nil)
	return set.All(), set.Writable()
}

func (c Config) logFolders() logdir.Config {
	return logdir.Config{
		Dirs: append([]string{c.CommitLogDir}, c.MoreCommitLogDirs...), ReadOnly: c.ReadOnlyCommitLogDirs, Root: c.Root,
		Replicated: c.Replicated,
	}
}

func (c Config) stateFile() string { return cmp.Or(c.StateFile, filepath.Join(c.Root, "state.db")) }

func (c Config) index() index.Config {
	return index.Config{Dir: filepath.Join(c.Root, layout.IndexDir), Slots: c.IndexSlots, Entries: c.IndexItems}
}

// closedDir is for tools that do not open the store.
func (c Config) closedDir(fsys vfs.FS) *layout.Dir { return &layout.Dir{Root: c.Root, FS: fsys} }

// loadLevel reads the format level with the help of its copy in the checkpoint.
func loadLevel(dir *layout.Dir) error {
	last, _ := checkpoint.Read(dir) // Opening the store reports a file that cannot be read.
	return dir.LoadLevel(last.Level)
}

// segmentSizeOn prefers the checkpoint to the files, one of which may have been cut.
func (c Config) segmentSizeOn(fsys vfs.FS) int64 {
	dir := c.closedDir(fsys)
	last, _ := checkpoint.Read(dir) // Opening the store reports a file that cannot be read.
	if last.SegmentSize > 0 && last.Soft > 0 && !dir.LastUsedByJava() {
		return last.SegmentSize
	}
	dirs, _ := c.LogDirs()
	return layout.SegmentSize(fsys, dirs, c.SegmentSize)
}

// closedLogConfig is for tools that read the log without opening the store.
func closedLogConfig(cfg Config, fsys vfs.FS) commitlog.Config {
	folders := cfg.logFolders()
	folders.TakeOver = cfg.closedDir(fsys).LastUsedByJava()
	return commitlog.Config{Folders: logdir.New(folders, fsys, clock.Real{}), SegmentSize: cfg.SegmentSize}
}

// existingLayout returns cfg with the file sizes of the store, for tools that may not have the
// broker's configuration. It fails if there is no store.
func existingLayout(cfg Config, fsys vfs.FS) (Config, error) {
	folders := closedLogConfig(cfg, fsys).Folders
	list, err := folders.Load()
	if err != nil {
		return cfg, err
	}
	if len(list.Segments) == 0 {
		if _, err := fsys.Stat(cfg.CommitLogDir); err != nil {
			return cfg, fmt.Errorf("no store: look for the commit log: %w", err)
		}
		return cfg, fmt.Errorf("no store: %s is empty", folders)
	}
	cfg.SegmentSize = cfg.segmentSizeOn(fsys)
	queues := filepath.Join(cfg.Root, layout.QueuesDir)
	cfg.QueueFile = cmp.Or(layout.QueueFileSize(fsys, queues, queue.UnitSize), cfg.QueueFile)
	return cfg, nil
}

// indexMatches tells whether the index files have the configured size. Their dimensions cannot be
// derived from it, and opening them with wrong ones would set them aside.
func indexMatches(cfg Config, fsys vfs.FS) bool {
	want := cfg.index().FileSize()
	entries, _ := fsys.ReadDir(cfg.index().Dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && filepath.Ext(e.Name()) == "" && info.Size() != want {
			return false
		}
	}
	return true
}
