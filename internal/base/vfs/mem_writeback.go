package vfs

import (
	"maps"
	"strings"
)

// failedBlock is a cached block that counts as clean, although its writeback has failed.
type failedBlock struct {
	onDisk []byte // It is nil for zeros.
	// unwritten means that the disk has never held the block. It then ignores further writes too.
	unwritten bool
}

// FailWriteback does to a file what ext4 does when its writeback fails. The writes since the last sync stay
// readable, but no later sync stores them. In a block that was never synced before, later writes are lost too,
// although their sync succeeds. DontNeed ends both, and shows what the disk holds. A Hook may call it.
func (m *Mem) FailWriteback(path string) error {
	m.disk.mu.Lock()
	defer m.disk.mu.Unlock()
	ino, err := m.disk.findFileLocked(path)
	if err != nil { // A Hook gets the name under which a file was opened.
		ino, err = m.disk.findFileLocked(strings.TrimSuffix(path, TempSuffix))
	}
	if err != nil {
		return pathError(OpSyncData, path, err)
	}
	if ino.failed == nil {
		ino.failed = map[int64]failedBlock{}
	}
	for i, before := range ino.before {
		ino.failed[i] = failedBlock{onDisk: before, unwritten: before == nil}
	}
	clear(ino.before)
	return nil
}

// LoseUnsynced is FailWriteback, after which the kernel evicts the pages at once. A Hook may call it.
func (m *Mem) LoseUnsynced(path string) error {
	f, err := m.disk.Open(path)
	if err != nil {
		return err
	}
	err = m.FailWriteback(path)
	f.DontNeed(0, 0)
	_ = f.Close() // It was open, so this cannot fail.
	return err
}

// DontNeed evicts the whole blocks in the range that have not changed since their writeback failed. Other blocks
// read the same with or without a cache.
func (f *memFile) DontNeed(off, n int64) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	for i, failed := range f.ino.failed {
		at := i * memBlock
		endsInRange := n == 0 || at+memBlock <= off+n
		isInRange := at >= off && endsInRange
		if _, isDirty := f.ino.before[i]; isDirty || !isInRange || f.closed {
			continue
		}
		block := make([]byte, min(memBlock, f.ino.size-at))
		copy(block, failed.onDisk)
		if f.disk.data.write(block, f.ino.start+at) == nil {
			delete(f.ino.failed, i)
		}
	}
}

// markSynced records a sync that has succeeded.
func (i *inode) markSynced() {
	maps.DeleteFunc(i.failed, func(block int64, failed failedBlock) bool {
		_, isDirty := i.before[block]
		return isDirty && !failed.unwritten
	})
	clear(i.before)
	i.syncedSize = i.size
}
