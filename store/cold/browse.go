package cold

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/cold/objstore"
)

// ownOffsetEnd is the length of a record's head up to and including its own log offset.
const ownOffsetEnd = 36

// maxFailedBlocks is the number of failed reads in a row after which EachRecord leaves an object.
const maxFailedBlocks = 4

// ParseKey returns the log offset at which the segment of an object begins.
func ParseKey(key string) (base int64, ok bool) {
	digits, _, found := strings.Cut(path.Base(key), "-")
	base, err := strconv.ParseInt(digits, 10, 64)
	return base, found && len(digits) == 20 && err == nil && base >= 0 && strings.Count(key, "/") == 2
}

// EachRecord calls f for the records of an object, without a catalog. The view is borrowed. It goes
// on after a block that is damaged or cannot be read, and returns the first such error at the end.
func EachRecord(ctx context.Context, objects objstore.Store, o objstore.Object, f func(*message.View) error) error {
	base, ok := ParseKey(o.Key)
	if !ok {
		return fmt.Errorf("%.200q is not the key of a segment of the CommitLog", o.Key)
	}
	blocks := (o.Size + frameSize - 1) / frameSize
	// A last frame that is too short for its checksum is the rest of an object that was cut.
	s := Segment{Key: o.Key, RecordBytes: max(o.Size-blocks*crc32.Size, (blocks-1)*blockSize, 0)}
	scanner := recordScanner{at: base, visit: f}
	t := newTransfer(ctx, 0)
	defer t.close()
	var damage error
	if s.ObjectBytes() != o.Size || o.Size == 0 {
		damage = fmt.Errorf("%w: %s was cut short", ErrCorrupt, o.Key)
	}
	for next, failures := int64(0), 0; next < s.blocks(); next++ {
		var visitErr error
		err := s.readBlocks(t.ctx, objects, next, s.blocks(), func(block []byte) error {
			next++
			failures = 0
			scanner.data = append(scanner.data, block...)
			if visitErr = scanner.scan(false); visitErr != nil {
				return visitErr
			}
			return t.advance(int64(len(block)))
		})
		if err != nil && !errors.Is(err, ErrCorrupt) {
			failures++
		}
		if visitErr != nil || failures == maxFailedBlocks {
			return err
		}
		if err := scanner.scan(true); err != nil {
			return err
		}
		scanner.at = base + (next+1)*blockSize
		if damage == nil {
			damage = err
		}
	}
	return damage
}

// recordScanner finds records in the content of an object. A record names its own log offset, which
// tells it from holes, the summary, and the rest of a record that began in a damaged block.
type recordScanner struct {
	data  []byte
	at    int64 // The log offset of data.
	view  message.View
	visit func(*message.View) error
}

// scan consumes data up to an incomplete record, or all of it if no more follows.
func (r *recordScanner) scan(last bool) error {
	for len(r.data) >= message.FixedSize {
		n := 1
		if int64(binary.BigEndian.Uint64(r.data[ownOffsetEnd-8:])) == r.at {
			err := r.view.Parse(r.data)
			if errors.Is(err, message.ErrShort) && !last {
				return nil
			}
			if err == nil && r.view.Verify(r.at) == nil {
				if err := r.visit(&r.view); err != nil {
					return err
				}
				n = r.view.Size()
			}
		}
		r.data = r.data[n:]
		r.at += int64(n)
	}
	if last {
		r.data = nil
	}
	return nil
}
