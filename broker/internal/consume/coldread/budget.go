package coldread

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
)

const (
	// window is the period to which the limits apply.
	window = 5 * time.Second
	// idleTimeout is how long a group is remembered after its last cold read.
	idleTimeout = time.Minute
	// maxGroups bounds the remembered groups. Further groups have only the global limit.
	maxGroups = 100_000
)

// Parameters of the adaptive limits.
const (
	growFactor   = 1.5
	shrinkFactor = 0.8
	shrinkCount  = 3 // Only this many of the highest limits shrink in one window.

	pidTarget           = 0.8 // The share of the global limit.
	pidWindows          = 10
	gainP, gainI, gainD = 0.5, 0.3, 0.2
)

// usage describes the cold reads of one group.
type usage struct {
	bytes       int64 // In the current window.
	adaptive    int64 // The raised limit, or 0.
	first, last time.Time
}

// budget counts cold reads in fixed windows. It does no I/O and reads no clock.
type budget struct {
	ownLimit func(group string) (int64, bool)

	start    time.Time // Of the current window.
	total    int64
	groups   map[string]*usage
	headroom [pidWindows]float64 // The target minus the total of recent windows, the latest first.
}

func (b *budget) limit(c *conf.ColdReads, group string, u *usage) int64 {
	if own, ok := b.ownLimit(group); ok {
		return own
	}
	return max(c.CgColdReadThreshold, u.adaptive)
}

// exceeded reports whether a group must wait for a later window. A group without recent cold reads
// is admitted, so that other groups cannot starve it.
func (b *budget) exceeded(c *conf.ColdReads, now time.Time, group string) bool {
	b.advance(c, now)
	u := b.groups[group]
	full := b.total >= c.GlobalColdReadThreshold
	if u == nil {
		return full && len(b.groups) >= maxGroups
	}
	return full || u.bytes >= b.limit(c, group, u)
}

func (b *budget) add(c *conf.ColdReads, now time.Time, group string, n int64) {
	b.advance(c, now)
	b.total += n
	u := b.groups[group]
	if u == nil {
		if len(b.groups) >= maxGroups {
			return
		}
		u = &usage{first: now}
		b.groups[strings.Clone(group)] = u
	}
	u.bytes += n
	u.last = now
}

// advance starts a new window if the current one has ended.
func (b *budget) advance(c *conf.ColdReads, now time.Time) {
	if now.Sub(b.start) < window {
		return
	}
	trend := b.trend(c)
	var raised []*usage
	for group, u := range b.groups {
		_, fixed := b.ownLimit(group)
		switch limit := b.limit(c, group, u); {
		case now.Sub(u.last) >= idleTimeout:
			delete(b.groups, group)
		case fixed || !c.ColdCtrStrategyEnable:
			u.adaptive = 0
		case trend > 0 && u.bytes >= limit && b.total < c.GlobalColdReadThreshold:
			u.adaptive = min(int64(float64(limit)*growFactor), c.GlobalColdReadThreshold)
		case trend <= 0 && u.adaptive > 0:
			raised = append(raised, u)
		}
		u.bytes = 0
	}
	slices.SortFunc(raised, func(x, y *usage) int { return cmp.Compare(y.adaptive, x.adaptive) })
	for _, u := range raised[:min(len(raised), shrinkCount)] {
		u.adaptive = max(int64(float64(u.adaptive)*shrinkFactor), c.CgColdReadThreshold)
	}
	b.start = now
	b.total = 0
}

// trend records the window that has ended. The result is positive if limits may grow.
func (b *budget) trend(c *conf.ColdReads) float64 {
	h := &b.headroom
	copy(h[1:], h[:])
	h[0] = pidTarget*float64(c.GlobalColdReadThreshold) - float64(b.total)
	if !c.UsePIDColdCtrStrategy {
		return float64(c.GlobalColdReadThreshold - b.total)
	}
	var sum float64
	for _, room := range h {
		sum += room
	}
	return gainP*h[0] + gainI*sum + gainD*(h[0]-h[1])
}
