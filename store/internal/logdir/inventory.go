package logdir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// inventoryFile is in the store's root, because a Java broker refuses other files among segments.
const inventoryFile = "castor.segments"

// inventory holds the base offsets of the segments in each folder. Without it, a log that lacks its
// oldest or its newest segment would look complete.
type inventory struct {
	Folders map[string][]int64 `json:"folders"`
}

func (s *Set) inventoryPath() string { return filepath.Join(s.cfg.Root, inventoryFile) }

func (s *Set) readLocked() (inv inventory, err error) {
	s.recorded = nil
	if s.cfg.Root == "" {
		return inv, nil
	}
	text, err := s.fs.ReadFile(s.inventoryPath())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return inv, nil
	case err != nil:
		return inv, err
	case s.cfg.TakeOver:
		s.recorded = []byte{}
		return inv, nil
	case json.Unmarshal(text, &inv) != nil || len(inv.Folders) == 0:
		return inv, fmt.Errorf("commit log: %s is damaged: check that all disks are mounted, then delete it",
			s.inventoryPath())
	}
	s.recorded = text
	return inv, nil
}

// checkInventoryLocked reports missing segments and folders, and marks the listed segments. A folder
// that holds a segment is mounted.
func (s *Set) checkInventoryLocked(list *Listing, absent []string) error {
	inv, err := s.readLocked()
	if err != nil && s.cfg.Replicated && len(s.emptyLocked()) == 0 {
		list.InventoryErr = err
		s.recorded = []byte{}
		return nil
	} else if err != nil {
		return err
	}
	files := list.Segments
	held := s.inventoryLocked(nil).Folders
	var errs []error
	listed := map[int64]bool{}
	for _, dir := range slices.Sorted(maps.Keys(inv.Folders)) {
		var missing []int64
		for _, base := range inv.Folders[dir] {
			listed[base] = true
			if s.paths[base] == "" {
				missing = append(missing, base)
			}
		}
		if len(missing) == 0 {
			continue
		}
		advice := "mount its disk or restore the files, or delete that list if it is an old copy"
		if s.folder(dir) == nil {
			advice = "name it in storePathCommitLog or readOnlyCommitLogStorePaths, or move the files"
		}
		err := fmt.Errorf("commit log: segments of %s are missing (%d, the first is %020d; see %s)",
			dir, len(missing), missing[0], s.inventoryPath())
		if s.cfg.Replicated && len(held[dir]) > 0 {
			list.InventoryErr = errors.Join(list.InventoryErr, err)
		} else {
			errs = append(errs, fmt.Errorf("%w: %s", err, advice))
		}
	}
	if len(errs) > 0 {
		return errors.Join(errs...)
	}
	for i := range files {
		files[i].Listed = listed[files[i].Base]
	}
	javaMadeAll := s.cfg.TakeOver && len(s.folders) > 1 // Java creates all its folders at its start.
	for _, dir := range absent {
		if _, known := inv.Folders[filepath.Clean(dir)]; known || javaMadeAll {
			return fmt.Errorf("commit log: the folder %s is missing: mount its disk, or create it on a new one", dir)
		}
	}
	return nil
}

// Save brings the inventory up to date. On a full disk it leaves that to a later call.
func (s *Set) Save() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.saved {
		return nil
	}
	return s.writeOrDropLocked(nil)
}

func (s *Set) inventoryLocked(without []int64) inventory {
	inv := inventory{Folders: map[string][]int64{}}
	for _, f := range s.folders {
		inv.Folders[filepath.Clean(f.path)] = []int64{}
	}
	paths := maps.Clone(s.paths)
	for _, base := range without {
		delete(paths, base)
	}
	for _, base := range slices.Sorted(maps.Keys(paths)) {
		dir := filepath.Dir(paths[base])
		inv.Folders[dir] = append(inv.Folders[dir], base)
	}
	return inv
}

// writeLocked lists all segments except the given ones. A log in one folder keeps no inventory.
func (s *Set) writeLocked(without []int64) error {
	if len(s.folders) == 1 || s.cfg.Root == "" {
		return s.dropLocked()
	}
	text, err := json.Marshal(s.inventoryLocked(without))
	if err == nil && !bytes.Equal(text, s.recorded) {
		s.recorded = []byte{}
		err = s.fs.WriteFileAtomic(s.inventoryPath(), text)
	}
	s.saved = err == nil
	if s.saved {
		s.recorded = text
	}
	return err
}

// writeOrDropLocked is for the start and for retention, both of which must work on a full disk.
func (s *Set) writeOrDropLocked(without []int64) error {
	err := s.writeLocked(without)
	if vfs.NoSpace(err) {
		return s.dropLocked()
	}
	return err
}

func (s *Set) dropLocked() error {
	if s.recorded == nil {
		return nil
	}
	if err := s.fs.Remove(s.inventoryPath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.fs.SyncDir(s.cfg.Root); err != nil {
		return err
	}
	s.recorded = nil
	return nil
}
