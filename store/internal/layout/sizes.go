package layout

import (
	"maps"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

// minSegmentSize is the lowest value of mappedFileSizeCommitLog.
const minSegmentSize = 4096

// CommonFileSize returns the size of the files in dirs that are named by their offset, and their
// paths. The size is 0 unless all sizes and names agree. Empty files are ignored.
func CommonFileSize(fsys vfs.FS, dirs ...string) (size int64, paths []string) {
	files := map[int64]string{}
	for _, dir := range dirs {
		entries, _ := fsys.ReadDir(dir) // Opening the store reports a folder that cannot be read.
		for _, e := range entries {
			if base, err := strconv.ParseInt(e.Name(), 10, 64); err == nil && len(e.Name()) == 20 {
				files[base] = filepath.Join(dir, e.Name())
			}
		}
	}
	var next int64
	for _, base := range slices.Sorted(maps.Keys(files)) {
		path := files[base]
		info, err := fsys.Stat(path)
		if err != nil || info.Size() == 0 {
			continue
		}
		continues := info.Size() == size && base == next
		breaksSequence := size != 0 && !continues
		if base%info.Size() != 0 || breaksSequence {
			return 0, nil
		}
		size = info.Size()
		next = base + info.Size()
		paths = append(paths, path)
	}
	return size, paths
}

// SegmentSize returns the size of the existing segments, or the configured size if there are none
// or they look damaged.
func SegmentSize(fsys vfs.FS, dirs []string, configured int64) int64 {
	size, paths := CommonFileSize(fsys, dirs...)
	if size < minSegmentSize || size == configured {
		return configured
	}
	if len(paths) == 1 && !endsUnused(fsys, paths[0], size) {
		return configured
	}
	return size
}

// endsUnused tells a whole segment from one that was truncated in the middle of its records.
func endsUnused(fsys vfs.FS, path string, size int64) bool {
	f, err := fsys.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }()
	var tail, zeros [message.BlankSize]byte
	_, err = f.ReadAt(tail[:], size-message.BlankSize)
	return err == nil && tail == zeros
}

// QueueFileSize returns the size of the files of the queues below dir, or 0 if there are none.
func QueueFileSize(fsys vfs.FS, dir string, unitSize int64) int64 {
	topics, _ := fsys.ReadDir(dir)
	for _, topic := range topics {
		ids, _ := fsys.ReadDir(filepath.Join(dir, topic.Name()))
		for _, id := range ids {
			size, _ := CommonFileSize(fsys, filepath.Join(dir, topic.Name(), id.Name()))
			if size > 0 && size%unitSize == 0 {
				return size
			}
		}
	}
	return 0
}
