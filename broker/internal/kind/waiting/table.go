package waiting

import (
	"errors"
	"maps"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// Range holds the offsets of a queue from From to before To.
type Range struct{ From, To int64 }

// run describes the copies of consecutive messages that are adjacent in the log. Every segment ends
// with a filler, so a run lies in one segment.
type run struct {
	Range
	slot int64 // The offset in Topic of the copy of From.
	// The copies lie between these log offsets. Those stay the same when a run is cut.
	begin, end int64
	// made is the number of copies that were made between begin and end.
	made int64
	// originals covers the log offsets at which unread messages were first stored. It stays when a run is cut.
	originals Range
}

// bytes estimates the size of the copies of the messages in r.
func (c run) bytes(r Range) int64 {
	return (c.end - c.begin) / c.made * (min(c.To, r.To) - max(c.From, r.From))
}

// Table finds the newest copy of a message. It implements projection.State and projection.Pinner,
// and its zero value is ready to use.
//
// It does not know whether a message still waits. The copy of one that does not is forgotten with
// the next mark that passes it.
type Table struct {
	service   atomic.Pointer[Service] // It is nil until Service.Attach.
	hasUnread atomic.Bool             // It is set before a key with copies.UnreadBit is added.
	isMoving  atomic.Bool             // It is set while toggled is not nil.

	mu sync.Mutex
	// released is the offset of the highest mark.
	released int64
	// Invariant: each list is sorted and not empty, and its ranges are disjoint and not empty.
	// Invariant: c.begin >= released for each run c.
	runs map[queueKey][]run
	// spans caches the results of spansOf. A change of runs removes them.
	spans map[queueKey]spans
	// toggled has the topics that were deleted or restored during the present Vacate. It is nil outside of one.
	toggled map[string]bool
}

// Level implements projection.State.
func (*Table) Level() format.Level { return format.Level4 }

// Pinned implements projection.Pinner.
func (t *Table) Pinned() int64 {
	if s := t.service.Load(); s != nil {
		return s.Pinned()
	}
	return math.MaxInt64
}

// IgnoresPlain implements projection.Selective.
func (*Table) IgnoresPlain() bool { return true }

// Apply implements projection.State.
func (t *Table) Apply(at int64, v *message.View) (changed bool, _ error) {
	if followsTopics := t.hasUnread.Load() || t.isMoving.Load(); followsTopics && string(v.Topic()) == state.Topic {
		return t.applyChanges(v.Body())
	}
	if string(v.Topic()) != Topic {
		return false, nil
	}
	e, err := parseEntry(v.Body())
	if err != nil {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if e.isMark() {
		t.releaseLocked(e.offset)
		return true, nil
	}
	c := run{Range{e.offset, e.offset + 1}, v.QueueOffset(), at, at + int64(v.Size()), 1, Range{}}
	if e.isUnread() {
		t.hasUnread.Store(true)
		if original := new(message.View); original.Parse(e.record) == nil {
			c.originals = Range{original.PhyOffset(), original.PhyOffset() + 1}
		}
	}
	t.addLocked(e.queueKey, c)
	return true, nil
}

func (t *Table) releaseLocked(below int64) {
	t.released = max(t.released, below)
	clear(t.spans)
	for k, list := range t.runs {
		t.runs[k] = slices.DeleteFunc(list, func(c run) bool { return c.begin < below })
		if len(t.runs[k]) == 0 {
			delete(t.runs, k)
		}
	}
}

// addLocked adds the run of one copy, which replaces any earlier copy of its message.
func (t *Table) addLocked(k queueKey, c run) {
	delete(t.spans, k)
	list := t.runs[k]
	i := firstAfter(list, c.From)
	if i < len(list) && list[i].From <= c.From {
		old := list[i]
		list[i].From, list[i].slot = c.To, old.slot+c.To-old.From
		if old.To == c.To {
			list = slices.Delete(list, i, i+1)
		}
		if old.From < c.From {
			old.To = c.From
			list = slices.Insert(list, i, old)
			i++
		}
	}
	if i > 0 && list[i-1].continuedBy(c) {
		last := &list[i-1]
		last.To = c.To
		last.end = c.end
		last.made++
		last.originals.To = max(last.originals.To, c.originals.To)
	} else {
		list = slices.Insert(list, i, c)
	}
	if t.runs == nil {
		t.runs = map[queueKey][]run{}
	}
	t.runs[k] = list
	if invariant.Enabled {
		checkRuns(list[max(i-2, 0):min(i+2, len(list))]) // No other run has changed.
	}
}

// checkRuns asserts that runs are sorted, disjoint and not empty.
func checkRuns(list []run) {
	for i, c := range list {
		follows := i == 0 || list[i-1].To <= c.From
		invariant.Check(follows && c.From < c.To, "runs of copies overlap or are empty: %+v", list)
	}
}

func (c run) continuedBy(next run) bool {
	return c.To == next.From && c.end == next.begin && c.slot+c.To-c.From == next.slot
}

// firstAfter returns the index of the first run that ends after an offset.
func firstAfter(list []run, offset int64) int {
	return sort.Search(len(list), func(i int) bool { return list[i].To > offset })
}

// next returns the run that holds the copy of an offset, or else the first one after it.
func (t *Table) next(k queueKey, offset int64) (_ run, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.runs[k]
	if i := firstAfter(list, offset); i < len(list) {
		return list[i], true
	}
	return run{}, false
}

// find returns the run that holds the copy of an offset.
func (t *Table) find(k queueKey, offset int64) (_ run, found bool) {
	if c, found := t.next(k, offset); found && c.From <= offset {
		return c, true
	}
	return run{}, false
}

// each calls f, under the table's lock, for every run that overlaps a range of w.
func (t *Table) each(w Queue, f func(run, Range)) { t.eachOf(w.key(), w.Ranges, w.floor, f) }

func (t *Table) eachOf(k queueKey, ranges []Range, floor int64, f func(run, Range)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.runs[k]
	for _, r := range ranges {
		for i := firstAfter(list, r.From); i < len(list) && list[i].From < r.To; i++ {
			if list[i].begin >= floor {
				f(list[i], r)
			}
		}
	}
}

// copiedBytes estimates the size of the copies of a range of messages, apart from those below a log offset.
func (t *Table) copiedBytes(k queueKey, r Range, floor int64) (bytes int64) {
	if r.From < r.To {
		t.eachOf(k, []Range{r}, floor, func(c run, r Range) { bytes += c.bytes(r) })
	}
	return bytes
}

// firstUncopied returns the lowest offset from a given one on that has no copy.
func (t *Table) firstUncopied(k queueKey, offset int64) int64 {
	for c, found := t.find(k, offset); found; c, found = t.find(k, offset) {
		offset = c.To
	}
	return offset
}

func (t *Table) releasedBelow() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.released
}

// Encode implements projection.State.
func (t *Table) Encode(dst []byte) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.released == 0 && len(t.runs) == 0 {
		return dst
	}
	dst = codec.AppendInts(dst, t.released)
	for _, k := range slices.SortedFunc(maps.Keys(t.runs), queueKey.compare) {
		dst = codec.AppendInts(codec.AppendString(dst, k.topic), int64(k.id), int64(len(t.runs[k])))
		for _, c := range t.runs[k] {
			dst = codec.AppendInts(dst, c.From, c.To, c.slot, c.begin, c.end, c.made)
			if k.isUnread() {
				dst = codec.AppendInts(dst, c.originals.From, c.originals.To)
			}
		}
	}
	return dst
}

// Decode implements projection.State.
func (t *Table) Decode(data []byte) error {
	r := codec.NewReader(data, errors.New("malformed table of waiting messages"))
	var released int64
	if r.Len() > 0 {
		released = r.UpTo(maxOffset)
	}
	runs := map[queueKey][]run{}
	for r.Len() > 0 {
		k := queueKey{r.Text(), int32(r.UpTo(math.MaxInt32))}
		r.Require(runs[k] == nil, "repetition of a queue")
		var previous run
		for range r.Count() {
			var c run
			for _, field := range []*int64{&c.From, &c.To, &c.slot, &c.begin, &c.end, &c.made} {
				*field = r.UpTo(maxOffset)
			}
			if k.isUnread() {
				c.originals = Range{r.UpTo(maxOffset), r.UpTo(maxOffset)}
				t.hasUnread.Store(true)
			}
			r.Require(previous.To <= c.From && c.From < c.To && c.To-c.From <= c.made, "queue offsets of a run")
			r.Require(released <= c.begin && c.begin < c.end, "log offsets of a run")
			runs[k] = append(runs[k], c)
			previous = c
		}
	}
	if r.Err() != nil {
		return r.Err()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.released = released
	t.runs = runs
	clear(t.spans)
	return nil
}
