// Package backup copies a running broker's store at one confirm offset, and restores such a copy.
//
// A backup holds the data that a new replica would receive: a snapshot of the store's state and
// projections, followed by the CommitLog up to the snapshot's offset. Service produces it inside
// the broker, Fetch downloads it, and Restore builds a store from it. FetchNew leaves out the
// pieces of the log that its caller has already, which package runs keeps.
// docs/internals/format/backup.md describes the file and the requests.
package backup

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/format"
)

const (
	magic           = "castorbk"
	frameHeaderSize = 12
	// chunkSize is the usual size of a frame that a tool writes, and the largest size of a reply.
	chunkSize = 1 << 20
)

// ErrDamaged means that a backup is truncated or has been changed.
var ErrDamaged = errors.New("the backup is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Manifest describes a backup. It is the first frame of the file.
type Manifest struct {
	Level        format.Level `json:"formatLevel"`
	Cluster      string       `json:"cluster"`
	BrokerName   string       `json:"brokerName"`
	Created      time.Time    `json:"created"`
	SegmentSize  int64        `json:"segmentSize"`
	SnapshotSize int64        `json:"snapshotSize"`
	// LogStart is the start of the oldest segment, and LogEnd the confirm offset of the backup.
	LogStart int64 `json:"logStart"`
	LogEnd   int64 `json:"logEnd"`
	// Members names the other broker groups of the cluster, as far as this one knows them.
	Members []string `json:"members,omitempty"`
	// Reused has a bit for each piece that the client has offered. It is set if the frames leave
	// that piece out.
	Reused []byte `json:"reused,omitempty"`
	// ColdSegments is the number of objects in cold storage that Restore has found listed.
	ColdSegments int `json:"-"`
}

// Size returns the number of bytes in the snapshot and the log.
func (m Manifest) Size() int64 { return m.SnapshotSize + m.LogEnd - m.LogStart }

// String summarizes the backup for an operator.
func (m Manifest) String() string {
	return fmt.Sprintf("%q of cluster %q at confirm offset %d (%s, taken %s)",
		m.BrokerName, m.Cluster, m.LogEnd, printable.Size(m.Size()), m.Created.Format(time.RFC3339))
}

// Progress is called with the number of bytes processed so far. An error cancels the operation.
type Progress func(done, total int64) error

// encoder writes frames. Each checksum continues the previous one, which fixes their order.
type encoder struct{ sum uint32 }

func (e *encoder) appendManifest(dst []byte, m Manifest) ([]byte, error) {
	text, err := json.Marshal(m)
	return e.appendFrame(append(dst, magic...), text), err
}

func (e *encoder) appendFrame(dst, payload []byte) []byte {
	e.sum = crc32.Update(e.sum, castagnoli, payload)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload)))
	dst = binary.BigEndian.AppendUint32(dst, ^uint32(len(payload)))
	return append(binary.BigEndian.AppendUint32(dst, e.sum), payload...)
}

// Writer writes a backup file from its parts.
type Writer struct {
	encoder
	out   io.Writer
	frame []byte
}

// NewWriter writes the manifest. The snapshot and then the log must follow.
func NewWriter(out io.Writer, m Manifest) (*Writer, error) {
	w := &Writer{out: out}
	start, err := w.appendManifest(nil, m)
	if err == nil {
		_, err = out.Write(start)
	}
	return w, err
}

// Snapshot writes the next bytes of the snapshot.
func (w *Writer) Snapshot(data []byte) error {
	for payload := range slices.Chunk(data, chunkSize) {
		if err := w.writeFrame(payload); err != nil {
			return err
		}
	}
	return nil
}

