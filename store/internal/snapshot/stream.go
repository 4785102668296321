package snapshot

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"

	"github.com/castor-mq/castor/store/queue"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var be = binary.BigEndian

// writer writes the sections that precede the state.
type writer struct {
	w   *bufio.Writer
	sum uint32 // Of all bytes so far.
	err error  // The first error, which w repeats.
}

// newWriter writes the header.
func newWriter(w io.Writer, base int64) *writer {
	out := &writer{w: bufio.NewWriterSize(w, 64<<10)}
	out.raw(be.AppendUint64([]byte(snapshotMagic), uint64(base)))
	return out
}

func (out *writer) raw(b []byte) {
	out.sum = crc32.Update(out.sum, castagnoli, b)
	_, out.err = out.w.Write(b)
}

func (out *writer) chunk(b []byte) {
	out.raw(be.AppendUint16(nil, uint16(len(b))))
	out.raw(b)
}

// Write cuts a stream of unknown length into chunks.
func (out *writer) Write(b []byte) (int, error) {
	for chunk := range slices.Chunk(b, math.MaxUint16) {
		out.chunk(chunk)
	}
	return len(b), out.err
}

func (out *writer) queue(q *queue.Queue, top int64, last queue.Unit) {
	out.chunk([]byte(q.Topic))
	b := be.AppendUint32(nil, uint32(q.ID))
	b = be.AppendUint64(b, uint64(top))
	b = be.AppendUint64(b, uint64(last.Phy))
	b = be.AppendUint32(b, uint32(last.Size))
	out.raw(be.AppendUint64(b, uint64(last.Tags)))
}

func (out *writer) endSection() {
	out.chunk(nil)
	out.raw(be.AppendUint32(nil, out.sum))
}

// reader reads what writer has written. After an error it returns zeros, which end every list.
type reader struct {
	r   *bufio.Reader
	sum uint32 // Of all bytes so far.
	buf [1 << 16]byte
	err error // The first error. It wraps ErrUnusable.
}

// newReader reads the header.
func newReader(r io.Reader) (in *reader, base int64) {
	in = &reader{r: bufio.NewReaderSize(r, 64<<10)}
	if string(in.take(len(snapshotMagic))) != snapshotMagic {
		in.fail(errors.New("the data does not begin with a snapshot header"))
	}
	return in, in.int64()
}

// fail records err, which may be nil, unless there is an earlier error.
func (in *reader) fail(err error) {
	if in.err == nil && err != nil {
		in.err = fmt.Errorf("%w: %w", ErrUnusable, err)
	}
}

// take returns the next n bytes, which are valid until the next read.
func (in *reader) take(n int) []byte {
	b := in.buf[:n]
	_, err := io.ReadFull(in.r, b)
	in.fail(err)
	if in.err != nil {
		clear(b)
	}
	in.sum = crc32.Update(in.sum, castagnoli, b)
	return b
}

func (in *reader) int32() int32  { return int32(be.Uint32(in.take(4))) }
func (in *reader) int64() int64  { return int64(be.Uint64(in.take(8))) }
func (in *reader) chunk() []byte { return in.take(int(be.Uint16(in.take(2)))) }

// queues calls f for every entry of the first section.
func (in *reader) queues(f func(topic string, id int32, top int64, last queue.Unit) error) {
	for topic := string(in.chunk()); topic != ""; topic = string(in.chunk()) {
		id := in.int32()
		top := in.int64()
		last := queue.Unit{Phy: in.int64(), Size: in.int32(), Tags: in.int64()}
		if in.err == nil {
			in.fail(f(topic, id, top, last))
		}
	}
	in.endSection("queues")
}

func (in *reader) endSection(name string) {
	want := in.sum
	if uint32(in.int32()) != want {
		in.fail(fmt.Errorf("wrong checksum of the %s section", name))
	}
}

// chunkReader reads chunks up to the first empty one.
type chunkReader struct {
	in   *reader
	rest []byte
	done bool
}

func (r *chunkReader) Read(b []byte) (int, error) {
	if len(r.rest) == 0 && !r.done {
		r.rest = r.in.chunk()
		r.done = len(r.rest) == 0
	}
	if r.in.err != nil {
		return 0, r.in.err
	}
	if r.done {
		return 0, io.EOF
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
