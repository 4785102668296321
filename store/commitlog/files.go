package commitlog

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/internal/logdir"
)

// load opens every segment file. It removes the leftovers of a crash only if the log is complete.
func (l *Log) load() (segs []*segment, err error) {
	list, err := l.cfg.Folders.Load()
	if err != nil {
		return nil, err
	}
	if list.InventoryErr != nil {
		l.log.Warn("castor.segments, the list of commit log segments, is damaged or outdated, and is written again",
			zap.Error(list.InventoryErr))
	}
	for _, path := range list.Foreign {
		l.log.Warn("a file in the commit log's folder is not a segment, and is ignored", zap.String("file", path))
	}
	whole, err := l.checkFiles(list.Segments)
	if err != nil {
		return nil, err
	}
	for _, f := range list.Segments[whole:] {
		list.Temporary = append(list.Temporary, f.Path)
	}
	for _, path := range list.Temporary {
		if err := errors.Join(l.fs.Remove(path), l.fs.SyncDir(filepath.Dir(path))); err != nil {
			return nil, err
		}
	}
	if whole < len(list.Segments) {
		if _, err := l.cfg.Folders.Load(); err != nil {
			return nil, err
		}
	}
	for _, f := range list.Segments[:whole] {
		file, err := l.fs.Open(f.Path)
		if err != nil {
			_ = closeAll(segs)
			return nil, fmt.Errorf("commit log: open a segment: %w", err)
		}
		l.cfg.Folders.Watch(f.Base, file)
		segs = append(segs, l.newSegment(file, f.Path, f.Base))
	}
	return segs, nil
}

// checkFiles returns the number of whole segments. A gap or a file of another size is damage,
// except for an empty last file, which a crash of a Java broker can leave.
func (l *Log) checkFiles(files []logdir.File) (whole int, err error) {
	for i, f := range files {
		info, err := l.fs.Stat(f.Path)
		switch {
		case err != nil:
			return 0, fmt.Errorf("commit log: open a segment: %w", err)
		case info.Size() == 0 && i == len(files)-1 && !f.Listed:
			return i, nil
		case info.Size() != l.cfg.SegmentSize:
			return 0, fmt.Errorf("commit log: %s has %d bytes, mappedFileSizeCommitLog is %d: "+
				"restore the file, or the earlier setting", f.Path, info.Size(), l.cfg.SegmentSize)
		case i > 0 && f.Base != files[i-1].Base+l.cfg.SegmentSize:
			return 0, errors.Join(fmt.Errorf("commit log: %s does not follow %s: a segment between them is "+
				"missing; restore %020d or a backup, or give it up with `castor store accept-loss -c FILE`",
				f.Path, files[i-1].Path, files[i-1].Base+l.cfg.SegmentSize), l.suspectFolders())
		}
	}
	return len(files), nil
}

// suspectFolders names the folders that may be unmounted disks, or returns nil.
func (l *Log) suspectFolders() error {
	dirs := l.cfg.Folders.Unverified()
	if len(dirs) == 0 {
		return nil
	}
	return fmt.Errorf("there are no segments in %s: mount the disk, or, if the folder is new, start once without it",
		strings.Join(dirs, ", "))
}

// createSegment makes a file of the full size. It is allocated under a temporary name and then
// renamed, so that a crash leaves either nothing or a whole segment.
func (l *Log) createSegment(base int64) (*segment, error) {
	var skipped error
	for _, dir := range l.cfg.Folders.Candidates(base, l.cfg.SegmentSize) {
		s, err := l.allocate(filepath.Join(dir, fileName(base)), base)
		l.cfg.Folders.NoteAllocation(dir, l.cfg.SegmentSize, err)
		if err != nil {
			skipped = errors.Join(skipped, err)
			continue
		}
		if err := l.cfg.Folders.Add(base, s.path, s.file); err != nil {
			return nil, errors.Join(err, l.discard(s))
		}
		if skipped != nil {
			l.log.Warn("a folder of the commit log was skipped when a new segment was created; check its disk",
				zap.String("used", dir), zap.Error(skipped))
		}
		return s, nil
	}
	return nil, skipped
}

func (l *Log) allocate(path string, base int64) (*segment, error) {
	f, err := l.fs.Create(path + vfs.TempSuffix)
	if err != nil {
		return nil, err
	}
	s := l.newSegment(f, path, base)
	if err = f.Allocate(0, l.cfg.SegmentSize); err == nil {
		err = f.SyncData() // The size must be durable before the name is.
	}
	if err == nil {
		err = s.mapIt()
	}
	if err == nil {
		err = l.fs.Rename(path+vfs.TempSuffix, path)
	}
	if err != nil {
		_ = s.close()
		_ = l.fs.Remove(path + vfs.TempSuffix)
		return nil, err
	}
	return s, nil
}

// removeExpiredLocked removes the files of expired segments. The caller holds removing.
func (l *Log) removeExpiredLocked() error {
	err := l.cfg.Folders.Remove(l.expired...)
	if err == nil {
		l.expired = nil
	}
	return err
}

// UnfreedIn is the part of Unfreed that is in one folder.
func (l *Log) UnfreedIn(dir string) (bytes int64) {
	l.list.Lock()
	defer l.list.Unlock()
	for _, d := range l.deleted {
		if filepath.Dir(d.s.path) == filepath.Clean(dir) {
			bytes += l.cfg.SegmentSize
		}
	}
	return bytes
}
