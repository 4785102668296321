package runs

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/castor-mq/castor/store/backup"
)

// sink turns the backup of one broker group into objects. It implements backup.Sink.
type sink struct {
	ctx   context.Context
	job   *Job
	name  string
	keys  map[backup.Piece]string // Those of the offered pieces.
	group Group

	// The other fields are about the object that is being built.
	plain io.WriteCloser // It is nil between two objects.
	data  bytes.Buffer
	piece *backup.PieceBuilder // It is nil unless the object has a piece of the log.
	end   int64                // The log offset after that piece.
}

// Begin implements backup.Sink.
func (s *sink) Begin(m backup.Manifest, reused []backup.Piece) {
	s.group.Manifest = m
	for _, p := range reused {
		s.group.Log = append(s.group.Log, s.keys[p])
	}
}

// Snapshot implements backup.Sink.
func (s *sink) Snapshot(offset int64, data []byte) error {
	if s.group.BrokerName != s.name {
		return fmt.Errorf("the broker belongs to %.80q", s.group.BrokerName)
	}
	return s.write(data, offset+int64(len(data)) == s.group.SnapshotSize)
}

// Log implements backup.Sink. A piece ends with its segment, so that it expires with that.
func (s *sink) Log(offset int64, records []byte) error {
	if offset != s.end { // A reused piece lies between.
		if err := s.flush(); err != nil {
			return err
		}
	}
	if s.piece == nil {
		s.piece = &backup.PieceBuilder{}
	}
	s.piece.Add(offset, records)
	s.end = offset + int64(len(records))
	return s.write(records, s.end%s.group.SegmentSize == 0)
}

// Commit implements backup.Sink.
func (s *sink) Commit() error {
	if err := s.flush(); err != nil {
		return err
	}
	slices.Sort(s.group.Log) // The keys begin with the offset.
	return s.job.add(s.ctx, s.group)
}

func (s *sink) write(data []byte, endsObject bool) (err error) {
	if s.plain == nil {
		s.plain, err = s.job.set.encrypt(&s.data)
		if err != nil {
			return err
		}
	}
	if _, err := s.plain.Write(data); err != nil {
		return err
	}
	if endsObject || s.data.Len() >= s.job.set.pieceSize {
		return s.flush()
	}
	return nil
}

// flush stores the object that is being built, if there is one.
func (s *sink) flush() error {
	if s.plain == nil {
		return nil
	}
	if err := s.plain.Close(); err != nil {
		return err
	}
	var key string
	if s.piece != nil {
		key = logKey(s.name, s.piece.Piece(), s.job.token, s.data.Len())
		s.group.Log = append(s.group.Log, key)
	} else {
		key = stateKey(s.name, s.job.token, s.job.states.Add(1), s.data.Len())
		s.group.State = append(s.group.State, key)
	}
	s.plain = nil
	s.piece = nil
	return s.job.put(s.ctx, key, s.data.Bytes())
}
