package logdir

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
)

// failureMemoryMs is how long the free space of a folder does not count after a failed allocation.
const failureMemoryMs = 60_000

// Usage describes the disk of one folder.
type Usage struct {
	Dir         string
	Disk        string // It is equal for folders on one file system.
	Total, Free int64
	ReadOnly    bool
	Failed      bool  // An allocation has failed recently.
	Err         error // The disk could not be measured.

	wasFull bool // A lack of space explains Failed, so Free shows whether the disk has recovered.
}

// Percent returns the used part of the disk, rounded up.
func (u Usage) Percent() int {
	if u.Total <= 0 {
		return 0
	}
	return int((100*max(0, u.Total-u.Free) + u.Total - 1) / u.Total)
}

// Measure returns the usage of the disk that holds dir.
func (s *Set) Measure(dir string) Usage {
	u := Usage{Dir: dir}
	u.Total, u.Free, u.Err = s.fs.Usage(dir)
	if u.Err != nil || len(s.folders) == 1 {
		return u
	}
	u.Disk = fmt.Sprint("size ", u.Total) // For file systems without device numbers.
	if info, err := s.fs.Stat(dir); err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			u.Disk = fmt.Sprint("device ", stat.Dev)
		}
	}
	return u
}

// Usage measures every folder.
func (s *Set) Usage() []Usage {
	all := make([]Usage, len(s.folders))
	for i, f := range s.folders {
		all[i] = s.Measure(f.path)
		failedMs := f.failedMs.Load()
		all[i].wasFull = f.wasFull.Load()
		all[i].ReadOnly = f.readOnly
		all[i].Failed = failedMs != 0 && s.clk.NowMs()-failedMs < failureMemoryMs
	}
	return all
}

// NoteAllocation records the outcome of an attempt to allocate a segment in one of the folders.
func (s *Set) NoteAllocation(dir string, segmentSize int64, err error) {
	var failedMs int64
	if err != nil {
		failedMs = s.clk.NowMs()
		u := s.Measure(dir)
		s.folder(dir).wasFull.Store(u.Err == nil && u.Free < segmentSize)
	}
	s.folder(dir).failedMs.Store(failedMs)
}

// Candidates returns the folders in which to try a new segment, in order. Folders within their
// limit take turns as in Java. The others follow, emptiest first.
func (s *Set) Candidates(base, segmentSize int64) []string {
	s.mu.Lock()
	leftover := s.paths[base]
	s.mu.Unlock()
	if leftover != "" { // A file that could not be removed is replaced, so that it has no duplicate.
		return []string{filepath.Dir(leftover)}
	}
	if dirs := s.Writable(); len(dirs) <= 1 {
		return dirs
	}
	rootLimit := 100
	limit := 100
	if s.cfg.Limits != nil {
		rootLimit, limit = s.cfg.Limits()
	}
	rootDisk := s.Measure(s.cfg.Root).Disk
	var dirs []string
	var full []Usage
	for _, u := range s.Usage() {
		crowdsRoot := u.Disk == rootDisk && u.Percent() > rootLimit
		switch {
		case u.ReadOnly:
		case u.Err != nil || u.Percent() > limit || crowdsRoot:
			full = append(full, u)
		default:
			dirs = append(dirs, u.Dir)
		}
	}
	dirs = rotate(dirs, base/segmentSize)
	full = rotate(full, base/segmentSize)
	slices.SortStableFunc(full, func(a, b Usage) int { return cmp.Compare(a.Percent(), b.Percent()) })
	for _, u := range full {
		dirs = append(dirs, u.Dir)
	}
	return dirs
}

func rotate[T any](list []T, n int64) []T {
	n %= max(1, int64(len(list)))
	return slices.Concat(list[n:], list[:n])
}

// PercentUsed returns how full the log is as a whole. That is the usage of the emptiest disk that
// can take a segment or, if there is none, of the fullest writable one.
func PercentUsed(all []Usage, segmentSize int64) int {
	emptiest := 100
	fullest := 0
	for _, u := range all {
		if u.ReadOnly || u.Err != nil {
			continue
		}
		fullest = max(fullest, u.Percent())
		works := !u.Failed || u.wasFull
		if works && u.Free >= segmentSize {
			emptiest = min(emptiest, u.Percent())
		}
	}
	return min(emptiest, fullest)
}

// Capacity adds up the disks, each once. Free space that the log cannot use is left out of both
// sums. It fails only if no disk could be measured.
func Capacity(all []Usage) (total, free int64, err error) {
	disks := map[string]Usage{}
	for _, u := range all {
		_, seen := disks[u.Disk]
		addsNothing := seen && u.ReadOnly
		if u.Err == nil && !addsNothing {
			disks[u.Disk] = u
		}
	}
	if len(disks) == 0 {
		return 0, 0, all[0].Err
	}
	for _, u := range disks {
		if u.ReadOnly {
			u.Total -= u.Free
			u.Free = 0
		}
		total += u.Total
		free += u.Free
	}
	return total, free, nil
}
