package adminclient

import (
	"fmt"
	"slices"

	"github.com/castor-mq/castor/remoting/body"
)

// Bounds are the offsets up to which a plan has gone when it was shown. A later plan within them
// leaves out the messages that have arrived since.
type Bounds struct {
	// AtMs stands for the offsets at a broker that takes none. It is the time to which the first
	// plan has gone, and for the end of a topic the time at which that plan was made.
	AtMs int64            `json:"atMs,omitempty"`
	Ends map[string]int64 `json:"ends"` // By boundKey.
}

func boundKey(q body.MessageQueue) string {
	return fmt.Sprintf("%s/%s/%d", q.Topic, q.BrokerName, q.QueueID)
}

// end returns the bound of a queue, if b is not nil and has one.
func (b *Bounds) end(q body.MessageQueue) (offset int64, isBound bool) {
	if b != nil {
		offset, isBound = b.Ends[boundKey(q)]
	}
	return offset, isBound
}

// BoundsOf returns the ends of some spans.
func BoundsOf(spans []Span) *Bounds {
	b := &Bounds{Ends: map[string]int64{}}
	for _, s := range spans {
		key := boundKey(s.Queue.MessageQueue)
		b.Ends[key] = max(b.Ends[key], s.End)
	}
	return b
}

// Cut returns the parts of spans below the bounds, or all if b is nil.
func (b *Bounds) Cut(spans []Span) []Span {
	if b == nil {
		return spans
	}
	spans = slices.Clone(spans)
	for i, s := range spans {
		end, _ := b.end(s.Queue.MessageQueue) // A queue without a bound had no such message.
		spans[i].End = min(s.End, end)
	}
	return slices.DeleteFunc(spans, func(s Span) bool { return s.Begin >= s.End })
}
