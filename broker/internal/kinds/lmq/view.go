package lmq

import (
	"errors"
	"runtime"
	"strings"
	"sync"
	"weak"

	"github.com/castor-mq/castor/internal/base/tablefile"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/queue"
)

// views holds the queue.Queue of each LMQ that somebody refers to. A held pull needs that it stays
// the same one, and an LMQ that nobody reads must not cost one.
type views struct {
	mu     sync.RWMutex
	byName map[string]weak.Pointer[queue.Queue]
}

func (v *views) existing(name string) *queue.Queue {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.byName[name].Value()
}

func (v *views) forget(name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.byName[name].Value() == nil {
		delete(v.byName, name)
	}
}

// Queue returns an LMQ as the store's readers need it. Every name has one, which may be empty.
func (t *Table) Queue(name string) *queue.Queue {
	v := &t.views
	if q := v.existing(name); q != nil {
		return q
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	q := v.byName[name].Value()
	if q == nil {
		if v.byName == nil {
			v.byName = map[string]weak.Pointer[queue.Queue]{}
		}
		q = t.Reader(strings.Clone(name))
		v.byName[q.Topic] = weak.Make(q)
		runtime.AddCleanup(q, v.forget, q.Topic)
	}
	return q
}

// Reader is a cheaper Queue that cannot be watched. It keeps name.
func (t *Table) Reader(name string) *queue.Queue { return queue.NewView(name, source{t}) }

// source implements queue.Source.
type source struct{ *Table }

func (t source) Bounds(name string) (low, end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id := t.find(name); id != none {
		return t.entries.at(id).min, t.entries.at(id).next
	}
	return 0, 0
}

func (t source) Read(name string, offset int64, dst []queue.Unit, cached bool) (int, error) {
	t.mu.Lock()
	return t.readAndUnlock(t.find(name), offset, dst, cached)
}

// ReadClaimed is queue.Source.Read for a claimed lite topic.
func (t *Table) ReadClaimed(c *Claim, offset int64, dst []queue.Unit, cached bool) (int, error) {
	t.mu.Lock()
	id := c.key.queue
	if id > t.entries.end || t.entries.at(id).created != c.Created {
		id = none
	}
	return t.readAndUnlock(id, offset, dst, cached)
}

func (t *Table) readAndUnlock(id slot, offset int64, dst []queue.Unit, cached bool) (int, error) {
	if id == none || len(dst) == 0 || offset < t.entries.at(id).min || offset >= t.entries.at(id).next {
		t.mu.Unlock()
		return 0, queue.ErrRange
	}
	e := t.entries.at(id)
	created := e.created
	start := t.tail.start(e)
	if offset >= start {
		defer t.mu.Unlock()
		dst = dst[:min(int64(len(dst)), e.next-offset)]
		t.tail.read(e, offset, dst)
		return len(dst), nil
	}
	t.mu.Unlock()
	if cached {
		return 0, vfs.ErrWouldBlock
	}
	dst = dst[:min(int64(len(dst)), start-offset)]
	if err := readUnits(&t.file, created, offset, dst); err != nil {
		if errors.Is(err, tablefile.ErrDamaged) && t.distrust != nil {
			_ = t.distrust(t.file.Path, err) // It logs the reason, and the next start finds the damage again.
		}
		return 0, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if id > t.entries.end || t.entries.at(id).created != created { // Its rows may have been deleted meanwhile.
		return 0, queue.ErrRange
	}
	return len(dst), nil
}
