package dledger

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/internal/logdir"
)

const (
	bufferSize  = 1 << 20
	phyOffsetAt = 28
	// A record's optional checksum is its last property, with the least significant digit first.
	checksumName   = message.PropCRC32 + "\x01"
	checksumDigits = 10
)

// logWriter writes records to new segments.
type logWriter struct {
	folders     *logdir.Set
	dir         string // Of the current segment.
	segmentSize int64
	position    int64
	halves      map[int64]int64 // The new offsets of uncommitted half messages, by their old ones.

	file vfs.File
	out  *bufio.Writer
}

// append moves a record from its old offset to the end of the log. It modifies the record.
func (w *logWriter) append(oldOffset int64, v *message.View) error {
	needed := int64(v.Size() + message.BlankSize)
	if needed > w.segmentSize {
		return fmt.Errorf("a message of %d bytes does not fit mappedFileSizeCommitLog=%d", v.Size(), w.segmentSize)
	}
	if needed > w.room() {
		if err := w.nextSegment(); err != nil {
			return err
		}
	}
	b := v.Bytes()
	be.PutUint64(b[phyOffsetAt:], uint64(w.position))
	if string(v.Topic()) == rocketmq.HalfTopic {
		w.halves[oldOffset] = w.position
	} else if half, ok := w.halves[v.PreparedOffset()]; ok && isCommit(v) {
		delete(w.halves, v.PreparedOffset())
		bodyAt := cap(b) - cap(v.Body()) // The prepared offset and the body's size precede the body.
		be.PutUint64(b[bodyAt-12:], uint64(half))
	}
	w.updateChecksum(v)
	w.position += int64(len(b))
	_, err := w.out.Write(b)
	return err
}

func isCommit(v *message.View) bool {
	return v.SysFlag()&message.FlagTransactionMask == message.FlagCommit
}

// updateChecksum repairs the checksum that a relocation has invalidated, if the record has one.
func (w *logWriter) updateChecksum(v *message.View) {
	b := v.Bytes()
	at := len(b) - len(checksumName) - checksumDigits - 1
	if !bytes.HasPrefix(b[at:], []byte(checksumName)) || v.Verify(w.position) == nil {
		return
	}
	sum := message.BodyCRC(b[:at])
	for i := range checksumDigits {
		b[at+len(checksumName)+i] = byte('0' + sum%10)
		sum /= 10
	}
}

func (w *logWriter) room() int64 { return w.segmentSize - w.position%w.segmentSize }

func (w *logWriter) nextSegment() error {
	if w.file != nil {
		var blank [message.BlankSize]byte
		message.PutBlank(blank[:], int(w.room()))
		w.position += w.room()
		_, err := w.out.Write(blank[:])
		if err := errors.Join(err, w.close()); err != nil {
			return err
		}
	}
	w.dir = w.folders.Candidates(w.position, w.segmentSize)[0]
	f, err := vfs.OS{}.Create(filepath.Join(w.dir, fmt.Sprintf("%020d", w.position)))
	if err != nil {
		return err
	}
	w.file = f
	w.out = bufio.NewWriterSize(io.NewOffsetWriter(f, 0), bufferSize)
	return f.Allocate(0, w.segmentSize)
}

// close makes the current segment durable.
func (w *logWriter) close() error {
	f := w.file
	w.file = nil
	if f == nil {
		return nil
	}
	return errors.Join(w.out.Flush(), f.SyncData(), f.Close(), vfs.OS{}.SyncDir(w.dir))
}
