package compact

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/unsupported"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

// These folders of a Java store have a folder for each topic, and that has one for each queue.
const (
	javaDir      = "compaction"
	javaLogDir   = "compactionLog"
	javaQueueDir = "compactionCq"
)

// javaSegment matches the files of a compaction log. Java renames the old ones before it moves the
// new ones in, so after a crash they can be the only copy.
var javaSegment = regexp.MustCompile(`^\d{20}(\.delete)?$`)

// JavaConverter implements store.JavaConverter.
type JavaConverter struct {
	State  *State
	Config *conf.Broker
}

func commitTo(s *store.Store) func(...state.Change) error {
	return func(changes ...state.Change) error {
		if err := s.Propose(nil, changes...); err != nil {
			return err
		}
		return s.AwaitDispatch(context.Background())
	}
}

// ImportJava implements store.JavaConverter. It leaves Java's files as they are.
func (c *JavaConverter) ImportJava(s *store.Store) error {
	for _, config := range s.State.Topics() {
		if !rocketmq.IsCompacted(config.Attributes) {
			continue
		}
		if err := c.importTopic(s, config.TopicName); err != nil {
			return fmt.Errorf("import the compacted topic %s: %w", config.TopicName, err)
		}
	}
	return nil
}

func (c *JavaConverter) importTopic(s *store.Store, name string) error {
	fsys := c.State.file.fs
	dir := s.Dir(javaDir, javaLogDir, name)
	folders, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Java's files are newer than the projection only after an export, and only if they exist.
	t, known := c.State.lookup(name)
	exportIsGone := t.status == exported && err != nil
	isCurrent := t.status == ready || exportIsGone
	if known && isCurrent {
		return nil
	}
	var ids []int32
	for _, q := range queuesOf(s.Queues, name) {
		ids = append(ids, q.ID)
	}
	for _, folder := range folders {
		if id, err := strconv.ParseUint(folder.Name(), 10, 31); err == nil && folder.IsDir() {
			ids = append(ids, int32(id))
		}
	}
	slices.Sort(ids)
	a := adoption{state: c.State, store: s, tables: s.State, log: s.Log, name: name, commit: commitTo(s)}
	if err := a.begin(true); err != nil {
		return err
	}
	for _, id := range slices.Compact(ids) {
		if err := c.importQueue(s, &a, fsys, filepath.Join(dir, strconv.Itoa(int(id))), id); err != nil {
			return err
		}
	}
	return a.finish()
}

// importQueue adopts from the CommitLog what that still has, and the rest from Java's files.
func (c *JavaConverter) importQueue(s *store.Store, a *adoption, fsys vfs.FS, dir string, id int32) error {
	q := s.Queues.Get(a.name, id)
	if err := a.addQueue(q); err != nil {
		return err
	}
	var logFrom int64
	if q != nil && q.Max() > 0 {
		logFrom = q.Min()
	} else if a.log.Min() > 0 { // The queue's files are lost.
		logFrom = math.MaxInt64
	}
	if logFrom == 0 {
		return nil
	}
	return eachSegment(fsys, dir, func(path string, data []byte) error {
		return c.importSegment(a, path, data, id, logFrom)
	})
}

// eachSegment calls use with the files of a queue, newest first.
func eachSegment(fsys vfs.FS, dir string, use func(path string, data []byte) error) error {
	files, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, f := range slices.Backward(files) {
		if path := filepath.Join(dir, f.Name()); err == nil && javaSegment.MatchString(f.Name()) {
			err = withMapping(fsys, path, func(data []byte) error { return use(path, data) })
		}
	}
	return err
}

func damagedSegment(path string, cause error) error {
	return fmt.Errorf("%s is damaged: %w; restore it from another replica, or set %s=true to give up the rest of it",
		path, cause, unsupported.OverrideKey)
}

func (c *JavaConverter) importSegment(a *adoption, path string, data []byte, id int32, logFrom int64) error {
	starts, err := scanSegment(data, a.name, id, logFrom)
	if err != nil && !c.Config.TakeOverDespiteLosses {
		return damagedSegment(path, err)
	}
	for _, at := range slices.Backward(starts) {
		var v message.View
		if err := errors.Join(v.Parse(data[at:]), a.offer(&v, false)); err != nil {
			return err
		}
	}
	return nil
}

// scanSegment returns the positions of the intact records in a file of a compaction log whose queue
// offsets are below an offset. It ignores damage behind them.
func scanSegment(data []byte, topic string, id int32, below int64) (starts []int, _ error) {
	for at, next := 0, int64(0); next < below && len(data)-at >= message.BlankSize; {
		rest := data[at:]
		onlyZeros := binary.BigEndian.Uint64(rest) == 0 && bytes.Count(rest, []byte{0}) == len(rest)
		if message.IsBlank(rest) || onlyZeros {
			break
		}
		var v message.View
		err := v.Parse(rest)
		switch {
		case err != nil:
		case string(v.Topic()) != topic || v.QueueID() != id || v.QueueOffset() < next:
			err = errors.New("the record belongs to another topic or queue, or its queue offset is out of order")
		case v.QueueOffset() >= below:
			return starts, nil
		case !v.BodyIntact():
			err = message.ErrCRC
		}
		if err != nil {
			return starts, fmt.Errorf("read Java's compaction log at byte %d: %w", at, err)
		}
		starts = append(starts, at)
		at += v.Size()
		next = v.QueueOffset() + 1
	}
	return starts, nil
}

func withMapping(fsys vfs.FS, path string, use func([]byte) error) error {
	f, err := fsys.Open(path)
	if err != nil { // The file may be read-only.
		data, err := fsys.ReadFile(path)
		if err != nil {
			return err
		}
		return use(data)
	}
	size, err := f.Size()
	var m vfs.Mapping
	if err == nil && size > 0 {
		m, err = f.Map(size)
	}
	if m != nil && err == nil {
		err = tablefile.Guard(path, func() error { return use(m.Bytes()) })
		err = errors.Join(err, m.Close())
	}
	return errors.Join(err, f.Close())
}
