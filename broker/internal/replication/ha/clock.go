package ha

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const (
	// outvotedFor is how long a master's clock must be wrong before it hands over. The clocks of several
	// hosts are not set in the same instant.
	outvotedFor = 2 * time.Second
	// clockSwitchPause keeps replicas whose clocks are all wrong from passing the role around.
	clockSwitchPause = 5 * time.Minute
)

// Time is the replica's view of the time of its group. See package grouptime.
type Time struct {
	// Outvoted reports whether other replicas have shown this machine's clock to be wrong. It may be nil.
	Outvoted func() bool
	// Await returns once a replica that has just started has compared its clock with the others'. It may be nil.
	Await func(context.Context)
}

func (t Time) outvoted() bool { return t.Outvoted != nil && t.Outvoted() }

func (t Time) await(ctx context.Context) {
	if t.Await != nil {
		t.Await(ctx)
	}
}

// leaveWrongClock hands the role over while this master's clock is wrong. The time of the group is safe
// meanwhile, but only as long as this process runs and hears the others.
func (c *Controlled) leaveWrongClock(ctx context.Context) error {
	var rightAt, askedAt time.Time
	for now := range lifecycle.Ticks(ctx, c.cfg.Clock, outvotedFor/4, nil) {
		r := c.Role()
		if rightAt.IsZero() || !r.IsMaster || !c.cfg.Time.outvoted() {
			rightAt = now
		}
		if now.Sub(rightAt) < outvotedFor || now.Sub(askedAt) < clockSwitchPause || c.leaving.Load() {
			continue
		}
		if successor := c.successors().Successor(); successor != 0 {
			askedAt = now
			limited, cancel := context.WithTimeout(ctx, leaveTimeout)
			err := c.member.Designate(limited, successor)
			cancel()
			c.cfg.Log.Warn("asked for a planned switch, because this master's clock is wrong",
				zap.Int64("replica", successor), zap.Error(err))
		}
	}
	return nil
}
