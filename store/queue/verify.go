package queue

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"sync"
	"syscall"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
)

var (
	// errDamaged is the error of a block that fails its checksum, in a set without a Mender.
	errDamaged = errors.New("the read fails, and nothing is rebuilt: the consume queue's entries do not match " +
		"their checksum")
	// errUnmended wraps the error of a Mender, which usually waits for a repair of the log.
	errUnmended = errors.New("some entries are unreadable until they can be verified against the commit log")
)

// Mender compares the units in the files with the log.
type Mender interface {
	// Confirms reports whether a unit agrees with its record, or has none that could tell.
	Confirms(q *Queue, offset int64, u Unit) bool
	// Mend corrects the units of a block.
	Mend(q *Queue, b *Block) error
}

// Block holds units as the files have them. Those that are missing or unreadable are zero.
type Block struct {
	First int64 // The offset of Units[0].
	Units []Unit
	// Damaged reports whether the units, as they are now, are known to differ from what was written.
	Damaged func() bool
	// Neighbours yields the units before or after the block, unverified and from the nearest on.
	Neighbours func(before bool, yield func(offset int64, u Unit) bool)
	// Provisional is set by the Mender if the log may tell more about these units later. The block then
	// gets no checksum, and so is mended again.
	Provisional bool
}

// SetMender makes reads mend the files. Call it before the set is used concurrently.
func (s *Set) SetMender(m Mender) { s.mender = m }

var blockBuffers = sync.Pool{New: func() any { return new([blockUnits * UnitSize]byte) }}

// storedBlock describes the written part of a block at one moment.
type storedBlock struct {
	number, first, end int64
	low                int64 // The first of its units that has not expired.
	sum                uint32
	life               int
}

func (q *Queue) storedBlock(offset int64) (b storedBlock) {
	b.number, b.first, b.end = q.set.blockOf(offset)
	q.mu.Lock()
	defer q.mu.Unlock()
	b.end = min(b.end, q.written)
	b.low = max(b.first, q.min.Load())
	b.sum = q.sums.get(b.number)
	b.life = q.life
	return b
}

func (b storedBlock) matches(data []byte) bool {
	return b.sum != noSum && crc32.Checksum(data, castagnoli) == b.sum
}

// readFile reads and verifies units of one block. With cached it fails instead of waiting.
func (q *Queue) readFile(offset int64, dst []Unit, cached bool) (int, error) {
	b := q.storedBlock(offset)
	if offset < b.low || offset >= b.end {
		return 0, q.rangeError(offset)
	}
	if cached { // Other readers, such as the scrubber, must see the file.
		if n := q.recall(b, offset, dst); n > 0 {
			return n, nil
		}
	}
	buf := blockBuffers.Get().(*[blockUnits * UnitSize]byte)
	defer blockBuffers.Put(buf)
	data := buf[:(b.end-b.first)*UnitSize]
	at := (offset - b.first) * UnitSize
	lost, err := q.readBlock(b.first, data, cached)
	switch mender := q.set.mender; {
	case err != nil:
	case b.matches(data):
		if cached {
			q.remember(b, data)
		}
	case mender == nil && b.sum == noSum:
		err = lost
	case mender == nil:
		err = q.wrap(cmp.Or(lost, errDamaged))
	case cached:
		err = vfs.ErrWouldBlock
	case b.sum == noSum && len(dst) == 1 && mender.Confirms(q, offset, readUnit(data[at:])):
		// A search reads single units of many blocks, so it does not compare the others.
	default:
		data, err = q.mend(offset, buf[:])
	}
	if err != nil {
		return 0, err
	}
	return decodeUnits(dst, data[at:]), nil
}

// readBlock fills data from the unit first on. If the file has lost bytes, lost says why, and they
// read as zeros. Any other failure is err.
func (q *Queue) readBlock(first int64, data []byte, cached bool) (lost, err error) {
	per := q.set.perFile()
	n := 0
	r, err := q.openReader(first / per * per)
	if err == nil {
		defer q.release(r)
		if cached {
			n, err = r.f.ReadCached(data, first%per*UnitSize)
		} else {
			n, err = r.f.ReadAt(data, first%per*UnitSize)
		}
	}
	if n == len(data) {
		return nil, nil
	}
	clear(data[n/UnitSize*UnitSize:])
	err = fmt.Errorf("read %s: %w", q.filePath(first/per*per), cmp.Or(err, vfs.ErrWouldBlock))
	if errors.Is(err, io.EOF) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EIO) {
		return err, nil
	}
	return nil, err
}