// Log writes the next whole records of one segment.
func (w *Writer) Log(records []byte) error {
	for len(records) > 0 {
		n := recordSize(records)
		for n < len(records) && n+recordSize(records[n:]) <= chunkSize {
			n += recordSize(records[n:])
		}
		if err := w.writeFrame(records[:n]); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

func (w *Writer) writeFrame(payload []byte) error {
	w.frame = w.appendFrame(w.frame[:0], payload)
	_, err := w.out.Write(w.frame)
	return err
}

// decoder reads and verifies frames.
type decoder struct {
	manifest Manifest
	reused   []Piece // The frames leave these out. Invariant: they are in log order, and do not overlap.
	total    int64   // payload bytes after the manifest, in the whole file
	in       io.Reader
	progress Progress // may be nil
	buf      bytes.Buffer
	sum      uint32
	position int64 // of the next frame in the file
	done     int64 // payload bytes after the manifest
}

// newDecoder reads the manifest. offered has the pieces that the broker may have left out.
func newDecoder(in io.Reader, progress Progress, offered ...Piece) (*decoder, error) {
	d := &decoder{in: in, progress: progress, position: int64(len(magic))}
	start, err := d.read(int64(len(magic)))
	if err != nil && !errors.Is(err, ErrDamaged) {
		return nil, err
	}
	if string(start) != magic {
		return nil, errors.New("this is not a Castor backup; a compressed one must be unpacked first")
	}
	text, err := d.frame(chunkSize)
	if err != nil {
		return nil, err
	}
	m := &d.manifest
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("%w: manifest: %w", ErrDamaged, err)
	}
	if err := m.Level.Check(); err != nil {
		return nil, fmt.Errorf("check the format level of the backup: %w", err)
	}
	if m.SegmentSize <= 0 || m.SnapshotSize <= 0 || m.LogStart < 0 || m.LogEnd < m.LogStart || m.Size() < 0 {
		return nil, fmt.Errorf("%w: the manifest has impossible sizes", ErrDamaged)
	}
	d.reused, err = m.reusedOf(offered)
	if err != nil {
		return nil, err
	}
	d.total = m.Size() - sizeOf(d.reused)
	return d, nil
}

// readSnapshot passes the pieces of the snapshot to f, which borrows them.
func (d *decoder) readSnapshot(f func(offset int64, piece []byte) error) error {
	return d.section(0, d.manifest.SnapshotSize, f)
}

// readLog passes runs of whole records to f, and checks that the file ends after them.
func (d *decoder) readLog(f func(offset int64, records []byte) error) error {
	from := d.manifest.LogStart
	for _, p := range d.reused {
		if err := d.section(from, p.From, f); err != nil {
			return err
		}
		from = p.To
	}
	if err := d.section(from, d.manifest.LogEnd, f); err != nil {
		return err
	}
	n, err := io.Copy(io.Discard, io.LimitReader(d.in, 1))
	if n > 0 {
		return fmt.Errorf("%w: data follows its end at byte %d", ErrDamaged, d.position)
	}
	return err
}

func (d *decoder) section(from, to int64, f func(int64, []byte) error) error {
	for from < to {
		payload, err := d.frame(to - from)
		if err != nil {
			return err
		}
		if err := f(from, payload); err != nil {
			return err
		}
		from += int64(len(payload))
		d.done += int64(len(payload))
		if d.progress != nil {
			if err := d.progress(d.done, d.total); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *decoder) frame(limit int64) ([]byte, error) {
	header, err := d.read(frameHeaderSize)
	if err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(header)
	sum := binary.BigEndian.Uint32(header[8:])
	if size == 0 || int64(size) > limit || ^size != binary.BigEndian.Uint32(header[4:]) {
		return nil, fmt.Errorf("%w: wrong length of the frame at byte %d", ErrDamaged, d.position)
	}
	payload, err := d.read(int64(size))
	if err != nil {
		return nil, err
	}
	d.sum = crc32.Update(d.sum, castagnoli, payload)
	if d.sum != sum {
		return nil, fmt.Errorf("%w: wrong checksum of the frame at byte %d", ErrDamaged, d.position)
	}
	d.position += frameHeaderSize + int64(size)
	return payload, nil
}

// read returns n bytes that are valid until the next call. The buffer grows only as data arrives.
func (d *decoder) read(n int64) ([]byte, error) {
	d.buf.Reset()
	_, err := io.CopyN(&d.buf, d.in, n)
	if err == io.EOF {
		err = fmt.Errorf("%w: it is truncated in the frame at byte %d", ErrDamaged, d.position)
	}
	return d.buf.Bytes(), err
}

// Verify reads a whole backup and checks its lengths and checksums.
func Verify(in io.Reader, progress Progress) (Manifest, error) {
	d, err := newDecoder(in, progress)
	if err != nil {
		return Manifest{}, err
	}
	discard := func(int64, []byte) error { return nil }
	if err := d.readSnapshot(discard); err != nil {
		return d.manifest, err
	}
	return d.manifest, d.readLog(discard)
}
