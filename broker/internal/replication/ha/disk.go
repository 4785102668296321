package ha

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/cluster"
)

const (
	// The intervals between checks of a healthy disk, and of one for which the log has waited that long.
	diskCheckInterval  = 200 * time.Millisecond
	stallCheckInterval = 50 * time.Millisecond
	// staleRouteLifetime is how long clients may use an outdated route. They poll every 30 s.
	staleRouteLifetime = 35 * time.Second
	// briefStall is longer than the stalls that are ordinary on a cloud disk, and leaves a client time for another
	// attempt. It counts from the hanging call if the broker knows that the other disks work, which neither its
	// removal from the set nor an election shows. Otherwise it counts from when the store has reported the stall.
	briefStall = 2500 * time.Millisecond
)

// WatchDisk stops the broker when its log fails, so that another replica is elected at once. It
// also stops it when the disk hangs and the group has moved on, because clients would hang too.
// It runs beside Run, which cannot return while one of its goroutines waits for the disk.
func (c *Controlled) WatchDisk(ctx context.Context) error {
	st := c.cfg.Store
	tick := c.cfg.Clock.NewTicker(diskCheckInterval)
	defer tick.Stop()
	stalled := false
	wasMaster := false
	var now, lastInSync, exitAt time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-st.Log.Failed():
			return fmt.Errorf("this broker stops, so that another replica can take over: %w", st.Log.Poisoned())
		case now = <-tick.C:
		}
		if st.Stalled() != stalled {
			stalled = !stalled
			exitAt = now.Add(briefStall)
			c.member.Beat() // A relief depends on when the controllers learn that a stall has begun or ended.
		}
		r := c.Assigned()
		inSync := slices.Contains(r.SyncStateSet, c.member.ID())
		if max(st.Log.Waits()) < diskCheckInterval {
			wasMaster = r.Master == c.member.ID()
			tick.Reset(diskCheckInterval)
		} else {
			tick.Reset(stallCheckInterval)
		}
		onlyThisDiskHangs := func() bool {
			return wasMaster && max(st.Log.Waits()) >= briefStall && c.overtakenBy(ctx, r.MasterAddr) && st.Stalled()
		}
		switch {
		case r.Master == 0:
		case inSync && stalled:
			lastInSync = now
			c.member.Beat()
			c.member.Look() // Notifications may not reach a stalled broker.
		case inSync:
			lastInSync = now
		case !stalled || now.Sub(lastInSync) >= staleRouteLifetime:
		case !now.Before(exitAt) || onlyThisDiskHangs():
			c.cfg.Log.Error("the disk hangs, and the others go on without this broker: "+
				"it stops, so that clients turn to them; check the disk, then restart",
				zap.Int64("master", r.Master), zap.Int32("epoch", r.Epoch))
			return errors.New("this broker stops, so that clients turn to the other replicas: the disk hangs " +
				"under its store")
		}
	}
}

// overtakenBy reports whether the successor of this master has confirmed more than it. That includes a
// record of the new epoch, so the disks of the others work.
func (c *Controlled) overtakenBy(ctx context.Context, successor string) bool {
	info, _ := cluster.Via(c.cfg.Client, diskCheckInterval).BrokerStatus(ctx, successor) // No answer shows nothing.
	end := info.LogEnd
	unconfirmed := info.UnconfirmedBytes
	return end.Ok && unconfirmed.Ok && end.V-unconfirmed.V > c.cfg.Store.Confirmed()
}