// mend returns the block that holds an offset as the log says it should be, and writes that back.
func (q *Queue) mend(offset int64, buf []byte) ([]byte, error) {
	q.mending.Lock()
	defer q.mending.Unlock()
	b := q.storedBlock(offset)
	if offset < b.low || offset >= b.end {
		return nil, q.rangeError(offset)
	}
	data := buf[:(b.end-b.first)*UnitSize]
	if _, err := q.readBlock(b.first, data, false); err != nil || b.matches(data) { // Another reader was first.
		return data, err
	}
	found := slices.Clone(data)
	live := data[(b.low-b.first)*UnitSize:]
	block := &Block{First: b.low, Units: make([]Unit, b.end-b.low)}
	for i := range block.Units {
		block.Units[i] = readUnit(live[i*UnitSize:])
	}
	encode := func() {
		for i, u := range block.Units {
			putUnit(live[i*UnitSize:], u)
		}
	}
	block.Damaged = func() bool {
		encode()
		return b.sum != noSum && !b.matches(data)
	}
	block.Neighbours = func(before bool, yield func(int64, Unit) bool) { q.neighbours(b, before, yield) }
	if err := q.set.mender.Mend(q, block); err != nil {
		return nil, q.wrap(fmt.Errorf("%w: %w", errUnmended, err))
	}
	encode()
	changed := !slices.Equal(found, data)
	// The reader gets its units even if the disk takes none.
	if err := q.keep(b, data, changed, block.Provisional); changed {
		q.set.log.Warn("a damaged consume queue was rebuilt from the log; check the disk",
			zap.String("queue", q.dir()), zap.Int64("from", b.low), zap.Int64("to", b.end), zap.Error(err))
	}
	return data, nil
}

// neighbours implements Block.Neighbours. It passes over what it cannot read.
func (q *Queue) neighbours(b storedBlock, before bool, yield func(int64, Unit) bool) {
	buf := make([]byte, blockUnits*UnitSize)
	for {
		offset := b.end
		step := int64(1)
		if before {
			offset = b.low - 1
			step = -1
		}
		if b = q.storedBlock(max(offset, 0)); offset < b.low || offset >= b.end {
			return
		}
		_, _ = q.readBlock(b.first, buf[:(b.end-b.first)*UnitSize], false)
		for ; offset >= b.low && offset < b.end; offset += step {
			if !yield(offset, readUnit(buf[(offset-b.first)*UnitSize:])) {
				return
			}
		}
	}
}

// keep notes the checksum of a mended block, and writes the block if it has changed. It does not
// sync: if the write is lost, the block fails its checksum again.
func (q *Queue) keep(b storedBlock, data []byte, changed, provisional bool) error {
	q.set.writing.Lock()
	defer q.set.writing.Unlock()
	if now := q.storedBlock(b.first); now.life != b.life || now.low != b.low || now.end < b.end {
		return nil
	}
	defer q.set.noteChanged(q)
	if changed {
		per := q.set.perFile()
		f, err := q.set.fs.Open(q.filePath(b.first / per * per))
		if errors.Is(err, fs.ErrNotExist) {
			f, err = q.createFile(b.first/per*per, b.first%per*UnitSize)
		}
		if err != nil {
			return err
		}
		_, err = f.WriteAt(data, b.first%per*UnitSize)
		if err := errors.Join(err, f.Truncate(q.set.cfg.FileSize), f.Close()); err != nil {
			return err
		}
		q.close() // The open file may be one that was deleted or replaced.
	}
	_, _, end := q.set.blockOf(b.first)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.life == b.life && provisional {
		q.sums.set(b.number, noSum)
	} else if q.life == b.life && min(end, q.written) == b.end {
		q.sums.set(b.number, crc32.Checksum(data, castagnoli))
	}
	return nil
}
