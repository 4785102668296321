package compact

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/store"
)

const (
	// javaUnitSize is the size of a unit in a SparseConsumeQueue.
	javaUnitSize = 46
	// javaPositionFile says how far Java has compacted each queue. Without it, it starts over.
	javaPositionFile = "position-checkpoint"
	// compressionFlags are the bit of a compressed body and the three that name the method.
	compressionFlags = message.FlagCompressed | 0x700
)

// javaFileSizes returns the sizes that Java derives from its two keys. It refuses files of any other.
func javaFileSizes(c *conf.Compaction) (log, queue int64) {
	logKey := int64(c.CompactionMappedFileSize)
	queue = int64(c.CompactionCqMappedFileSize) / javaUnitSize * javaUnitSize
	switch n, rest := logKey/queue, logKey%queue; {
	case n < 5:
		return 5 * queue, queue
	case rest > 0 && rest < queue/2:
		return n * queue, queue
	default:
		return (n + 1) * queue, queue
	}
}

// ExportJava implements store.JavaConverter. A Java broker reads a compacted topic from its compaction
// log alone, so that gets all survivors.
func (c *JavaConverter) ExportJava(s *store.Store, dir string) error {
	names := c.State.Topics()
	if len(names) == 0 {
		return nil
	}
	if !samePath(dir, s.Dir("config")) {
		return fmt.Errorf(
			"the compacted topics %v can be converted only in the store's own directory: export without -to", names)
	}
	fsys := c.State.file.fs
	position := s.Dir(javaDir, javaPositionFile)
	if err := errors.Join(s.Sync(), fsys.RemoveAll(position), fsys.RemoveAll(position+".bak")); err != nil {
		return err
	}
	for _, name := range names {
		if err := c.exportTopic(s, fsys, name); err != nil {
			return fmt.Errorf("export the compacted topic %s: %w", name, err)
		}
	}
	return nil
}

func samePath(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}

// exportTopic marks the topic as exported only while its files are whole.
func (c *JavaConverter) exportTopic(s *store.Store, fsys vfs.FS, name string) error {
	t, _ := c.State.lookup(name)
	mark := func(st status) error {
		return commitTo(s)(decision{verb: verbStatus, topicID: t.id, status: st}.change(name))
	}
	if !t.complete {
		return errors.New("a compacted topic is not fully in the compaction file yet; run the broker as master first")
	} else if t.status == exported {
		if err := mark(ready); err != nil {
			return err
		}
	}
	logDir := s.Dir(javaDir, javaLogDir, name)
	queueDir := s.Dir(javaDir, javaQueueDir, name)
	for _, dir := range []string{logDir, queueDir} {
		if err := errors.Join(fsys.RemoveAll(dir), fsys.MkdirAll(dir)); err != nil {
			return err
		}
	}
	logSize, queueSize := javaFileSizes(&c.Config.Compaction)
	for id := range c.State.Queues(name) {
		folder := strconv.Itoa(int(id))
		w := javaWriter{
			log:   javaFile{fs: fsys, dir: filepath.Join(logDir, folder), size: logSize},
			queue: javaFile{fs: fsys, dir: filepath.Join(queueDir, folder), size: queueSize},
		}
		var failure error
		err := c.State.Survivors(name, id, 0, func(v *message.View) bool {
			failure = w.add(v)
			return failure == nil
		})
		if err := errors.Join(err, failure, w.log.close(), w.queue.close()); err != nil {
			return err
		}
	}
	parents := []string{filepath.Dir(logDir), filepath.Dir(queueDir), s.Dir(javaDir), s.Dir()}
	for _, dir := range append(parents, logDir, queueDir) {
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	return mark(exported)
}

// javaWriter writes the compaction log of a queue. Each of its files has a file of units with the
// same name.
type javaWriter struct {
	log, queue javaFile
	base       int64
	buf        []byte
}

func (w *javaWriter) add(v *message.View) error {
	d := draftOf(v)
	if rocketmq.IsDeletion(v) { // Java knows only this form.
		d.Body = nil
		d.SysFlag = d.SysFlag &^ compressionFlags
	}
	if err := d.Prepare(); err != nil {
		return err
	}
	size := int64(d.Size())
	if size+message.BlankSize > w.log.size {
		return fmt.Errorf("a message of %d bytes does not fit compactionMappedFileSize", size)
	}
	if w.log.file == nil || w.log.used+size+message.BlankSize > w.log.size ||
		w.queue.used+2*javaUnitSize > w.queue.size {
		if err := w.roll(); err != nil {
			return err
		}
	}
	var tags int64
	if text := v.Properties().Lookup(message.PropTags); text != nil {
		tags = int64(filter.HashCode(text))
	}
	at := w.base + w.log.used
	w.buf = d.Encode(w.buf[:0], v.QueueOffset(), at, v.StoreTimestamp())
	w.log.write(w.buf)
	w.queue.write(javaUnit(at, size, tags, v.StoreTimestamp(), v.QueueOffset(), 1))
	return nil
}

// roll ends the present pair of files, if there is one, and begins the next.
func (w *javaWriter) roll() error {
	if w.log.file != nil {
		blank := make([]byte, message.BlankSize)
		message.PutBlank(blank, int(w.log.size-w.log.used))
		w.log.write(blank)
		w.queue.write(javaUnit(-1, 0, 0, 0, 0, 0))
		w.base += w.log.size
	}
	if err := errors.Join(w.log.close(), w.queue.close()); err != nil {
		return err
	}
	if err := w.log.create(w.base); err != nil {
		return err
	}
	return w.queue.create(w.base)
}

func javaUnit(at, size, tags, storedMs, offset int64, count uint16) []byte {
	be := binary.BigEndian
	unit := be.AppendUint32(be.AppendUint64(make([]byte, 0, javaUnitSize), uint64(at)), uint32(size))
	for _, n := range []int64{tags, storedMs, offset} {
		unit = be.AppendUint64(unit, uint64(n))
	}
	return append(be.AppendUint16(unit, count), 0xFF, 0xFF, 0xFF, 0xFF, 0, 0, 0, 0)
}

// javaFile is the last of a folder's files, which all have one size.
type javaFile struct {
	fs         vfs.FS
	dir        string
	size, used int64
	file       vfs.File
	w          *bufio.Writer // It keeps its first error for close.
}

func (f *javaFile) create(base int64) (err error) {
	if err := f.fs.MkdirAll(f.dir); err != nil {
		return err
	}
	f.file, err = f.fs.Create(filepath.Join(f.dir, fmt.Sprintf("%020d", base)))
	if err != nil {
		return err
	}
	f.w = bufio.NewWriterSize(io.NewOffsetWriter(f.file, 0), 256<<10)
	f.used = 0
	return f.file.Truncate(f.size)
}

func (f *javaFile) write(b []byte) {
	_, _ = f.w.Write(b)
	f.used += int64(len(b))
}

func (f *javaFile) close() error {
	if f.file == nil {
		return nil
	}
	defer func() { f.file = nil }()
	return errors.Join(f.w.Flush(), f.file.SyncData(), f.file.Close(), f.fs.SyncDir(f.dir))
}
