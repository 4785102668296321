package acting

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/message"
)

// entryKind is the first byte of an entry. docs/internals/format/acting.md describes the file.
type entryKind byte

const (
	kindProgress entryKind = 1
	kindWaiting  entryKind = 2 // A message that no master has yet.
	kindEscaped  entryKind = 3

	entryHead = 5 // The kind and the CRC-32 of the record.
)

// errEnd means that there is no intact entry at a position, which ends the side log.
var errEnd = errors.New("normal end of reading the acting master's log of consumer offsets; any torn entry is ignored")

type entry struct {
	kind   entryKind
	record *message.View
}

// sideLog is never synced: after the loss of any suffix, the log still yields the same messages.
type sideLog struct {
	file vfs.File
	end  int64
}

func openSideLog(fsys vfs.FS, path string) (*sideLog, error) {
	file, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = fsys.Create(path)
	}
	return &sideLog{file: file}, err
}

// recover visits the intact entries and removes the rest.
func (l *sideLog) recover(visit func(at int64, kind entryKind, v *message.View) error) error {
	size, err := l.file.Size()
	if err == nil {
		l.end, err = scan(l.file, 0, size, visit)
	}
	if err != nil {
		return err
	}
	return l.file.Truncate(l.end)
}

// append returns the position of the first entry. It has one caller at a time.
func (l *sideLog) append(entries ...entry) (at int64, _ error) {
	var b []byte
	for _, e := range entries {
		b = binary.BigEndian.AppendUint32(append(b, byte(e.kind)), crc32.ChecksumIEEE(e.record.Bytes()))
		b = append(b, e.record.Bytes()...)
	}
	if _, err := l.file.WriteAt(b, l.end); err != nil {
		return 0, errors.Join(err, l.file.Truncate(l.end))
	}
	at = l.end
	l.end += int64(len(b))
	return at, nil
}

func (l *sideLog) read(at int64) (entry, error) {
	size, err := l.file.Size()
	if err != nil {
		return entry{}, err
	}
	return readEntry(l.file, at, size)
}

func (l *sideLog) markEscaped(at int64) error {
	_, err := l.file.WriteAt([]byte{byte(kindEscaped)}, at)
	return err
}

// scan visits entries until there is none or visit returns errEnd, and returns that position.
func scan(r io.ReaderAt, at, size int64, visit func(int64, entryKind, *message.View) error) (int64, error) {
	for {
		e, err := readEntry(r, at, size)
		if err == nil {
			err = visit(at, e.kind, e.record)
		}
		if errors.Is(err, errEnd) {
			return at, nil
		}
		if err != nil {
			return at, err
		}
		at += entryHead + int64(e.record.Size())
	}
}

func readEntry(r io.ReaderAt, at, size int64) (entry, error) {
	var head [entryHead + 4]byte // A record begins with its length.
	if at < 0 || size-at < int64(len(head)) {
		return entry{}, errEnd
	}
	if _, err := r.ReadAt(head[:], at); err != nil {
		return entry{}, err
	}
	e := entry{entryKind(head[0]), new(message.View)}
	length := int64(binary.BigEndian.Uint32(head[entryHead:]))
	if e.kind < kindProgress || e.kind > kindEscaped || length > size-at-entryHead {
		return e, errEnd
	}
	record := make([]byte, length)
	if _, err := r.ReadAt(record, at+entryHead); err != nil {
		return e, err
	}
	if crc32.ChecksumIEEE(record) != binary.BigEndian.Uint32(head[1:]) || e.record.Parse(record) != nil {
		return e, errEnd
	}
	return e, nil
}
