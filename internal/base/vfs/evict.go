package vfs

// A failed writeback leaves its pages in the cache, where they count as clean and outlive the process. Reads
// then show what the disk lacks. Worse, ext4 leaves a new extent marked as unwritten, and takes that mark
// from the cached pages. Later writes to those pages reach the disk, and their sync succeeds, but the extent
// reads as zeros once they have left the cache.
//
// So whoever goes on writing in a file that an earlier process may have failed to sync must first evict the
// part that was not known to be durable. Dirty pages stay, which is safe if nothing was written after a
// sync had failed: a failure that no sync has reported yet fails the next one.

// EvictionUnit is the size of the largest folio where pages have 4 KiB. The kernel evicts only whole folios.
const EvictionUnit = 2 << 20

// Evict drops the clean pages of f from the page cache, from the EvictionUnit that holds an offset to the end of
// the file. They must not be mapped.
func Evict(f File, offset int64) { f.DontNeed(offset-offset%EvictionUnit, 0) }

// EvictFile is Evict for a file that is not open.
func EvictFile(fsys FS, path string, offset int64) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	Evict(f, offset)
	return f.Close()
}
