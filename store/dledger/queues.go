package dledger

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sort"
	"strconv"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
)

type queueKey struct {
	topic string
	id    int32
}

// queueEnd is the next offset of a consume queue and its last unit. It is zero for an unused queue.
type queueEnd struct {
	next int64
	last queue.Unit
}

func readQueues(dir string) (map[queueKey]queueEnd, error) {
	queues := map[queueKey]queueEnd{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		hasNoQueues := name == "." && errors.Is(err, fs.ErrNotExist)
		if err != nil && !hasNoQueues {
			return err
		}
		id, err := strconv.ParseUint(path.Base(name), 10, 16)
		if err != nil || !e.IsDir() || path.Dir(name) == "." {
			return nil
		}
		queues[queueKey{path.Dir(name), int32(id)}], err = readQueue(filepath.Join(dir, name))
		return cmp.Or(err, fs.SkipDir)
	})
	return queues, err
}

func readQueue(dir string) (end queueEnd, err error) {
	files, err := listSegments(dir)
	for _, f := range slices.Backward(files) {
		if end, err = readQueueFile(f); err != nil || end.next > 0 {
			break
		}
	}
	return end, err
}

func readQueueFile(s segment) (end queueEnd, err error) {
	f, err := os.Open(s.path)
	if err != nil {
		return end, err
	}
	unit := func(i int) queue.Unit {
		var b [queue.UnitSize]byte
		_, readErr := f.ReadAt(b[:], int64(i)*queue.UnitSize)
		err = cmp.Or(err, readErr)
		return queue.Unit{Phy: int64(be.Uint64(b[:])), Size: int32(be.Uint32(b[8:]))}
	}
	n := sort.Search(int(s.size/queue.UnitSize), func(i int) bool { return unit(i).Size <= 0 })
	if n > 0 && !unit(n-1).Filler() {
		end = queueEnd{s.base/queue.UnitSize + int64(n), unit(n - 1)}
	}
	return end, errors.Join(err, f.Close())
}

// writeQueues preserves the offsets of queues whose messages have all expired. The other queues get
// only their folder, which tells the store that their topic was not deleted.
func writeQueues(s *source, firstRecord int64, cfg store.Config, log *zap.Logger) error {
	dir := filepath.Join(cfg.Root, "consumequeue")
	set, err := queue.Open(queue.Config{Dir: dir, FileSize: cfg.QueueFile}, vfs.OS{}, log)
	if err != nil {
		return err
	}
	defer set.Close()
	for key, end := range s.queues {
		if end.next > 0 && end.last.Phy < firstRecord {
			err = set.Preset(key.topic, key.id, end.next, end.last)
		} else {
			err = vfs.OS{}.MkdirAll(filepath.Join(dir, key.topic, strconv.Itoa(int(key.id))))
		}
		if err != nil {
			return err
		}
	}
	_, err = set.Flush(true, s.end())
	return err
}
