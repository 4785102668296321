package queue

import (
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"weak"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
)

// Open loads the queues that are on disk, and reads their first and last offsets from the files.
func Open(cfg Config, fsys vfs.FS, log *zap.Logger) (*Set, error) {
	return OpenWithSummary(cfg, fsys, log, SummaryFile{})
}

// OpenWithSummary is like Open, but does not read the files that are unchanged since WriteSummary, or
// since a SaveSummary with the same SummaryFile.Cache. If files have lost messages since then, the set is Odd.
// An unusable summary is ignored.
func OpenWithSummary(cfg Config, fsys vfs.FS, log *zap.Logger, file SummaryFile) (*Set, error) {
	if cfg.FileSize <= 0 || cfg.FileSize%UnitSize != 0 {
		return nil, fmt.Errorf("consume queue: file size %d is no multiple of %d", cfg.FileSize, UnitSize)
	}
	cfg.Dir = filepath.Clean(cfg.Dir)
	s := &Set{
		cfg: cfg, fs: fsys, log: log,
		topics: map[string]*Topic{}, touched: map[*Queue]struct{}{}, changed: map[string]struct{}{},
		deleted: map[*Topic]int64{}, forgotten: map[string]weak.Pointer[Topic]{},
	}
	s.chunks.New = func() any { return new(chunk) }
	folders, err := readDir(fsys, cfg.Dir)
	if err != nil {
		return nil, err
	}
	changed, exact := s.restoreSummary(file, folders)
	err = s.loadTopics(folders)
	if err == nil {
		err = s.findLosses(changed, exact, file.CutAt)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	for q := range s.unordered { // The first save writes the whole summary, so their names are not needed.
		if exact || q.topic.stamp == noStamp { // After a crash, the token of a clean stop vouches for no stamp.
			s.changes.count++
		}
	}
	return s, nil
}

// loadTopics loads the topics that are on disk and not yet in the set.
func (s *Set) loadTopics(topics []fs.DirEntry) error {
	byTopic := make([][]*Queue, len(topics))
	err := forEach(len(topics), ioWorkers, func(i int) (err error) {
		if name := topics[i].Name(); s.Topic(name) == nil {
			byTopic[i], err = s.listQueues(name)
		}
		return err
	})
	if err != nil {
		return err
	}
	queues := slices.Concat(byTopic...)
	if len(queues) > manyActive {
		s.log.Info("reading consume queues", zap.Int("queues", len(queues)))
	}
	return forEach(len(queues), ioWorkers, func(i int) error { return queues[i].wrap(queues[i].load()) })
}

// listQueues creates a queue for each folder of a topic.
func (s *Set) listQueues(topic string) (queues []*Queue, err error) {
	dir := filepath.Join(s.cfg.Dir, topic)
	entries, err := readDir(s.fs, dir)
	for _, e := range entries {
		id, err := strconv.Atoi(e.Name())
		if err != nil || id < 0 || id >= MaxQueueID || strconv.Itoa(id) != e.Name() || !validName(topic) {
			s.log.Warn("a folder in consumequeue is not a consume queue, and is ignored",
				zap.String("path", filepath.Join(dir, e.Name())))
			continue
		}
		queues = append(queues, s.GetOrCreate(topic, int32(id)))
	}
	return queues, err
}

// load finds the queue's first and last unit in its files, and notes files that the set would not
// have made. Files without units at the end are skipped.
func (q *Queue) load() error {
	files, err := q.set.listFiles(q.dir())
	if err != nil || len(files) == 0 {
		return err
	}
	per := q.set.perFile()
	top := files[0]
	var file fileBounds
	for i, first := range slices.Backward(files) {
		if file, err = q.readBounds(first, top == files[0]); err != nil {
			return err
		}
		if file.units > 0 {
			top = first + file.units
			q.last = file.last
		}
		followsGap := i > 0 && first != files[i-1]+per
		q.odd = q.odd || file.size != q.set.cfg.FileSize || first%per != 0 || followsGap
	}
	q.setBounds(files[0], top)
	if q.odd || !file.first.Filler() {
		q.firstPhy = file.first.Phy
		return nil
	}
	low, err := q.skipFillers(files[0], top)
	q.min.Store(low)
	return err
}

// setBounds initializes a queue whose units [low, top) are on disk.
func (q *Queue) setBounds(low, top int64) {
	q.min.Store(low)
	q.max.Store(top)
	q.memBase = top
	q.written = top
	q.synced = top
}

// fileBounds describes one file of a queue.
type fileBounds struct {
	size, units int64
	first, last Unit
}

// readBounds returns the size and first unit of a file, and with findEnd the other fields too.
// Units are written in order, so the end is found by bisection.
func (q *Queue) readBounds(first int64, findEnd bool) (b fileBounds, err error) {
	f, err := q.set.fs.Open(q.filePath(first))
	if err != nil {
		return b, err
	}
	defer func() { _ = f.Close() }() // It was only read.
	vfs.SetReadAhead(f, false)
	b.size, err = f.Size()
	if err != nil {
		return b, err
	}
	buf := q.set.getChunk()
	buffered := -1
	defer q.set.chunks.Put(buf)
	unit := func(i int) Unit {
		if i/chunkUnits != buffered {
			buffered = i / chunkUnits
			n, e := f.ReadAt(buf[:], int64(buffered)*int64(len(buf)))
			clear(buf[n:])
			if e != nil && e != io.EOF {
				err = e
			}
		}
		return readUnit(buf[i%chunkUnits*UnitSize:])
	}
	if findEnd {
		end := vfs.DataEnd(f, b.size)
		n := sort.Search(int(b.size/UnitSize), func(i int) bool {
			return int64(i)*UnitSize >= end || unit(i).Size == 0
		})
		if n > 0 {
			b.units = int64(n)
			b.last = unit(n - 1)
		}
	}
	b.first = unit(0)
	return b, err
}
