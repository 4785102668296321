package chaos

import (
	"context"
	"time"
)

// clockSettleTime is the time that a server gets to read its clock's control file.
const clockSettleTime = 300 * time.Millisecond

// stepClock shifts the wall clock of a server until the repair, which is the opposite step.
func stepClock(target selector, offset time.Duration) injectFunc {
	return onProcess(target, func(ctx context.Context, c *cluster, p *process) (repairFunc, error) {
		begin := time.Now()
		before, err := c.groupState(ctx)
		if err != nil {
			return noRepair, err
		}
		return func() error {
			err := c.setClock(p, offset, 0)
			if offset > 0 && p.command == brokerCommand {
				c.timeline.addLead(since(begin))
			}
			// A change of master between differing clocks is a jump too, at an unknown moment.
			if after, _ := c.groupState(ctx); after.MasterEpoch != before.MasterEpoch {
				c.timeline.addJump(since(begin))
			}
			return err
		}, c.setClock(p, 0, offset)
	})
}

func (c *cluster) setClock(p *process, from, to time.Duration) error {
	begin := time.Now()
	err := writeControl(p.path("clock"), to.String())
	time.Sleep(clockSettleTime)
	if to > from && p.command == brokerCommand {
		c.timeline.addJump(since(begin))
	}
	return err
}
