package store

import (
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/vfs"
)

// reserveFile occupies Config.ReserveBytes of the disk.
const reserveFile = "castor.reserve"

// ReserveFS returns the store's file system, with a WriteFileAtomic that draws on the reserve when
// the disk is full. It is for the small files without which a broker cannot start or be elected.
func (s *Store) ReserveFS() vfs.FS { return vfs.WithReserve(s.fs, s.Dir(reserveFile)) }

// saveForDeletion makes the checkpoint that a deletion needs. A follower that catches up can fill its
// disk before any checkpoint covers the oldest segment. The reserve is then the only room for one.
func (s *Store) saveForDeletion() error {
	err := s.save(true)
	if vfs.NoSpace(err) && s.segmentBase(s.kept().hard) <= s.Log.Min() &&
		vfs.ReleaseReserve(s.fs, s.Dir(reserveFile), s.cfg.ReserveBytes) == nil {
		return s.save(true)
	}
	return err
}

// writeAbort writes the file that tells a Java broker that the store was not closed. Castor relies
// on its checkpoint instead, so on a full disk the file is left to restoreReserve.
func (s *Store) writeAbort() error {
	return ignoreNoSpace(s.ReserveFS().WriteFileAtomic(s.Dir(abortFile), []byte(abortOwn)))
}

// restoreReserve writes the abort file, the inventory of segments and the reserve if they are
// incomplete and there is room.
func (s *Store) restoreReserve() {
	_, err := s.fs.Stat(s.Dir(abortFile))
	if err != nil {
		err = s.writeAbort()
	}
	if err == nil {
		err = s.folders.Save()
	}
	if err == nil && s.cfg.ReserveBytes > 0 {
		err = vfs.FillReserve(s.fs, s.Dir(reserveFile), s.cfg.ReserveBytes)
	}
	if ignoreNoSpace(err) != nil {
		s.log.Warn("no space could be reserved for a start on a full disk", zap.Error(err))
	}
}

// checkDisk refuses sends if the disk is too full, without deleting anything.
func (s *Store) checkDisk() { s.decideNow(&s.live.Load().retention, false) }

// ignoreNoSpace is for writes that stay pending and are repeated later.
func ignoreNoSpace(err error) error {
	if vfs.NoSpace(err) {
		return nil
	}
	return err
}
