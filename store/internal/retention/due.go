package retention

import (
	"math"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// due returns the offset below which a decision deletes the log, unless it is pinned. It is at most
// a batch behind the start.
func (c *Cleaner) due(d Decision, r *Policy) int64 {
	segs := c.Log.Segments()
	to, grouped := c.groupExpired()
	if !grouped || d.short {
		to = max(to, c.aged(d, r))
	}
	to = min(to, segs[min(max(r.Batch, 0), len(segs)-1)].Base, c.Log.SegmentBase(c.Log.Dispatched.Load()))
	if c.Held != nil {
		to = min(to, c.Held())
	}
	if to <= segs[0].Base && d.Force && len(segs) > 1 {
		return segs[1].Base
	}
	return to
}

// groupExpired returns the offset below which the group has this replica delete by age. With cold
// storage there is none: the catalog says what the group has, and local segments are only copies.
func (c *Cleaner) groupExpired() (offset int64, grouped bool) {
	offset, grouped = c.Cold.Expired()
	if !grouped || c.Cold.Catalog().Active {
		return 0, false
	}
	return offset, true
}

// aged returns the end of the segments that this replica's own policy finds old enough now, or 0.
// It looks at a batch, or at all that a request covers.
//
// The time of expiry trails the present after a step of the clock that no other replica confirms.
// An operator's request does not wait for it. Neither does the oldest segment of a disk that is
// short of space.
func (c *Cleaner) aged(d Decision, r *Policy) int64 {
	presentMs := c.Clock.NowMs() - r.Keep.Milliseconds()
	to := c.storedBefore(presentMs, d.requested)
	if !d.Remove && !d.Force {
		return to
	}
	batchEnd := c.batchesEnd(r, 1)
	if d.short {
		to = max(to, c.storedBefore(presentMs, min(batchEnd, c.Log.Min()+c.Log.SegmentSize())))
	}
	return max(to, c.storedBefore(clock.ExpiryMs(c.Clock)-r.Keep.Milliseconds(), batchEnd))
}

// storedBefore returns the end of the segments below a bound that were stored before a time, or 0.
// A segment's age is that of the next segment's first message, which is no older than its own last.
func (c *Cleaner) storedBefore(limit, bound int64) (to int64) {
	if bound == 0 {
		return 0
	}
	start := c.Log.Min()
	size := c.Log.SegmentSize()
	if times := c.lackingTimes.Load(); times != nil {
		for base, t := range *times {
			if t <= limit && base <= min(bound, start) {
				to = max(to, base)
			}
		}
	}
	nowMs := c.Clock.NowMs()
	for base := start + size; base <= bound; base += size {
		t := c.firstPastTime(base, nowMs)
		if t == 0 || t > limit {
			break
		}
		to = base
	}
	return to
}

// firstPastTime returns the store time at the start of a segment, or 0. A time in the future comes
// from a clock that was wrong, and would keep the whole log until then. A later segment's stands in
// for it, which is no earlier than the true one.
func (c *Cleaner) firstPastTime(base, nowMs int64) int64 {
	for ; base < c.Log.Dispatched.Load(); base += c.Log.SegmentSize() {
		if t := c.Log.FirstStoreTime(base); t <= nowMs {
			return t
		}
	}
	return 0
}

// hour returns the local hour of the day. It comes from NowMs, which is the time of the broker group.
func (c *Cleaner) hour() int {
	return time.UnixMilli(c.Clock.NowMs()).In(c.Clock.Now().Location()).Hour()
}

// batchesEnd returns the end of the first n batches of the dispatched segments.
func (c *Cleaner) batchesEnd(r *Policy, n int) int64 {
	segments := min(int64(n)*int64(r.Batch), math.MaxInt32)
	return min(c.Log.Min()+segments*c.Log.SegmentSize(), c.Log.SegmentBase(c.Log.Dispatched.Load()))
}

// postExpiry tells the master's service what is old enough, and everybody what this replica lacks.
func (c *Cleaner) postExpiry(d Decision, r *Policy) {
	var aged int64
	_, grouped := c.Cold.Expired()
	if grouped && c.Log.IsMaster() {
		aged = c.aged(d, r)
	}
	c.Pins.Aged.Store(aged)
	c.Pins.Expiry.Send()
	if c.postLacking() {
		c.fetchNow.Send()
	}
}

// postLacking updates Pins.Lacking, and reports whether anything is lacking.
func (c *Cleaner) postLacking() bool {
	lacking := max(c.Log.Min()-c.Cold.OwedFrom(), 0)
	c.Pins.Lacking.Store(lacking)
	return lacking > 0
}

// awaitsExpiry reports whether this master has found segments old enough that are not logged as
// expired yet.
func (c *Cleaner) awaitsExpiry() bool {
	expired, _ := c.Cold.Expired()
	return c.Pins.Aged.Load() > expired
}
