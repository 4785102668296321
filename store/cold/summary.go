package cold

import (
	"math"

	"github.com/castor-mq/castor/internal/base/codec"
)

// QueueName identifies a consume queue.
type QueueName struct {
	Topic string
	ID    int32
}

// Entry holds the data that the consume queues and the key index keep of one record. It depends
// only on the record, so that every replica builds the same object.
type Entry struct {
	Queue       QueueName
	QueueOffset int64
	Messages    int64 // The number of queue offsets that the record covers.
	Phy, Size   int64
	StoreTimeMs int64
	TagsHash    int64
	DelayLevel  int64 // It is -1 unless the record waits for a delay level.
	KeyHashes   []int32
}

// summaryQueue is the state against which the entries of one queue are encoded.
type summaryQueue struct {
	name         QueueName
	number, next int64
}

// summaryWriter encodes entries as differences from their predecessors.
type summaryWriter struct {
	data        []byte
	queues      map[QueueName]*summaryQueue
	end, timeMs int64
}

func (w *summaryWriter) add(e *Entry) {
	q := w.queues[e.Queue]
	if q == nil {
		q = &summaryQueue{number: int64(len(w.queues))}
		w.queues[e.Queue] = q
		w.data = codec.AppendString(codec.AppendInts(w.data, q.number, int64(e.Queue.ID)), e.Queue.Topic)
	} else {
		w.data = codec.AppendInts(w.data, q.number)
	}
	w.data = codec.AppendInts(w.data, e.QueueOffset-q.next, e.Messages, e.Phy-w.end, e.Size, e.StoreTimeMs-w.timeMs,
		e.TagsHash, e.DelayLevel, int64(len(e.KeyHashes)))
	for _, hash := range e.KeyHashes {
		w.data = codec.AppendInts(w.data, int64(hash))
	}
	q.next = e.QueueOffset + e.Messages
	w.end = e.Phy + e.Size
	w.timeMs = e.StoreTimeMs
}

// EachEntry calls f for the entries of the segment's summary, in log order. The entry is borrowed.
func (s *Segment) EachEntry(summary []byte, f func(*Entry) error) error {
	var queues []summaryQueue
	var e Entry
	d := codec.NewReader(summary, ErrCorrupt)
	end := s.Base
	limit := s.Base + s.RecordBytes
	for d.Len() > 0 {
		number := int(d.UpTo(int64(len(queues))))
		if number == len(queues) {
			queues = append(queues, summaryQueue{name: QueueName{ID: int32(d.Int()), Topic: d.Text()}})
		}
		q := &queues[number]
		e.Queue = q.name
		e.QueueOffset = q.next + d.Int()
		e.Messages = d.UpTo(math.MaxInt16)
		e.Phy = end + d.UpTo(limit-end)
		e.Size = d.UpTo(limit - e.Phy)
		e.StoreTimeMs += d.Int()
		e.TagsHash = d.Int()
		e.DelayLevel = d.Int()
		e.KeyHashes = e.KeyHashes[:0]
		for range d.Count() {
			e.KeyHashes = append(e.KeyHashes, int32(d.UpTo(math.MaxInt32)))
		}
		if !d.Require(e.Size > 0, "record size") {
			break
		}
		if err := f(&e); err != nil {
			return err
		}
		q.next = e.QueueOffset + e.Messages
		end = e.Phy + e.Size
	}
	return d.Err()
}
