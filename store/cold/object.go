package cold

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"

	"github.com/castor-mq/castor/store/cold/objstore"
)

// An object's content is cut into blocks. A frame is a block followed by its checksum.
const (
	frameSize = 256 << 10
	blockSize = frameSize - crc32.Size
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (s *Segment) contentBytes() int64 { return s.RecordBytes + s.SummaryBytes }

func (s *Segment) blocks() int64 { return (s.contentBytes() + blockSize - 1) / blockSize }

// ObjectBytes returns the size of the segment's object.
func (s *Segment) ObjectBytes() int64 { return s.contentBytes() + s.blocks()*crc32.Size }

// seed returns the initial checksum of a block, which ties the block to its object and position.
func (s *Segment) seed(block int64) uint32 {
	return crc32.Checksum(binary.BigEndian.AppendUint64([]byte(s.Key), uint64(block)), castagnoli)
}

// readBlocks checks the blocks in [from, to) and passes them to f. They share one new buffer.
func (s *Segment) readBlocks(ctx context.Context, objects objstore.Store, from, to int64, f func([]byte) error) error {
	left := min(to*frameSize, s.ObjectBytes()) - from*frameSize
	if left <= 0 {
		return nil
	}
	body, err := objects.Get(ctx, s.Key, from*frameSize, left)
	if err != nil {
		return fmt.Errorf("read %s: %w", s.Key, err)
	}
	defer func() { _ = body.Close() }()
	buf := make([]byte, min(left, frameSize))
	for i := from; left > 0; i, left = i+1, left-frameSize {
		frame := buf[:min(left, frameSize)]
		if _, err := io.ReadFull(body, frame); err != nil {
			return fmt.Errorf("read %s: %w", s.Key, err)
		}
		block := frame[:len(frame)-crc32.Size]
		if crc32.Update(s.seed(i), castagnoli, block) != binary.BigEndian.Uint32(frame[len(block):]) {
			return fmt.Errorf("%w: block %d of %s has a wrong checksum", ErrCorrupt, i, s.Key)
		}
		if err := f(block); err != nil {
			return err
		}
	}
	return nil
}

// Builder computes an object's checksums and summary. The records themselves stay in the log.
type Builder struct {
	segment Segment
	summary summaryWriter
	sums    []uint32
	summed  int64

	deletions []Deletion
}

func newBuilder(key string, base, end int64) *Builder {
	return &Builder{
		segment: Segment{Key: key, Base: base, End: end, MinTimeMs: math.MaxInt64, FirstKeyed: -1, LastKeyed: -1},
		summary: summaryWriter{queues: map[QueueName]*summaryQueue{}, end: base},
	}
}

// AddRecord adds the segment's next record.
func (b *Builder) AddRecord(record []byte, storeTimeMs int64) {
	s := &b.segment
	s.RecordBytes += int64(len(record))
	s.MinTimeMs = min(s.MinTimeMs, storeTimeMs)
	s.MaxTimeMs = max(s.MaxTimeMs, storeTimeMs)
	b.sum(record)
}

// AddEntry adds a record that belongs in a queue to the summary.
func (b *Builder) AddEntry(e *Entry) {
	b.summary.add(e)
	if s := &b.segment; len(e.KeyHashes) > 0 {
		s.LastKeyed = e.Phy
		if s.FirstKeyed < 0 {
			s.FirstKeyed = e.Phy
		}
	}
}

// AddDeletion notes that the record at a log offset deletes a topic. It keeps the name.
func (b *Builder) AddDeletion(topic string, at int64) {
	b.deletions = append(b.deletions, Deletion{topic, at})
}

func (b *Builder) sum(content []byte) {
	for len(content) > 0 {
		block := b.summed / blockSize
		used := int(b.summed % blockSize)
		if used == 0 {
			b.sums = append(b.sums, b.segment.seed(block))
		}
		n := min(len(content), blockSize-used)
		b.sums[block] = crc32.Update(b.sums[block], castagnoli, content[:n])
		b.summed += int64(n)
		content = content[n:]
	}
}

// finish returns the object. It reads the records from log, by log offset.
func (b *Builder) finish(log io.ReaderAt) *object {
	b.segment.SummaryBytes = int64(len(b.summary.data))
	b.sum(b.summary.data)
	return &object{Segment: b.segment, log: log, summary: b.summary.data, sums: b.sums, deletions: b.deletions}
}

// object assembles the bytes of an upload on demand.
type object struct {
	Segment
	log     io.ReaderAt
	summary []byte
	sums    []uint32
	upload  uploadProgress

	deletions []Deletion
}

func (o *object) ReadAt(p []byte, offset int64) (done int, err error) {
	for done < len(p) && err == nil {
		var n int
		n, err = o.readPiece(p[done:], offset+int64(done))
		done += n
	}
	return done, err
}

// readPiece reads up to the next boundary between records, summary and checksums.
func (o *object) readPiece(p []byte, offset int64) (int, error) {
	if offset >= o.ObjectBytes() {
		return 0, io.EOF
	}
	block := offset / frameSize
	at := block*blockSize + offset%frameSize
	blockEnd := min((block+1)*blockSize, o.contentBytes())
	switch {
	case at >= blockEnd:
		return copy(p, binary.BigEndian.AppendUint32(nil, o.sums[block])[at-blockEnd:]), nil
	case at >= o.RecordBytes:
		return copy(p, o.summary[at-o.RecordBytes:blockEnd-o.RecordBytes]), nil
	}
	p = p[:min(int64(len(p)), blockEnd-at, o.RecordBytes-at)]
	at = o.Base + at
	hole := o.HoleFrom(at)
	if at < hole.Base {
		return o.log.ReadAt(p[:min(int64(len(p)), hole.Base-at)], at)
	}
	p = p[:min(int64(len(p)), hole.End-at)]
	clear(p)
	return len(p), nil
}
