package mirror

import (
	"context"
	"math"
)

// The reasons for which a translated offset is not higher.
const (
	stopEnd        = "end of the queue"
	stopUnconsumed = "not consumed at the source"
	stopForeign    = "not known to the source"
)

// consumedQueue is a source queue with a consumer group's offset in it.
type consumedQueue struct {
	reader
	committed int64
}

// translator finds a group's offset in one target queue. It passes a message only if it finds the
// same message below the group's offset at the source. Arithmetic on offsets would be wrong as soon
// as a queue holds duplicates, or the messages of several queues or producers.
type translator struct {
	queue         queueID
	target        reader
	sourceCluster string
	sources       map[queueID]consumedQueue
	// reverse is the source queue to which the opposite mirror copies the target queue, if any.
	reverse consumedQueue

	storeTimes  map[queueID]map[int64]int64 // The last page read from each source queue.
	reverseNext int64                       // The next offset to read from reverse.
	reverseHops []hop                       // The copies in the last page of reverse.
}

// translate returns the first offset from start on whose message the group still has to consume.
func (t *translator) translate(ctx context.Context, start int64) (offset int64, reason string, err error) {
	t.storeTimes = map[queueID]map[int64]int64{}
	t.reverseNext = noOffset
	t.reverseHops = nil
	offset, err = scan(ctx, t.target, start, math.MaxInt64, func(r *record) (_ bool, err error) {
		if h, ok := r.origin.in(t.sourceCluster); ok {
			reason, err = t.checkCopy(ctx, h)
		} else if r.isBareCopyFrom(t.sourceCluster) {
			reason, err = t.checkBareCopy(ctx, r)
		} else {
			reason, err = t.checkOriginal(ctx, r)
		}
		return reason == "", err
	})
	if reason == "" {
		reason = stopEnd
	}
	return offset, reason, err
}

// checkCopy returns the reason to stop at a message that came from the source, if there is one.
func (t *translator) checkCopy(ctx context.Context, h hop) (string, error) {
	source, ok := t.sources[h.queue]
	if !ok {
		return stopForeign, nil
	}
	if h.offset >= source.committed {
		return stopUnconsumed, nil
	}
	if _, ok := t.storeTimes[h.queue][h.offset]; !ok {
		p, err := source.read(ctx, h.offset, pageSize)
		if err != nil || h.offset >= p.end {
			return stopForeign, err
		}
		times := map[int64]int64{}
		for offset := h.offset; offset < min(p.next, h.offset+pageSize); offset++ {
			times[offset] = 0 // Expired, unless the page has it.
		}
		for _, r := range p.records {
			times[r.offset] = r.storedMs
		}
		t.storeTimes[h.queue] = times
	}
	if storedMs := t.storeTimes[h.queue][h.offset]; storedMs != 0 && storedMs != h.storedMs {
		return stopForeign, nil // The source has lost the message and reused its offset.
	}
	return "", nil
}

// checkOriginal is checkCopy for any other message. The group may have consumed a copy of it.
func (t *translator) checkOriginal(ctx context.Context, original *record) (string, error) {
	if t.reverse.reader == nil {
		return stopForeign, nil
	}
	if t.reverseNext == noOffset {
		first, err := findLast(ctx, t.reverse, t.reverse.committed, func(r *record) (bool, error) {
			h, ok := r.origin.from(t.queue)
			return ok && h.offset <= original.offset, nil
		})
		if first == nil || err != nil {
			return stopUnconsumed, err
		}
		t.reverseNext = first.offset
	}
	for {
		for ; len(t.reverseHops) > 0; t.reverseHops = t.reverseHops[1:] {
			if h := t.reverseHops[0]; h.offset == original.offset && h.storedMs == original.storedMs {
				return "", nil
			} else if h.offset >= original.offset {
				return stopForeign, nil
			}
		}
		if t.reverseNext >= t.reverse.committed {
			return stopUnconsumed, nil
		}
		end := min(t.reverseNext+pageSize, t.reverse.committed)
		reached, err := scan(ctx, t.reverse, t.reverseNext, end, func(r *record) (bool, error) {
			if h, ok := r.origin.from(t.queue); ok {
				t.reverseHops = append(t.reverseHops, h)
			}
			return true, nil
		})
		if err != nil {
			return "", err
		}
		t.reverseNext = end
		if reached < end { // The group's offset lies beyond the queue.
			t.reverseNext = t.reverse.committed
		}
	}
}
