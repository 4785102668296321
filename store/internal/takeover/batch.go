package takeover

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sort"
	"strconv"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/units"
)

// A Java broker keeps the queues of a BatchCQ topic in other files (BatchConsumeQueue). Both
// brokers build their own kind from the log. Only the end of a queue whose messages have all
// expired is not in the log, and has to be handed over.
const (
	batchQueueDir = "batchconsumequeue"
	// batchFileSize is the default of mapperFileSizeBatchConsumeQueue.
	batchFileSize = 300_000 * batchUnitSize

	// A unit begins with the log offset of a record.
	batchUnitSize = 46
	batchSizeAt   = 8  // int32, of the record
	batchBaseAt   = 28 // int64, the queue offset of its first message
	batchCountAt  = 36 // int16
)

// checkBatchQueues names the files that are too short to tell the end of their queue. Java gives
// all files one size, which is a multiple of the unit, and leaves a file empty until it is mapped.
func checkBatchQueues(fsys vfs.FS, root string) (failures error) {
	sizes := map[string]int64{}
	whole := int64(0)
	var visit func(dir string, depth int)
	visit = func(dir string, depth int) {
		entries, err := fsys.ReadDir(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			failures = errors.Join(failures, err)
		}
		for _, e := range entries {
			path := filepath.Join(dir, e.Name())
			if _, notOffset := strconv.ParseInt(e.Name(), 10, 64); e.IsDir() && depth > 0 {
				visit(path, depth-1)
			} else if info, err := e.Info(); err == nil && depth == 0 && notOffset == nil && info.Size() > 0 {
				sizes[path] = info.Size()
				whole = max(whole, info.Size())
			}
		}
	}
	visit(filepath.Join(root, batchQueueDir), 2) // The folders of topics hold those of queues.
	for _, path := range slices.Sorted(maps.Keys(sizes)) {
		if size := sizes[path]; size < whole || size%batchUnitSize != 0 {
			failures = errors.Join(failures, fmt.Errorf("%s is truncated to %d bytes; "+
				"restore the file, or set %s=true and risk repeated offsets", path, size, unsupported.OverrideKey))
		}
	}
	return failures
}

// ContinueBatchQueues gives the queues that have no message in the log the ends of Java's files.
func (m *Migration) ContinueBatchQueues() error {
	topics, err := m.FS.ReadDir(m.Path(batchQueueDir))
	if errors.Is(err, fs.ErrNotExist) || m.Log.Min() == 0 {
		return nil
	}
	for _, topic := range topics {
		if !topic.IsDir() {
			continue
		}
		queues, listErr := m.FS.ReadDir(m.Path(batchQueueDir, topic.Name()))
		err = errors.Join(err, listErr)
		for _, e := range queues {
			if id, notID := strconv.ParseInt(e.Name(), 10, 32); notID == nil {
				err = errors.Join(err, m.continueBatchQueue(topic.Name(), int32(id)))
			}
		}
	}
	return err
}

func (m *Migration) continueBatchQueue(topic string, id int32) error {
	size, paths := layout.CommonFileSize(m.FS, m.batchQueueDir(topic, id))
	for _, path := range slices.Backward(paths) {
		phy, end, err := lastBatchUnit(m.FS, path, size)
		if err != nil {
			return fmt.Errorf("cannot import a batch consume queue of the Java broker's store: read %s: %w", path, err)
		}
		if end == 0 {
			continue
		}
		if phy >= m.Log.Min() {
			return nil
		}
		if q := m.Queues.Get(topic, id); q != nil {
			hasMessages := q.Max() > q.Min()
			if hasMessages || q.Max() >= end {
				return nil
			}
		}
		return m.Queues.Preset(topic, id, end, units.Unknown)
	}
	return nil
}

func (m *Migration) batchQueueDir(topic string, id int32) string {
	return m.Path(batchQueueDir, topic, strconv.Itoa(int(id)))
}

// lastBatchUnit returns the log offset of a file's last record and the queue offset behind it, or
// zeros if the file has none.
func lastBatchUnit(fsys vfs.FS, path string, size int64) (phy, end int64, err error) {
	f, err := fsys.Open(path)
	if err != nil {
		return 0, 0, err
	}
	var unit [batchUnitSize]byte
	unused := func(i int) bool {
		_, readErr := f.ReadAt(unit[:], int64(i)*batchUnitSize)
		err = errors.Join(err, readErr)
		return int32(binary.BigEndian.Uint32(unit[batchSizeAt:])) <= 0
	}
	if n := sort.Search(int(size/batchUnitSize), unused); n > 0 && !unused(n-1) {
		phy = int64(binary.BigEndian.Uint64(unit[:]))
		end = int64(binary.BigEndian.Uint64(unit[batchBaseAt:])) + int64(binary.BigEndian.Uint16(unit[batchCountAt:]))
	}
	return phy, end, errors.Join(err, f.Close())
}

// BatchEnds holds, for each BatchCQ topic, the ends of its queues that have no message in the log.
type BatchEnds map[string]map[int32]int64

// BatchEnds collects what LeaveToJava needs after the store is closed.
func (m *Migration) BatchEnds() BatchEnds {
	ends := BatchEnds{}
	for _, t := range m.State.Topics() {
		if rocketmq.IsBatchCQ(t.Attributes) {
			ends[t.TopicName] = map[int32]int64{}
		}
	}
	for _, q := range m.Queues.All() {
		if ends[q.Topic] == nil || q.Max() == 0 {
			continue
		}
		last, err := q.At(q.Max() - 1)
		lastLeftLog := err == nil && last.Phy < m.Log.Min()
		if q.Min() == q.Max() || lastLeftLog {
			ends[q.Topic][q.ID] = q.Max()
		}
	}
	return ends
}

// LeaveToJava removes the queues that Java would not load, and the marks of a store that was
// stopped in order, so that whichever broker is started next builds all queues from the log.
func (m *Migration) LeaveToJava(ends BatchEnds) error {
	if err := m.FS.WriteFileAtomic(m.Path(layout.AbortFile), []byte(layout.AbortOwn)); err != nil {
		return err
	}
	for _, mark := range []string{layout.CheckpointFile, layout.JavaCheckpointFile} {
		if err := m.RemoveFile(mark); err != nil {
			return err
		}
	}
	size := cmp.Or(layout.QueueFileSize(m.FS, m.Path(batchQueueDir), batchUnitSize), batchFileSize)
	for topic, queues := range ends {
		if err := m.RemoveAll(batchQueueDir, topic); err != nil {
			return err
		}
		for id, end := range queues {
			if err := m.writeBatchEnd(m.batchQueueDir(topic, id), size, end); err != nil {
				return err
			}
		}
		if err := m.RemoveAll(layout.QueuesDir, topic); err != nil {
			return err
		}
	}
	return m.SyncRoot()
}

// writeBatchEnd writes a queue whose only unit is that of an expired message before end.
func (m *Migration) writeBatchEnd(dir string, fileSize, end int64) error {
	if err := vfs.MakeDir(m.FS, dir); err != nil {
		return err
	}
	file := make([]byte, fileSize)
	binary.BigEndian.PutUint32(file[batchSizeAt:], uint32(units.Unknown.Size))
	binary.BigEndian.PutUint64(file[batchBaseAt:], uint64(end-1))
	binary.BigEndian.PutUint16(file[batchCountAt:], 1)
	return m.FS.WriteFileAtomic(filepath.Join(dir, fmt.Sprintf("%020d", 0)), file)
}
