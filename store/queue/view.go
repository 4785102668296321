package queue

import (
	"strings"
	"sync"
)

// Gap is the unit of an offset that no message has.
var Gap = Unit{Size: fillerSize}

// Source keeps queues that have no files of their own. Each is queue 0 of its topic.
type Source interface {
	// Bounds returns Min and Max of a queue.
	Bounds(topic string) (low, end int64)
	// Read is Queue.Read, or Queue.ReadCached if cached is set.
	Read(topic string, offset int64, dst []Unit, cached bool) (int, error)
}

// NewView returns a queue that is read from a source. It cannot be changed, and is in no set.
func NewView(topic string, source Source) *Queue { return &Queue{Topic: topic, source: source} }

// IsView reports whether NewView made q.
func (q *Queue) IsView() bool { return q.source != nil }

// SetViews makes Get and GetOrCreate return what view does for the topics with a prefix, unless
// that is nil. Call it before the set is used.
func (s *Set) SetViews(prefix string, view func(topic string) *Queue) {
	s.viewPrefix = prefix
	s.view = view
}

// viewOf returns the view of a queue, or nil.
func (s *Set) viewOf(topic string, id int32) *Queue {
	if s.view == nil || id != 0 || !strings.HasPrefix(topic, s.viewPrefix) {
		return nil
	}
	return s.view(topic)
}

var viewBuffers = sync.Pool{New: func() any { return new([256]Unit) }}

// readView reads through a buffer. If dst reached the interface, every reader of an ordinary queue
// would have to allocate its own.
func (q *Queue) readView(offset int64, dst []Unit, cached bool) (int, error) {
	buf := viewBuffers.Get().(*[256]Unit)
	defer viewBuffers.Put(buf)
	n, err := q.source.Read(q.Topic, offset, buf[:min(len(buf), len(dst))], cached)
	return copy(dst, buf[:n]), err
}
