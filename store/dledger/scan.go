package dledger

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/castor-mq/castor/message"
)

// A DLedger entry is a header and one record, or no record. The header is big-endian:
//
//	magic 4, size 4, index 8, term 8, position 8, unused 12, body size 4
//
// Padding has only its magic and its size.
const (
	entryMagic   = 1
	paddingMagic = 0xFFFFFFFF
	prefixSize   = 8
	headerSize   = 48
	maxEntrySize = 256 << 20
)

var (
	be         = binary.BigEndian
	errDamaged = errors.New("the log is damaged; import the store of another member")
	// errEnd means that no valid entry follows. The caller decides whether that is damage.
	errEnd = errors.New("the import stops reading the DLedger log here, because no valid entry follows")
)

// scanner reads the segments of a log in order.
type scanner struct {
	// visit receives each record with its offset, and may modify it.
	visit func(offset int64, v *message.View) error

	position    int64 // The end of the valid part.
	index, term int64 // Of the current entry. The index is -1 before the first one.
	buf         []byte
	view        message.View
}

// scan reads a segment of entries, or of plain records if wrapped is false.
func (s *scanner) scan(in *bufio.Reader, f segment, wrapped bool) error {
	s.position = f.base
	for f.base+f.size-s.position >= prefixSize {
		prefix, err := in.Peek(prefixSize)
		if err != nil {
			return fmt.Errorf("read %s: %w", f.path, err)
		}
		magic := be.Uint32(prefix)
		size := int(be.Uint32(prefix[4:]))
		if !wrapped {
			magic, size = uint32(size), int(magic)
		}
		switch {
		case !wrapped && magic == message.MagicBlank:
			s.position = f.base + f.size
			return nil
		case size < prefixSize || int64(size) > f.base+f.size-s.position:
			return errEnd
		case wrapped && magic == paddingMagic:
			_, err = in.Discard(size)
		case size > maxEntrySize:
			return errEnd
		default:
			s.buf = slices.Grow(s.buf[:0], size)[:size]
			if _, err = io.ReadFull(in, s.buf); err == nil {
				err = s.accept(s.buf, wrapped)
			}
		}
		if err != nil {
			return err
		}
		s.position += int64(size)
	}
	return nil
}

// parseRecord points view at b, and reports whether b is exactly one intact record.
func (s *scanner) parseRecord(b []byte, offset int64) bool {
	return s.view.Parse(b) == nil && s.view.Size() == len(b) && s.view.Verify(offset) == nil
}

// accept validates the entry or record at the current position, and visits it.
func (s *scanner) accept(b []byte, wrapped bool) error {
	offset := s.position
	index := s.index
	term := s.term
	if wrapped {
		if len(b) < headerSize || be.Uint32(b) != entryMagic || int64(be.Uint64(b[24:])) != offset ||
			int(be.Uint32(b[44:])) != len(b)-headerSize {
			return errEnd
		}
		index = int64(be.Uint64(b[8:]))
		term = int64(be.Uint64(b[16:]))
		outOfSequence := s.index >= 0 && index != s.index+1
		if index < 0 || outOfSequence || term < s.term { // Left by a truncation.
			return errEnd
		}
		offset = offset + headerSize
		b = b[headerSize:]
	}
	if len(b) > 0 && !s.parseRecord(b, offset) {
		return errEnd
	}
	s.index = index
	s.term = term
	if len(b) == 0 {
		return nil
	}
	return s.visit(offset, &s.view)
}
