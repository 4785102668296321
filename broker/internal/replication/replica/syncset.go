package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/remoting"
)

// unableTimeout is how long requests wait for confirmation while the master is not Able.
const unableTimeout = time.Second

// standstill is how late a check must be, or how long a sync must take, to count as a pause of the
// master itself.
const standstill = 100 * time.Millisecond

// maxUnread is how long a broker that is too busy to read what a replica has sent takes the blame for
// the silence. After that its reader counts as stuck, and the usual rules end the link or the role.
const maxUnread = 5 * time.Second

// isUnread reports whether a link that has been quiet for some time is so by the fault of this broker.
// feed may be nil.
func isUnread(feed *remoting.Feed, quiet time.Duration) bool {
	return standstill < quiet && quiet < maxUnread && feed != nil && feed.HasUnread()
}

// unreadReplicas returns the replicas whose acknowledgements this master has left unread.
func (n *Node) unreadReplicas() (ids []int64) {
	for _, s := range *n.sources.Load() {
		if s.isUnread() {
			ids = append(ids, s.id)
		}
	}
	return ids
}

// Intervals between checks of the SyncStateSet.
const (
	busyTick = 10 * time.Millisecond  // A replica is missing or behind.
	calmTick = 200 * time.Millisecond // All replicas are caught up.
	idleTick = time.Second            // This broker is not master.
)

// maintainSyncStateSet shrinks and expands the SyncStateSet whenever this broker is master.
func (n *Node) maintainSyncStateSet(ctx context.Context) error {
	tick := clock.Real{}.NewTicker(busyTick)
	defer tick.Stop()
	for last, interval := time.Now(), busyTick; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-n.checkNow:
		case <-tick.C:
		}
		now := time.Now()
		n.discountPause(now.Sub(last), interval, now)
		n.checkSyncStateSet(ctx, now)
		last = now
		interval = n.checkInterval()
		tick.Reset(interval)
	}
}

// discountPause tells the Leader for how much of the time since the last check this process did not
// run, or waited for its own disk. The replicas are likely to have met the same stall.
func (n *Node) discountPause(elapsed, interval time.Duration, now time.Time) {
	pause := elapsed - interval
	write, sync := n.store.Log.Waits()
	waitsForSync := sync > standstill && n.cfg.SyncFlush()
	if write > standstill || waitsForSync {
		pause = elapsed
	} else if pause < standstill {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != nil {
		n.leader.discount(pause, now)
	}
}

// checkInterval returns the time until the next check.
func (n *Node) checkInterval() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.leader == nil:
		return idleTick
	case n.leader.Calm(n.store.Log.End()):
		return calmTick
	}
	return busyTick
}

// requestCheck schedules an immediate check.
func (n *Node) requestCheck() {
	n.checkNow.Send()
}

// checkSyncStateSet ticks the Leader and sends its proposal, if any, to the controllers.
func (n *Node) checkSyncStateSet(ctx context.Context, now time.Time) {
	unread := n.unreadReplicas()
	n.mu.Lock()
	leader := n.leader
	if leader == nil {
		n.mu.Unlock()
		return
	}
	n.leader.MaxLag = n.cfg.MaxLag()
	n.applyRuleLocked()
	leader.releaseHeldBack(n.groupStart())
	leader.excuse(unread, now)
	if n.cfg.Crowded != nil && n.cfg.Crowded() {
		leader.noteCrowd(now)
	}
	wereSlow := leader.slowReplicas()
	wereSlowDisks := leader.slowDisks()
	end := n.store.Log.End()
	leader.Synced(n.durable(end, n.store.Log.Flushed()), n.store.Log.SyncTook())
	want := leader.Tick(end, now)
	slow := leader.slowReplicas()
	slowDisks := leader.slowDisks()
	if leader.shouldYield() {
		n.yieldsUntil.Store(n.uptime() + int64(maxWait))
	}
	set, setEpoch := leader.Set()
	lives := leader.Lives(want)
	proposal := Role{
		Epoch: leader.Epoch, SetEpoch: setEpoch, SyncStateSet: want, Rule: leader.proposedRule,
		LossEpoch: n.role.LossEpoch, UncleanEpoch: n.role.UncleanEpoch,
	}
	if invariant.Enabled && want != nil && !leader.rule.IsZero() {
		invariant.Check(slices.Contains(want, leader.Self), "master %d proposes the set %v", leader.Self, want)
	}
	ask := want != nil && !n.proposing
	n.proposing = n.proposing || ask
	n.mu.Unlock()
	for _, id := range slow {
		if !slices.Contains(wereSlow, id) {
			n.log.Warn("a replica is much slower than the others, and leaves the SyncStateSet until it keeps up; "+
				"check its disk, its processors and its link", zap.Int64("replica", id))
		}
	}
	for id, took := range slowDisks {
		if _, was := wereSlowDisks[id]; !was {
			n.log.Warn("the disk of a replica is much slower than those of the others; check it",
				zap.Int64("replica", id), zap.Duration("sync", took))
		}
	}
	n.appendEpochRecord()
	n.advance() // A proposal may have begun or been abandoned.
	if n.unable.Load() {
		n.store.GiveUp(unableTimeout)
	}
	if ask {
		n.serving.Go(func() { n.proposeSyncStateSet(ctx, leader, set, proposal, lives) })
	}
}

// proposeSyncStateSet asks the controllers to replace set with want, and reports the outcome to
// leader.
func (n *Node) proposeSyncStateSet(ctx context.Context, leader *Leader, set []int64, want Role, lives map[int64]int64) {
	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	r, err := n.cfg.Reconfigure(limited, want, lives)
	n.mu.Lock()
	n.proposing = false
	if n.leader == leader {
		switch {
		case err == nil:
			leader.commit(&r)
			n.applyRuleLocked()
			n.closeLeavers(r.SyncStateSet)
		case errors.Is(err, ErrRefused):
			leader.Refused(time.Now())
		default:
			leader.Unanswered(time.Now())
		}
	}
	n.mu.Unlock()
	if err != nil {
		n.cfg.Outdated()
		if n.warnings.isNew(fmt.Sprint(want), time.Now()) {
			n.log.Warn("the SyncStateSet is not changed: the controllers have refused or not answered",
				zap.Int64s("from", set), zap.Int64s("to", want.SyncStateSet), zap.Error(err))
		}
	} else {
		n.log.Info("the SyncStateSet has changed", zap.Int64s("from", set), zap.Int64s("to", r.SyncStateSet),
			zap.Int32("syncStateSetEpoch", r.SetEpoch), zap.Any("rule", r.Rule))
	}
	n.advance()
}

// markLeaving records that a replica has announced its shutdown.
func (n *Node) markLeaving(s *source) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != nil && n.leader.Epoch == s.epoch {
		n.leader.Leave(s.id, s.session)
		if !slices.Contains(n.leader.set, s.id) && !slices.Contains(n.leader.proposed, s.id) {
			n.disconnectLocked(s) // No change of the set will end its wait.
		}
		n.requestCheck()
	}
}

// closeLeavers disconnects stopping replicas that are no longer in set. The caller holds mu.
func (n *Node) closeLeavers(set []int64) {
	for _, s := range *n.sources.Load() {
		if n.leader.peer(s.id).leaving && !slices.Contains(set, s.id) {
			n.disconnectLocked(s)
		}
	}
}
