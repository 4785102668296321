package repair

import (
	"encoding/binary"
	"errors"
	"syscall"

	"github.com/castor-mq/castor/message"
)

const offsetAt, offsetEnd = 28, 36 // The place of the log offset in a record.

// NewestIntact returns the last intact record that ends at or below end, or nil if none begins at or
// above from. It searches backwards for a record that states its own offset, so damage does not stop it.
func (r *Repairer) NewestIntact(from, end int64) (*message.View, error) {
	var chunk []byte
	from = max(from, r.Log.Min())
	for to := end; to > from; {
		base := r.Log.SegmentBase(to - 1)
		start := max(from, base, to-repairBytes)
		stop := min(to+offsetEnd, end, base+r.Log.SegmentSize())
		var err error
		chunk, err = r.Log.AppendRange(chunk[:0], start, int(stop-start))
		if err != nil {
			return nil, err
		}
		for at := min(to-1, stop-offsetEnd); at >= start; at-- {
			if int64(binary.BigEndian.Uint64(chunk[at-start+offsetAt:])) != at {
				continue
			}
			v := new(message.View)
			_, err := r.Log.Record(at, nil, v)
			if _, failed := errors.AsType[syscall.Errno](err); failed {
				return nil, err
			}
			if err == nil && at+int64(v.Size()) <= end && v.Verify(at) == nil {
				return v, nil
			}
		}
		to = start
	}
	return nil, nil
}

// nextIntact returns the offset of the first intact record after damage at an offset, or else the
// end of that segment, but at most end.
func (r *Repairer) nextIntact(damaged, end int64) int64 {
	const page = 4 << 10 // An unreadable page must not hide the records of others.
	end = min(end, r.Log.SegmentBase(damaged)+r.Log.SegmentSize())
	var chunk []byte
	var v message.View
	for start := damaged + 1; start < end && start >= r.Log.Min(); start += page {
		chunk, _ = r.Log.AppendRange(chunk[:0], start, int(min(page+offsetEnd-1, end-start)))
		for i := 0; i+offsetEnd <= len(chunk); i++ {
			at := start + int64(i)
			if int64(binary.BigEndian.Uint64(chunk[i+offsetAt:])) != at {
				continue
			}
			if _, err := r.Log.Record(at, nil, &v); err == nil && v.Verify(at) == nil {
				return at
			}
		}
	}
	return end
}
