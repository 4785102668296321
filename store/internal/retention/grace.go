package retention

import (
	"encoding/json"
	"errors"
	"io/fs"
	"math"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/storage/projection/pins"
)

// A setting that would delete unread messages does so only after pins.GraceTime. Some of these settings belong
// to one process, so each replica measures that time for itself, and a failover changes nothing. A restart
// begins it anew.

const (
	// acceptedFile holds grace.accepted, so that a restart with an edited file counts as a change too.
	acceptedFile = "castor.retention"
)

// rule is the part of a Policy that decides what is deleted.
type rule struct {
	Keep        time.Duration `json:"keepNs"`
	Hours       uint32        `json:"hours"` // One bit for each.
	MaxUsed     int           `json:"maxUsed"`
	CleanForced int           `json:"cleanForced"`
	Force       bool          `json:"force"`
}

func ruleOf(p *Policy) rule {
	r := rule{Keep: p.Keep, MaxUsed: p.MaxUsed, CleanForced: p.CleanForced, Force: p.Force}
	for _, hour := range p.Hours {
		r.Hours |= 1 << hour
	}
	return r
}

func (r rule) agesSooner(old rule) bool {
	return r.Keep < old.Keep || r.Hours&^old.Hours != 0 || r.MaxUsed < old.MaxUsed
}

func (r rule) forcesSooner(old rule) bool {
	sooner := !old.Force || r.CleanForced < old.CleanForced
	return r.Force && sooner
}

func (r rule) deletesMore(old rule) bool { return r.agesSooner(old) || r.forcesSooner(old) }

// limit returns a policy that deletes only what both p and r do.
func (r rule) limit(p Policy) *Policy {
	p.Keep = max(p.Keep, r.Keep)
	p.Hours = slices.DeleteFunc(slices.Clone(p.Hours), func(hour int) bool { return r.Hours&(1<<hour) == 0 })
	p.MaxUsed = max(p.MaxUsed, r.MaxUsed)
	p.CleanForced = max(p.CleanForced, r.CleanForced)
	p.Force = p.Force && r.Force
	return &p
}

// grace is the state of a change of the rule.
type grace struct {
	mu longlock.Mutex
	// accepted may delete unread messages. It is nil until the first pass.
	accepted *rule
	saved    rule
	// The time of wanted runs until deadline. That is zero while no change waits.
	wanted   rule
	deadline time.Time
	logged   time.Time // The deadline of the last warning.
}

// step takes the present rule, and reports whether it must wait. harms says whether it would delete
// unread messages.
func (g *grace) step(next rule, now time.Time, harms func() bool) (waits bool) {
	if g.deadline.IsZero() || next.deletesMore(g.wanted) {
		g.deadline = now.Add(pins.GraceTime)
	}
	g.wanted = next
	if next.deletesMore(*g.accepted) && now.Before(g.deadline) {
		return harms()
	}
	*g.accepted = next
	g.deadline = time.Time{}
	return false
}

// InForce returns the policy for the next deletion, and the deletion that waits, if there is one.
func (c *Cleaner) InForce() (*Policy, pins.Grace) {
	g := &c.grace
	g.mu.Lock()
	defer g.mu.Unlock()
	p := c.Policy.Load()
	hasUnread := c.Pins.HasUnread.Load()
	if hasUnread == nil {
		return p, pins.Grace{}
	}
	next := ruleOf(p)
	if g.accepted == nil {
		c.loadAccepted(next)
	}
	if p.Keep == math.MaxInt64 { // The replica has yet to learn the value of its group.
		next.Keep = g.accepted.Keep
	}
	var below int64
	waits := g.step(next, c.Clock.Now(), func() bool {
		below = c.threatenedBelow(next, *g.accepted)
		return below > c.Log.Min() && (*hasUnread)(below)
	})
	c.saveAccepted()
	if !waits {
		return p, pins.Grace{}
	}
	if !g.deadline.Equal(g.logged) {
		g.logged = g.deadline
		c.Logger.Warn("a changed setting will delete unread messages; set the former value to keep them",
			zap.Time("at", g.deadline), zap.Int64("below", below))
	}
	limited := g.accepted.limit(*p)
	full := limited.CleanForced
	if !limited.Force {
		full = max(full, p.WarningLevel)
	}
	if max(c.DiskUsed()) > full { // The disk is full by the former values. It gets just enough room.
		limited = new(*p)
		limited.Batch = 1
	}
	return limited, pins.Grace{Below: below, Until: g.deadline}
}

// threatenedBelow estimates the log offset below which a rule deletes, where it differs from the old one.
func (c *Cleaner) threatenedBelow(next, old rule) (below int64) {
	if c.Cold.Catalog().Active { // Local segments are only copies.
		return 0
	}
	last := c.Log.SegmentBase(c.Log.Dispatched.Load())
	if next.agesSooner(old) {
		below = c.storedBefore(c.Clock.NowMs()+pins.GraceTime.Milliseconds()-next.Keep.Milliseconds(), last)
	}
	if excess := max(c.DiskUsed()) - next.CleanForced; next.forcesSooner(old) && excess > 0 {
		disk, err := c.measureRoom(c.Policy.Load(), false)
		if logUsed, _ := c.DiskUsed(); err != nil || logUsed < next.CleanForced+excess {
			return last // No deletion may bring that disk below the ratio.
		}
		segments := disk.Total/100*int64(excess)/disk.SegmentSize + 1
		below = max(below, min(c.Log.Min()+min(segments, disk.Segments)*disk.SegmentSize, last))
	}
	return below
}

// loadAccepted reads the file. Without one, the present rule is accepted.
func (c *Cleaner) loadAccepted(present rule) {
	g := &c.grace
	if present.Keep == math.MaxInt64 {
		present.Keep = 0 // The group's value is no change.
	}
	g.accepted = &present
	data, err := c.FS.ReadFile(c.Path(acceptedFile))
	if err == nil {
		err = json.Unmarshal(data, &g.saved)
	}
	if err == nil {
		*g.accepted = g.saved
	} else if !errors.Is(err, fs.ErrNotExist) {
		c.Logger.Warn("cannot read "+acceptedFile+"; the present retention applies at once", zap.Error(err))
	}
}

// saveAccepted leaves a failure to the next pass. An outdated file changes only the grace after a restart.
func (c *Cleaner) saveAccepted() {
	if g := &c.grace; g.saved != *g.accepted {
		data, err := json.Marshal(g.accepted)
		if err == nil && c.FS.WriteFileAtomic(c.Path(acceptedFile), data) == nil {
			g.saved = *g.accepted
		}
	}
}
