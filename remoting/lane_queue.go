package remoting

import (
	"cmp"
	"slices"
	"time"
	"unsafe"

	"github.com/castor-mq/castor/internal/base/limits"
)

// This file decides the order in which a Lane serves its requests, and which ones it refuses.

// laneOwner holds the requests of one owner. It is in Lane.owners while any of them waits or runs.
type laneOwner struct {
	key limits.Owner
	// turns lists the lines in the order of their turns. A line may have become empty meanwhile. The
	// owner is in Lane.turns exactly while the list is not empty.
	turns []*laneLine
	bytes int // of waiting requests
	runs  int
}

// laneLine holds an owner's waiting requests of one connection, in the order of arrival.
type laneLine struct {
	owner *laneOwner
	tasks []laneTask
	bytes int
}

type lineKey struct {
	conn  *Conn
	owner limits.Owner
}

type laneTask struct {
	rt    *Router
	route *Route
	r     *Request
	since time.Time
}

// size estimates the memory of a task. A header of tiny fields takes more than its frame.
func (t *laneTask) size() int { return len(t.r.frame) + cap(t.r.ext)*int(unsafe.Sizeof(extField{})) }

func (t *laneTask) key() lineKey { return lineKey{t.r.Conn, t.r.owner()} }

// push queues a task. In a full lane, it returns the requests that have lost their places, which may
// include the task's own.
func (l *Lane) push(t laneTask) (dropped []*Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := t.key()
	size := t.size()
	full := func() bool {
		// The lanes of a server divide their memory as owners do.
		memory := t.rt.Memory
		fits := limits.Fits(memory.Limit(limits.NoCeiling), memory.Held(), int64(l.bytes), int64(size))
		fits = fits && l.bytes+size <= laneBytes
		exceedsBytes := l.bytes > 0 && !fits // An empty lane takes any size.
		return l.count >= l.capacity || exceedsBytes
	}
	for full() {
		victim := l.largerLocked(key, size)
		if victim == nil {
			return append(dropped, t.r)
		}
		for len(victim.tasks) > 0 && full() {
			dropped = append(dropped, l.takeLocked(victim, len(victim.tasks)-1).r)
		}
		l.forgetLocked(victim.owner)
	}
	l.addToken()
	line := l.lines[key]
	if line == nil {
		if l.owners[key.owner] == nil {
			l.owners[key.owner] = &laneOwner{key: key.owner}
		}
		line = &laneLine{owner: l.owners[key.owner]}
		l.lines[key] = line
		l.scheduleLocked(line)
	}
	if l.last != nil {
		t.r.turn = &turn{before: l.last[t.r.Conn], over: make(chan struct{})}
		l.last[t.r.Conn] = t.r.turn
	}
	line.tasks = append(line.tasks, t)
	line.bytes += size
	line.owner.bytes += size
	l.count++
	l.bytes += size
	t.rt.Memory.Add(int64(size))
	return dropped
}

// largerLocked returns the longest line of the owner that has most in the lane, if that exceeds
// what the line of key would hold with size more bytes. Otherwise it returns nil.
func (l *Lane) largerLocked(key lineKey, size int) (most *laneLine) {
	ownerBytes := size
	lineBytes := size
	if o := l.owners[key.owner]; o != nil {
		ownerBytes += o.bytes
	}
	if line := l.lines[key]; line != nil {
		lineBytes += line.bytes
	}
	mostOwnerBytes := ownerBytes
	for k, line := range l.lines {
		bytes := line.owner.bytes
		if k.owner == key.owner {
			bytes = ownerBytes
		}
		if cmp.Or(cmp.Compare(bytes, mostOwnerBytes), cmp.Compare(line.bytes, lineBytes)) > 0 {
			most = line
			mostOwnerBytes = bytes
			lineBytes = line.bytes
		}
	}
	return most
}

// scheduleLocked gives a line the last turn of its owner.
func (l *Lane) scheduleLocked(line *laneLine) {
	o := line.owner
	o.turns = append(o.turns, line)
	if len(o.turns) == 1 {
		l.turns = append(l.turns, o)
	}
}

// takeLocked takes the first or the last task of a line.
func (l *Lane) takeLocked(line *laneLine, i int) laneTask {
	t := line.tasks[i]
	line.tasks[i] = laneTask{}
	if i == 0 {
		line.tasks = line.tasks[1:]
	} else {
		line.tasks = line.tasks[:i]
	}
	size := t.size()
	line.bytes -= size
	line.owner.bytes -= size
	l.count--
	l.bytes -= size
	t.rt.Memory.Add(-int64(size))
	if len(line.tasks) == 0 {
		delete(l.lines, t.key())
	}
	return t
}

// forgetLocked removes an owner that has no requests.
func (l *Lane) forgetLocked(o *laneOwner) {
	if o.bytes == 0 && o.runs == 0 {
		delete(l.owners, o.key)
	}
}

// pop takes the next request of the first owner that may have a further worker. It returns no owner
// if there is none. The caller must call finish when the request has been served.
func (l *Lane) pop() (t laneTask, _ *laneOwner) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for range len(l.turns) {
		o := l.turns[0]
		found := false
		l.turns[0] = nil
		l.turns = l.turns[1:]
		if limits.Fits(int64(l.workers), int64(l.runs), int64(o.runs), 1) {
			t, found = l.popLocked(o)
		}
		if len(o.turns) > 0 {
			l.turns = append(l.turns, o)
		}
		if found {
			l.runs++
			o.runs++
			l.wakeLocked()
			return t, o
		}
	}
	return laneTask{}, nil
}

// popLocked takes the oldest request of the owner's line whose turn it is.
func (l *Lane) popLocked(o *laneOwner) (laneTask, bool) {
	for len(o.turns) > 0 {
		line := o.turns[0]
		o.turns[0] = nil
		o.turns = o.turns[1:]
		if len(line.tasks) == 0 || line.tasks[0].r.Conn.waitUntilRead(func() { l.giveTurn(line) }) {
			continue
		}
		t := l.takeLocked(line, 0)
		if len(line.tasks) > 0 {
			o.turns = append(o.turns, line)
		}
		return t, true
	}
	return laneTask{}, false
}

// finish frees the worker of a request from pop.
func (l *Lane) finish(o *laneOwner) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs--
	o.runs--
	l.forgetLocked(o)
	l.wakeLocked()
}

// giveTurn lets a line continue whose peer has read its answers.
func (l *Lane) giveTurn(line *laneLine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.scheduleLocked(line)
	l.wakeLocked()
}

// wakeLocked has a worker look for a request. Each push adds a token that wakes a worker, but a
// worker uses the token up even if it finds that the request's owner must wait.
func (l *Lane) wakeLocked() {
	if len(l.turns) > 0 && len(l.ready) == 0 {
		l.addToken()
	}
}

func (l *Lane) addToken() {
	select {
	case l.ready <- struct{}{}:
	default: // The tokens of refused requests are left.
	}
}

// overdue takes the requests that have waited for at least age.
func (l *Lane) overdue(age time.Duration) (all []laneTask) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.lines {
		for len(line.tasks) > 0 && time.Since(line.tasks[0].since) >= age {
			all = append(all, l.takeLocked(line, 0))
		}
		l.forgetLocked(line.owner)
	}
	l.turns = slices.DeleteFunc(l.turns, func(o *laneOwner) bool {
		o.turns = slices.DeleteFunc(o.turns, func(line *laneLine) bool { return len(line.tasks) == 0 })
		return len(o.turns) == 0
	})
	return all
}
