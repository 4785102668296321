package backup

import (
	"fmt"
	"io"
	"time"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/commitlog"
)

// stream produces the bytes of one backup file on demand. It is not safe for concurrent use.
type stream struct {
	encoder
	manifest Manifest
	snapshot vfs.File
	log      *commitlog.Log
	reused   []Piece // Those that lie ahead, in log order. The client has them.

	snapshotOffset, logOffset int64  // of the next frame
	position                  int64  // bytes returned so far
	pending                   []byte // encoded but not yet returned
	frames                    []byte // The memory of pending.
	scratch                   []byte
	answered                  time.Time // When fill last ended.
	pace                      pace
}

// next returns up to chunkSize bytes, which are valid until its next call, or none at the end of the file.
func (s *stream) next() ([]byte, error) {
	if len(s.pending) == 0 {
		if err := s.fill(); err != nil {
			return nil, err
		}
	}
	data := s.pending[:min(len(s.pending), chunkSize)]
	s.pending = s.pending[len(data):]
	s.position += int64(len(data))
	return data, nil
}

// fill encodes the frames of one reply, which ends with the snapshot or with a segment at the latest.
func (s *stream) fill() error {
	s.frames = s.frames[:0]
	asked := time.Now()
	away := asked.Sub(s.answered)
	defer func() { s.answered = time.Now() }()
	for len(s.frames)+stepSize <= chunkSize && !s.isRead() {
		began := time.Now()
		if err := s.readPayload(); err != nil {
			return err
		}
		s.frames = s.appendFrame(s.frames, s.scratch)
		s.pending = s.frames
		pause := s.pace.pauseAfter(began, time.Now(), s.log.End())
		time.Sleep(pause)
		// A large reply keeps a processor for milliseconds. Only a distant client needs it to get on.
		isEnough := pause > 0 && time.Since(asked) >= away
		isAtBoundary := s.snapshotOffset == s.manifest.SnapshotSize && s.logOffset%s.manifest.SegmentSize == 0
		if isEnough || isAtBoundary {
			break
		}
	}
	return nil
}

func (s *stream) finished() bool { return len(s.pending) == 0 && s.isRead() }

func (s *stream) isRead() bool {
	return s.snapshotOffset == s.manifest.SnapshotSize && s.logOffset == s.manifest.LogEnd
}

// readPayload reads the next piece of the snapshot or the log into scratch.
func (s *stream) readPayload() error {
	const payloadSize = stepSize - frameHeaderSize
	if left := s.manifest.SnapshotSize - s.snapshotOffset; left > 0 {
		s.scratch = make([]byte, min(left, payloadSize))
		if _, err := io.ReadFull(io.NewSectionReader(s.snapshot, s.snapshotOffset, left), s.scratch); err != nil {
			return fmt.Errorf("read the snapshot: %w", err)
		}
		s.snapshotOffset += int64(len(s.scratch))
		return nil
	}
	from := s.logOffset
	end := s.manifest.LogEnd
	if len(s.reused) > 0 {
		end = s.reused[0].From
	}
	if from < s.log.Min() {
		return fmt.Errorf("the log at %d was deleted before it could be copied; check the free disk space", from)
	}
	records, to, err := s.log.AppendRecords(s.scratch[:0], from, int(min(end-from, payloadSize)))
	if err == nil {
		err = s.log.VerifyRecords(records, from)
	}
	if err != nil {
		return fmt.Errorf("read the commit log at offset %d: %w", from, err)
	}
	if to == from || to > end {
		return fmt.Errorf("the log at %d was replaced during the backup", from)
	}
	s.scratch = records
	s.advance(to)
	return nil
}

// advance moves to a log offset, and past the reused pieces that begin there.
func (s *stream) advance(to int64) {
	for len(s.reused) > 0 && s.reused[0].From == to {
		to = s.reused[0].To
		s.reused = s.reused[1:]
	}
	s.logOffset = to
}

// hasTail reports whether the log has the tail of a piece. A tail that cannot be read differs.
func (s *stream) hasTail(p Piece) bool {
	tail := s.scratch[:0]
	for at := p.Tail; at < p.To; {
		more, to, err := s.log.AppendRecords(tail, at, int(p.To-at))
		if err != nil || to == at {
			return false
		}
		tail = more
		at = to
	}
	s.scratch = tail
	return sumOf(tail) == p.Sum
}
