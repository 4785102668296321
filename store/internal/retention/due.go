package retention

import (
	"math"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// dueBelow returns the offset below which age or lack of space makes the log due for deletion. That
// covers at most Policy.Batch segments, and never the last one. Pins, cold storage and the
// checkpoint can still keep those segments.
func (c *Cleaner) dueBelow(d Decision, r *Policy) int64 {
	segs := c.Log.Segments()
	// A replica of a group follows the logged offset. One that is low on space may never receive a
	// newer one, so it also judges age by itself.
	due, grouped := c.groupExpired()
	if !grouped || d.lowOnSpace {
		due = max(due, c.agedBelow(d, r))
	}
	batchEnd := segs[min(max(r.Batch, 0), len(segs)-1)].Base
	dispatchedEnd := c.Log.SegmentBase(c.Log.Dispatched.Load())
	due = min(due, batchEnd, dispatchedEnd)
	if c.Held != nil {
		due = min(due, c.Held())
	}
	nothingIsDue := due <= segs[0].Base
	if nothingIsDue && d.Force && len(segs) > 1 && c.isSpare(r, segs[1].Base) {
		return segs[1].Base // Lack of space makes the oldest segment due, despite its age and Held.
	}
	return due
}

// SparesOwed reports whether a lack of space deletes only what the master grants. With cold storage the local
// segments are copies, and a Java master grants nothing.
func (c *Cleaner) SparesOwed(r *Policy) bool {
	return r.OnlySpare && !c.Cold.Catalog().Active && !c.Pins.FollowsJava.Load()
}

// isSpare reports whether a lack of space may delete the log below an offset.
func (c *Cleaner) isSpare(r *Policy, below int64) bool {
	return !c.SparesOwed(r) || below <= c.Pins.Spare.Load() || c.isWaived()
}

// isWaived reports whether this follower lacks confirmed records, and its master can copy nothing until it has
// caught up. The master keeps what it has not granted, so the follower makes room at any price.
func (c *Cleaner) isWaived() bool { return c.Log.End() < c.Pins.Waiver.Load() }

// groupExpired returns the offset of expiry that the master has logged. grouped is false if this
// replica decides alone what is old enough. It does so with cold storage too, where local segments
// are only copies.
func (c *Cleaner) groupExpired() (offset int64, grouped bool) {
	offset, grouped = c.Cold.Expired()
	if !grouped || c.Cold.Catalog().Active {
		return 0, false
	}
	return offset, true
}

// agedBelow returns the end of the segments that this replica's own policy finds old enough now, or
// 0. It looks at one batch, or at all that an operator's request covers.
//
// A wrong clock must not expire the log. So age is measured by clock.ExpiryMs, which lags behind
// the present after a step of the clock that no other replica confirms. Two cases use the present
// instead: an operator's request, and the oldest segment of a disk that is low on space.
func (c *Cleaner) agedBelow(d Decision, r *Policy) int64 {
	cutoffByPresent := c.Clock.NowMs() - r.Keep.Milliseconds()
	wantedCutoff := c.Clock.NowMs() - c.Policy.Load().Keep.Milliseconds() // A request has no grace.
	aged := c.storedBefore(wantedCutoff, d.requested)
	if !d.Remove && !d.Force { // Neither the hour nor the disk calls for a deletion.
		return aged
	}
	batchEnd := c.batchesEnd(r, 1)
	if d.lowOnSpace {
		oldestEnd := min(batchEnd, c.Log.Min()+c.Log.SegmentSize())
		aged = max(aged, c.storedBefore(cutoffByPresent, oldestEnd))
	}
	cutoff := clock.ExpiryMs(c.Clock) - r.Keep.Milliseconds()
	return max(aged, c.storedBefore(cutoff, batchEnd))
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
// from a clock that was wrong, and would keep the whole log until then. The time of the next
// segment that began in the past is used instead, which is no earlier than the true one.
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

// postExpiry updates Pins.Aged, from which a master logs the expiry, and Pins.Lacking.
func (c *Cleaner) postExpiry(d Decision, r *Policy) {
	var aged int64
	_, grouped := c.Cold.Expired()
	if grouped && c.Log.IsMaster() {
		aged = c.agedBelow(d, r)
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
