package waiting

import (
	"cmp"
	"errors"
	"math"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/store/copies"
)

const (
	// Topic holds the copies and the marks, in its queue 0.
	Topic = copies.Topic
	// maxOffset bounds decoded offsets, so that their sums cannot overflow.
	maxOffset = 1 << 60
)

var errMalformed = errors.New("malformed record of a waiting message")

// queueKey names a consume queue.
type queueKey struct {
	topic string
	id    int32
}

func (k queueKey) compare(other queueKey) int {
	return cmp.Or(cmp.Compare(k.topic, other.topic), cmp.Compare(k.id, other.id))
}

// entry is the body of a record in Topic. It is a mark if its topic is empty, and otherwise a copy.
type entry struct {
	queueKey
	// offset is the message's offset in its queue. In a mark, it is the log offset that is
	// released.
	offset int64
	// tags is the tag code of the message's unit, which at a delay level is the due time.
	tags int64
	// record is the message as it was first stored.
	record []byte
}

func (e *entry) isMark() bool { return e.topic == "" }

func (e *entry) append(dst []byte) []byte {
	dst = codec.AppendString(dst, e.topic)
	dst = codec.AppendInts(dst, int64(e.id), e.offset, e.tags)
	return append(dst, e.record...)
}

// parseEntry returns an entry whose record aliases body.
func parseEntry(body []byte) (e entry, _ error) {
	r := codec.NewReader(body, errMalformed)
	e.topic = r.Text()
	e.id = int32(r.UpTo(math.MaxInt32))
	e.offset = r.UpTo(maxOffset)
	e.tags = r.Int()
	e.record = r.Bytes(uint64(r.Len()))
	r.Require(e.isMark() == (len(e.record) == 0), "length of the copied record")
	return e, r.Err()
}
