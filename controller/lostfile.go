package controller

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"go.etcd.io/raft/v3"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// A member learns that it has lost its log from memberFile beside an empty log, from the state's
// record of who has joined (begin.go), or from a running member that has heard more from it than
// its file holds (promise). It then rejoins as rejoin.go describes.

const (
	// memberFile is an empty file which says that the folder has had a log. Without it, a member
	// whose storageFile is removed or emptied would take itself for new, and could found a quorum.
	memberFile = "raft.member"
	// asideFile is the last storageFile that was damaged or outdated.
	asideFile = "raft.db.aside"
)

// openMemberStorage is openStorage for a member that may have lost its log. One that has peers sets a
// damaged file aside. One that is alone gets an error with the remedy.
func openMemberStorage(dir string, alone bool, log *zap.Logger) (*storage, error) {
	s, err := openStorage(dir)
	if err == nil && alone && s.hasLostLog() {
		_ = s.close() // It is empty.
		err = fmt.Errorf("controller storage %s: %w: it is missing or empty", s.file.Path, ErrDamaged)
	}
	switch {
	case !errors.Is(err, ErrDamaged):
		return s, err
	case alone:
		return nil, fmt.Errorf("%w; no other controller has a copy: empty the folder %s (see docs/operate/recovery.md)",
			err, dir)
	}
	log.Error("the damaged raft.db is set aside, and this controller will rejoin its quorum", zap.Error(err))
	s = newStorage(dir)
	return s, s.setAside()
}

func (s *storage) path(name string) string { return filepath.Join(filepath.Dir(s.file.Path), name) }

func (s *storage) hasMark() bool {
	_, err := vfs.OS{}.Stat(s.path(memberFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// hasLostLog reports whether the folder has had a log, and has none now.
func (s *storage) hasLostLog() bool { return s.empty() && s.hasMark() }

// mark creates memberFile.
func (s *storage) mark() error {
	if s.hasMark() {
		return nil
	}
	return vfs.OS{}.WriteFileAtomic(s.path(memberFile), nil)
}

// setAside replaces the file with an empty one. The mark comes first, so hasLostLog holds after a crash.
func (s *storage) setAside() error {
	err := errors.Join(s.mark(), s.file.Close())
	if err == nil {
		err = vfs.OS{}.Rename(s.file.Path, s.path(asideFile))
	}
	if err == nil {
		s.cluster.Store(0)
		s.MemoryStorage = raft.NewMemoryStorage()
		s.self = 0
		s.bytes = 0
		s.present = nil
		err = s.withReserve(func() error { return s.file.Open(s.load) })
	}
	if err != nil {
		return fmt.Errorf("cannot set the damaged or outdated raft.db aside, "+
			"so this controller cannot rejoin its quorum: %w", err)
	}
	return nil
}
