package retention

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/castor-mq/castor/store/projection/pins"
)

// While a change of the policy has its grace, a milder policy decides what is deleted. Package
// broker/internal/retention/grace keeps the former values and the deadlines.

// InForce returns the policy for the next deletion, and the deletion that waits, if there is one.
func (c *Cleaner) InForce() (*Policy, pins.Grace) {
	p := c.Policy.Load()
	hasUnread := c.Pins.HasUnread.Load()
	if hasUnread == nil || c.Milder == nil {
		return p, pins.Grace{}
	}
	milder, untilMs := c.Milder()
	milder.Keep = max(milder.Keep, p.Keep)
	// The store gets a new policy just before the broker has the new settings, and so a deadline.
	untilMs = cmp.Or(untilMs, c.Clock.NowMs())
	below := c.DeletesBelow(p, &milder, untilMs)
	if below <= c.Log.Min() || !(*hasUnread)(below) {
		return p, pins.Grace{}
	}
	full := milder.CleanForced
	if p.forcesMore(&milder) {
		full = max(full, p.WarningLevel)
	}
	if max(c.DiskUsed()) > full { // The disk is full by the former values. It gets just enough room.
		milder = *p
		milder.Batch = 1
	}
	return &milder, pins.Grace{Below: below, Until: time.UnixMilli(untilMs)}
}

// forcesMore reports whether a milder policy keeps, on any disk, what a lack of space may delete under r.
func (r *Policy) forcesMore(milder *Policy) bool {
	stopsSparing := milder.OnlySpare && !r.OnlySpare
	return !milder.Force || stopsSparing
}

// inForceFor is InForce for a pass. The log below wanted has no grace, so it goes in whole batches.
func (c *Cleaner) inForceFor(wanted int64) *Policy {
	inForce, _ := c.InForce()
	r := *inForce
	segments := (wanted - c.Log.Min()) / c.Log.SegmentSize()
	r.Batch = max(r.Batch, int(min(segments, int64(c.Policy.Load().Batch))))
	return &r
}

// DeletesBelow estimates the log offset below which a policy deletes at a time, where it differs from a milder one.
func (c *Cleaner) DeletesBelow(p, milder *Policy, atMs int64) (below int64) {
	if c.Cold.Catalog().Active { // Local segments are only copies.
		return 0
	}
	last := c.Log.SegmentBase(c.Log.Dispatched.Load())
	isNewHour := func(hour int) bool { return !slices.Contains(milder.Hours, hour) }
	if p.Keep < milder.Keep || p.MaxUsed < milder.MaxUsed || slices.ContainsFunc(p.Hours, isNewHour) {
		// A bisection reads few segments. After a step of the clock it can find more than retention deletes.
		limit := atMs - p.Keep.Milliseconds()
		start := c.Log.Min()
		size := c.Log.SegmentSize()
		aged := sort.Search(int((last-start)/size), func(i int) bool {
			t := c.firstPastTime(start+int64(i+1)*size, c.Clock.NowMs())
			return t == 0 || t > limit
		})
		if below = c.storedBefore(limit, start); aged > 0 {
			below = start + int64(aged)*size
		}
	}
	isSooner := p.forcesMore(milder) || p.CleanForced < milder.CleanForced
	if !p.Force || !isSooner {
		return below
	}
	if excess := max(c.DiskUsed()) - p.CleanForced; excess > 0 {
		disk, err := c.measureRoom(p, false)
		if logUsed, _ := c.DiskUsed(); err != nil || logUsed < p.CleanForced+excess {
			return last // No deletion may bring that disk below the ratio.
		}
		segments := disk.Total/100*int64(excess)/disk.SegmentSize + 1
		below = max(below, min(c.Log.Min()+min(segments, disk.Segments)*disk.SegmentSize, last))
	}
	return below
}
