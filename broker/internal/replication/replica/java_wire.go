package replica

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/castor-mq/castor/message"
)

// Apache RocketMQ has two replication protocols. Both are big-endian and carry bytes of the log
// without regard to record boundaries.
//
//	classic     ack        end i64
//	            data       offset i64, size i32, bytes
//	controller  handshake  1 i32, from the last file i16, learner i16, broker id i64
//	            answer     1 i32, size i32, end i64, last epoch i32, entries: epoch i32, start i64
//	            ack        2 i32, end i64
//	            data       2 i32, size i32, offset i64, epoch i32, its start i64, confirm offset i64, bytes
//
// The first ack says where the data begins.
const (
	javaHandshake = 1
	javaTransfer  = 2

	javaAckSize        = 8
	javaClassicHead    = 12
	javaAnswerHead     = 20
	javaControllerHead = 36
	javaEpochSize      = 12
	javaMaxFrame       = 4 << 20 // The read buffer of a Java slave.

	// javaSilence is the default haHousekeepingInterval. Java sends a heartbeat every 5 s.
	javaSilence = 20 * time.Second
)

// javaWire reads and writes the frames of a slave.
type javaWire struct {
	io.Reader
	io.Writer
	controlled bool
	buf        []byte
}

// next returns bytes that are valid until the next call.
func (w *javaWire) next(size int32) (*reading, error) {
	if size < 0 || size > javaMaxFrame {
		return nil, fmt.Errorf("%w of %d bytes: the length is out of range", errFrame, size)
	}
	if int(size) > len(w.buf) {
		w.buf = make([]byte, size)
	}
	_, err := io.ReadFull(w, w.buf[:size])
	return &reading{b: w.buf[:size]}, err
}

// handshake returns the epochs and the end of the master's log.
func (w *javaWire) handshake(id int64, learner bool) (epochs Epochs, end int64, err error) {
	request := []byte{0, 0, 0, javaHandshake, 0, 0, 0, 0}
	if learner {
		request[7] = 1
	}
	if _, err := w.Write(binary.BigEndian.AppendUint64(request, uint64(id))); err != nil {
		return nil, 0, err
	}
	r, err := w.next(javaAnswerHead)
	if err != nil {
		return nil, 0, err
	}
	state := r.i32()
	size := r.i32()
	end = r.i64()
	if state != javaHandshake || size%javaEpochSize != 0 || end < 0 {
		return nil, 0, errFrame
	}
	for r, err = w.next(size); err == nil && len(r.b) > 0; {
		epoch := r.i32()
		start := r.i64()
		if epoch <= epochs.Last() || start < 0 {
			return nil, 0, errFrame
		}
		epochs = epochs.Begin(epoch, start)
	}
	return epochs, end, err
}

func (w *javaWire) ack(end int64) error {
	frame := binary.BigEndian.AppendUint64([]byte{0, 0, 0, javaTransfer}, uint64(end))
	if !w.controlled {
		frame = frame[4:]
	}
	_, err := w.Write(frame)
	return err
}

// data reads a frame, whose body is valid until the next call.
func (w *javaWire) data() (d data, err error) {
	size := int32(javaClassicHead)
	state := int32(javaTransfer)
	if w.controlled {
		size = javaControllerHead
	}
	r, err := w.next(size)
	if err != nil {
		return d, err
	}
	if w.controlled {
		state = r.i32()
		size = r.i32()
		d.Offset = r.i64()
		d.Part.Epoch = r.i32()
		d.Part.Start = r.i64()
		d.Confirm = r.i64()
	} else {
		d.Offset = r.i64()
		size = r.i32()
	}
	if state != javaTransfer {
		return d, errFrame
	}
	if r, err = w.next(size); err == nil {
		d.Body = r.b
	}
	return d, err
}

// wholeRecords returns the length of the complete records at the start of b, which has room bytes
// to the end of its segment. It clears the unspecified bytes after a blank record.
func wholeRecords(b []byte, room int64) (n int, err error) {
	for len(b)-n >= message.BlankSize {
		size := int64(binary.BigEndian.Uint32(b[n:]))
		blank := message.IsBlank(b[n:])
		left := room - int64(n)
		switch {
		case size > min(left, maxData), size < message.BlankSize, blank && size != left:
			return 0, fmt.Errorf("%w: a record of %d bytes with %d left in the segment", errFrame, size, left)
		case size > int64(len(b)-n):
			return n, nil
		case blank:
			clear(b[n+message.BlankSize : room])
			return int(room), nil
		}
		n += int(size)
	}
	return n, nil
}

// boundaries rounds a Java broker's offsets down to the ends of records.
type boundaries struct {
	passed int64
	ahead  []int64 // Ascending.
}

// maxBoundaries bounds boundaries.ahead. Omitting a boundary only makes floor coarser.
const maxBoundaries = 1 << 14

func (b *boundaries) add(end int64) {
	b.ahead = append(b.ahead[:min(len(b.ahead), maxBoundaries)], end)
}

// floor never returns less than before.
func (b *boundaries) floor(offset int64) int64 {
	for len(b.ahead) > 0 && b.ahead[0] <= offset {
		b.passed = b.ahead[0]
		b.ahead = b.ahead[1:]
	}
	return b.passed
}
