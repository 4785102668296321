package store

import (
	"fmt"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store/internal/checkpoint"
)

// Level returns the highest format level of which the store may hold data. It is at least
// format.Oldest once Open has returned.
func (s *Store) Level() format.Level { return s.dir.Level() }

// RaiseLevel durably records that the store may hold data of the given level. Call it before such
// data is written. It costs one atomic load if the store has reached the level, and syncs a file
// otherwise. In a replica group, the level must be one that the group has reached.
func (s *Store) RaiseLevel(level format.Level) error { return s.dir.RaiseLevel(level) }

// IsOld reports whether an earlier release has left a store below format.Oldest, which Open would raise.
// It changes nothing.
func IsOld(cfg Config, fsys vfs.FS) bool {
	dir := cfg.closedDir(fsys)
	last, err := checkpoint.Read(dir)
	return err == nil && dir.LoadLevel(last.Level) == nil && dir.Level() < format.Oldest
}

// rise takes a recovered store to a level at which it can serve. fromJava says that a Java broker has
// written it last, so there is no earlier release to which its group could return.
//
// Recovery reads the level as the store's history: it says which files a start may expect and trust.
// So the level rises only after recovery and import have ended, and after those files are saved.
func (s *Store) rise(fromJava bool) error {
	level := format.Oldest
	if fromJava {
		level = format.Current
	}
	if s.Level() < format.Oldest && s.Log.End() > 0 {
		err := s.derived.Save(true)
		if vfs.NoSpace(err) && s.dir.ReleaseReserve() == nil {
			err = s.derived.Save(true)
		}
		if err != nil {
			return fmt.Errorf("save the store before it rises from format level %d: %w", s.Level(), err)
		}
	}
	return s.RaiseLevel(level)
}
