package compact

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/message"
)

// A snapshot is a version, followed by the rows of all buckets but meta, in order. A row is the place
// of its bucket, a key and a value, each of the two behind its length as a uvarint.
const snapshotVersion = 1

// Snapshot implements projection.Projection. Replicas at the same offset write the same bytes.
func (s *State) Snapshot() func(io.Writer) error {
	if len(s.topics) == 0 {
		return nil
	}
	flush := s.captureAll()
	return func(w io.Writer) error {
		if err := flush(); err != nil {
			return err
		}
		return s.file.view(func(tx tables) error { return writeRows(bufio.NewWriterSize(w, 64<<10), tx) })
	}
}

// Digest returns a function that sums up the checksums of all rows that the log has caused so far.
// The rules of Snapshot apply to it, because it too writes to the file. It reads no row of a sealed
// file, so the result is that of the rows as they were written. It fails once any of them was found
// damaged.
func (s *State) Digest() func() (uint64, error) {
	if len(s.topics) == 0 {
		return func() (uint64, error) { return 0, nil }
	}
	flush := s.captureAll()
	return func() (sum uint64, _ error) {
		if damage := s.file.damage.Load(); damage != nil {
			return 0, *damage
		}
		if err := flush(); err != nil {
			return 0, err
		}
		err := s.file.view(func(tx tables) (err error) {
			sum = tx.tally.sum
			if !tx.sealed {
				sum, err = tx.walkAll(ignoreRow)
			}
			return err
		})
		return sum, err
	}
}

// captureAll returns a function that brings the file up to the present state, outside a checkpoint.
func (s *State) captureAll() (flush func() error) {
	s.capture()
	applied := s.lastAt // A replay repeats that record.
	return func() error {
		if err := s.log.Sync(applied + 1); err != nil {
			return err
		}
		_, err := s.flush(applied)
		return err
	}
}

func writeRows(w *bufio.Writer, tx tables) error {
	_ = w.WriteByte(snapshotVersion) // The writer keeps its first error.
	_, err := tx.walkAll(func(place byte, key, value []byte) error {
		_ = w.WriteByte(place)
		return tablefile.WriteFrames(w, key, value)
	})
	if err != nil {
		return err
	}
	return w.Flush()
}

// Install implements projection.Projection.
func (s *State) Install(r io.Reader, applied int64) (err error) {
	if r == nil {
		s.replaceTopics(map[string]*topic{})
		return s.file.clear()
	}
	in := bufio.NewReader(r)
	if version, err := in.ReadByte(); err != nil || version != snapshotVersion {
		return errors.Join(fmt.Errorf("the snapshot of the compacted topics has unknown version %d", version), err)
	}
	if err := s.file.replace(func(l *loader) error { return readRows(in, l) }, applied); err != nil {
		return err
	}
	_, err = s.load(s.file.view)
	return err
}

func readRows(r *bufio.Reader, l *loader) error {
	for {
		place, err := r.ReadByte()
		if err == io.EOF {
			return nil
		}
		key, keyErr := tablefile.ReadFrame(r, math.MaxInt32)
		value, valueErr := tablefile.ReadFrame(r, math.MaxInt32)
		err = errors.Join(err, keyErr, valueErr)
		if err == nil && int(place) < len(tableNames) && tableNames[place] == "records" {
			err = verifyRecord(key, value, new(message.View)) // An earlier release sends them unchecked.
		}
		if err != nil || int(place) >= len(tableNames) {
			return errors.Join(fmt.Errorf("the snapshot of the compacted topics has a bad row [%.32x] for table %d",
				key, place), err)
		}
		if err := l.add(place, key, value); err != nil {
			return err
		}
	}
}

// loader fills a new file, in as many transactions as that takes.
type loader struct {
	file       *tablefile.File
	generation uint64
	applied    int64

	rows  []row
	bytes int
}

type row struct {
	place      byte
	key, value []byte
}

// add keeps key and value until the next flush.
func (l *loader) add(place byte, key, value []byte) error {
	l.rows = append(l.rows, row{place, key, value})
	l.bytes += len(value)
	if l.bytes < tablefile.TransactionBytes && len(l.rows) < 4*transactionRows {
		return nil
	}
	return l.flush()
}

func (l *loader) flush() error {
	rows := l.rows
	l.rows = nil
	l.bytes = 0
	return l.file.Update(func(tx *tablefile.Tx) error {
		t, err := openTables(tx)
		if err != nil {
			return err
		}
		t.keys.rows.FillPercent = 1
		content := t.content()
		for _, r := range rows {
			if err := content[r.place].put(r.key, r.value); err != nil {
				return err
			}
		}
		return t.finish(tx, l.generation, l.applied)
	})
}
