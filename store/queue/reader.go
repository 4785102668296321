package queue

import (
	"github.com/castor-mq/castor/internal/base/vfs"
)

// reader is an open file of a queue that is being read. It is closed by the last one who uses it after the queue has let it go.
type reader struct {
	first int64 // unit
	f     vfs.File
	users int  // Queue.mu
	gone  bool // Queue.mu

	// units holds the verified content of block, which a consumer of a backlog reads many times. Queue.mu.
	block storedBlock
	units []byte
}

// recall copies units from the block that was read last, if that is b as it is now.
func (q *Queue) recall(b storedBlock, offset int64, dst []Unit) (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if r := q.reader; r != nil && r.block == b {
		return decodeUnits(dst, r.units[(offset-b.first)*UnitSize:])
	}
	return 0
}

// remember keeps a verified block with the open file, if there is one.
func (q *Queue) remember(b storedBlock, data []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if r := q.reader; r != nil {
		r.block, r.units = b, append(r.units[:0], data...)
	}
}

func decodeUnits(dst []Unit, data []byte) int {
	n := min(len(dst), len(data)/UnitSize)
	for i := range n {
		dst[i] = readUnit(data[i*UnitSize:])
	}
	return n
}

// maxReaders is how many queues keep the file open that they were read from last.
const maxReaders = 512

// openReader returns the file that starts with a unit, the one that was read last if it is that.
func (q *Queue) openReader(first int64) (*reader, error) {
	q.mu.Lock()
	life, wipe := q.life, q.wipe
	if r := q.reader; r != nil && r.first == first {
		r.users++
		q.mu.Unlock()
		return r, nil
	}
	q.mu.Unlock()
	f, err := q.set.fs.Open(q.filePath(first))
	if err != nil {
		return nil, err
	}
	vfs.SetReadAhead(f, false) // Most of a file is a hole, whose zeros would fill the page cache.
	r := &reader{first: first, f: f, users: 1}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.life != life || wipe { // the file may be one that is about to be deleted
		r.gone = true
		return r, nil
	}
	q.letGoLocked(q.reader)
	q.reader = r
	q.isUsed = true
	q.set.readers.Add(1)
	return r, nil
}

// letGoLocked closes r, or has its last user close it.
func (q *Queue) letGoLocked(r *reader) {
	if r == nil || r.gone {
		return
	}
	if q.reader == r {
		q.reader = nil
		q.set.readers.Add(-1)
	}
	r.gone = true
	if r.users == 0 {
		_ = r.f.Close()
	}
}

// release ends a use of r. Where many queues are read, files are not kept open.
func (q *Queue) release(r *reader) {
	q.mu.Lock()
	defer q.mu.Unlock()
	r.users--
	if r.gone && r.users == 0 {
		_ = r.f.Close()
	} else if r.users == 0 && q.set.readers.Load() > maxReaders {
		q.letGoLocked(r)
	}
}

// close lets go of the file that was read last.
func (q *Queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.letGoLocked(q.reader)
}
