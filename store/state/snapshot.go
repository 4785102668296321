package state

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/castor-mq/castor/internal/base/tablefile"
)

// A snapshot is
//
//	8      magic
//	frame  meta, which starts with the format version
//	frame  one row, as often as there are rows
//	frame  empty
//	8      number of rows
//	4      CRC-32C of everything before it
//
// with frames of an uvarint length and that many bytes. All integers are big-endian.
const snapshotMagic = "castorst"

const (
	// maxFrame bounds the length of a row that Restore believes; a row is part of a log record.
	maxFrame = 64 << 20
	// rowsPerTx bounds the memory of Restore: bbolt holds what a transaction writes.
	rowsPerTx = 4096
)

// ErrSnapshot is wrapped by Restore's errors about what it read.
var ErrSnapshot = errors.New("the received copy of the metadata (state.db) cannot be installed")

// Snapshot writes the last committed copy of the state to w and returns its applied offset. Commits and Apply go on
// meanwhile.
func (db *DB) Snapshot(w io.Writer) (applied int64, err error) {
	var m meta
	err = db.file.View(func(tx *tablefile.Tx) error {
		rows, err := openRows(tx, &m)
		if err != nil {
			return err
		}
		// out keeps its first error for Flush.
		out, d := bufio.NewWriter(w), newDigest()
		_, _ = out.WriteString(snapshotMagic)
		frames := io.MultiWriter(out, d)
		_ = tablefile.WriteFrames(frames, m.append(nil))
		err = eachRow(rows, func(_ *Change, encoded []byte) error {
			d.rows++
			return tablefile.WriteFrames(frames, encoded)
		})
		if err != nil {
			return err
		}
		_ = tablefile.WriteFrames(frames, nil)
		_, _ = out.Write(d.trailer())
		return out.Flush()
	})
	return m.appliedUnless(db.explain("snapshot", err))
}

// appliedUnless returns the applied offset, or else the error.
func (m *meta) appliedUnless(err error) (int64, error) {
	if err != nil {
		return 0, err
	}
	return m.applied, nil
}

// digest sums up the frames of a snapshot. Writing to it never fails.
type digest struct {
	hash.Hash
	rows int64
}

func newDigest() digest {
	sum := crc32.New(tablefile.Castagnoli)
	sum.Write([]byte(snapshotMagic))
	return digest{Hash: sum}
}

// trailer returns what follows the empty frame. It is called once.
func (d digest) trailer() []byte {
	count := tablefile.Numbers(d.rows)
	d.Write(count)
	return d.Sum(count)
}

// Restore makes the state file at path, which must not be open, from a snapshot, and returns its
// applied offset. r must end with the snapshot. An unusable one leaves a file at path as it was.
func Restore(r io.Reader, path string) (applied int64, err error) {
	s, file := readSnapshot(r), newFile(path)
	return s.meta.appliedUnless(errors.Join(file.Replace(s.fill), file.Close()))
}

// Install replaces the whole state, in memory and in state.db, by a snapshot, which must end with r,
// and returns its applied offset. To readers a row is the old one or the new one. Nobody may call
// Apply meanwhile. An unusable snapshot changes nothing, and a crash leaves the old or the new file.
func (db *DB) Install(r io.Reader) (applied int64, err error) {
	s := readSnapshot(r)
	return s.meta.appliedUnless(db.explain("install", db.replace(s.fill)))
}

// CheckSnapshot reads a snapshot, which must end with r, and returns its applied offset. What it has
// accepted Install accepts.
func CheckSnapshot(r io.Reader) (applied int64, err error) {
	s := readSnapshot(r)
	for s.valid() {
		s.next()
	}
	return s.meta.appliedUnless(s.err)
}

// snapshotReader iterates over the rows of a snapshot. They can be believed only once it has reached
// the end without an error.
type snapshotReader struct {
	in     *bufio.Reader
	digest digest
	meta   meta
	// row is the present row, and aliases frame, which is empty at the end.
	row   Change
	frame []byte
	// err is the first error, and wraps ErrSnapshot.
	err error
}

// readSnapshot returns a reader that is at the first row.
func readSnapshot(r io.Reader) *snapshotReader {
	s := &snapshotReader{in: bufio.NewReader(r), digest: newDigest()}
	s.expect("magic", []byte(snapshotMagic), 0)
	s.readFrame()
	s.check(s.meta.decode(s.frame))
	s.next()
	return s
}

func (s *snapshotReader) valid() bool { return s.err == nil && len(s.frame) > 0 }

func (s *snapshotReader) next() {
	s.readFrame()
	if s.valid() {
		s.check(decodeRow(s.frame, &s.row))
		s.digest.rows++
	} else if s.err == nil {
		s.expect("end, with the number of rows and the checksum,", s.digest.trailer(), 1)
	}
}

func (s *snapshotReader) readFrame() {
	if s.err == nil {
		frame, err := tablefile.ReadFrame(s.in, maxFrame)
		s.check(err)
		s.frame = frame
		_ = tablefile.WriteFrames(s.digest, frame)
	}
}

// expect reads a field whose value is known. It tries to read extra more bytes, which must not exist.
func (s *snapshotReader) expect(field string, want []byte, extra int) {
	got, err := io.ReadAll(io.LimitReader(s.in, int64(len(want)+extra)))
	s.check(err)
	if !bytes.Equal(got, want) {
		s.check(fmt.Errorf("the snapshot's data is damaged: its %s is [%x] instead of [%x]", field, got, want))
	}
}

func (s *snapshotReader) check(err error) {
	if s.err == nil && err != nil {
		s.err = fmt.Errorf("%w: after %d rows: %w", ErrSnapshot, s.digest.rows, err)
	}
}

// fill writes the meta and the rows to a new file.
func (s *snapshotReader) fill(file *tablefile.File) error {
	for {
		err := file.UpdateTally(s.meta.append(nil), func(rows *tablefile.Tally) (err error) {
			for n := 0; n < rowsPerTx && s.valid() && err == nil; n++ {
				err = rows.Put(appendStateKey(nil, s.row.Kind, s.row.rowKey()), s.frame)
				s.next()
			}
			return err
		})
		if err != nil || !s.valid() {
			return cmp.Or(s.err, err)
		}
	}
}
