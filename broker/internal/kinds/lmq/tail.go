package lmq

import "github.com/castor-mq/castor/store/queue"

// tailUnit is a unit that may not be on disk yet. It never changes.
type tailUnit struct {
	created, offset, phy int64
	size, tags           int32
	// previous and jump are the distances to earlier units of the same queue, or 0. The jumps form a
	// skew-binary list (Myers, 1983), in which a search takes logarithmic time.
	previous, jump uint32
}

func (u *tailUnit) unit() queue.Unit {
	return queue.Unit{Phy: u.phy, Size: u.size, Tags: int64(u.tags)}
}

// tail holds the units of all queues at the positions [first, end), in log order. A copy of a tail
// stays readable while the original grows.
type tail struct {
	pages      []*[pageSize]tailUnit // The first holds the position first.
	first, end int64
}

func (t *tail) len() int64 { return t.end - t.first }

func (t *tail) at(pos int64) *tailUnit { return &t.pages[pos/pageSize-t.first/pageSize][pos%pageSize] }

// back returns the position at a distance before pos, or -1 if there is none.
func (t *tail) back(pos int64, distance uint32) int64 {
	if distance == 0 || pos-int64(distance) < t.first {
		return -1
	}
	return pos - int64(distance)
}

// lastPos returns the position of a queue's last unit, or -1.
func (t *tail) lastPos(e *entry) int64 {
	if pos := t.first + int64(e.last-uint32(t.first)); pos < t.end && t.at(pos).created == e.created {
		return pos
	}
	return -1
}

// last returns a queue's last unit, or nil if it is on disk only.
func (t *tail) last(e *entry) *tailUnit {
	if pos := t.lastPos(e); pos >= 0 {
		return t.at(pos)
	}
	return nil
}

func (t *tail) add(e *entry, offset int64, u queue.Unit) {
	added := tailUnit{created: e.created, offset: offset, phy: u.Phy, size: u.Size, tags: int32(u.Tags)}
	if last := t.lastPos(e); last >= 0 {
		added.previous = uint32(t.end - last)
		added.jump = added.previous
		if mid := t.back(last, t.at(last).jump); mid >= 0 {
			far := t.back(mid, t.at(mid).jump)
			if far >= 0 && t.at(last).offset-t.at(mid).offset == t.at(mid).offset-t.at(far).offset {
				added.jump = uint32(t.end - far)
			}
		}
	}
	if t.end/pageSize-t.first/pageSize == int64(len(t.pages)) {
		t.pages = append(t.pages, new([pageSize]tailUnit))
	}
	*t.at(t.end) = added
	e.last = uint32(t.end)
	t.end++
}

// seek returns the position of a queue's first unit at or above an offset, or -1.
func (t *tail) seek(e *entry, offset int64) int64 {
	pos := t.lastPos(e)
	if pos < 0 || t.at(pos).offset < offset {
		return -1
	}
	for {
		u := t.at(pos)
		if jump := t.back(pos, u.jump); jump >= 0 && t.at(jump).offset >= offset {
			pos = jump
		} else if previous := t.back(pos, u.previous); previous >= 0 && t.at(previous).offset >= offset {
			pos = previous
		} else {
			return pos
		}
	}
}

// start returns the offset from which the tail has all units of a queue.
func (t *tail) start(e *entry) int64 {
	if pos := t.seek(e, 0); pos >= 0 {
		return t.at(pos).offset
	}
	return e.next
}

// read fills dst with the units from an offset on, which lie in [start, next).
func (t *tail) read(e *entry, offset int64, dst []queue.Unit) {
	fillGap(dst)
	for pos := t.seek(e, offset+int64(len(dst))-1); pos >= 0; pos = t.back(pos, t.at(pos).previous) {
		u := t.at(pos)
		if u.offset < offset {
			return
		}
		if i := u.offset - offset; i < int64(len(dst)) {
			dst[i] = u.unit()
		}
	}
}

// release drops the units below a position.
func (t *tail) release(pos int64) {
	t.pages = append([]*[pageSize]tailUnit(nil), t.pages[pos/pageSize-t.first/pageSize:]...)
	t.first = pos
}

func fillGap(dst []queue.Unit) {
	for i := range dst {
		dst[i] = queue.Gap
	}
}
