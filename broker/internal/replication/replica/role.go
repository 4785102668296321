package replica

import (
	"cmp"
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/store"
)

// Role is the controllers' decision about the replica group.
type Role struct {
	Epoch        int32
	Master       int64 // 0 if there is no master.
	MasterAddr   string
	SyncStateSet []int64
	SetEpoch     int32
	Replicas     int // The number of registered replicas; 0 if unknown.

	// Rule is zero in a group that elects by heartbeats, and before the group's first election.
	Rule         election.Rule `json:",omitzero"`
	LossEpoch    int32         `json:",omitempty"` // See election.Membership.
	UncleanEpoch int32         `json:",omitempty"` // See election.Membership.
}

// resumed reports whether the role was read from the disk and not confirmed by the controllers.
func (r *Role) resumed() bool { return r.Master != 0 && r.SetEpoch == 0 }

// masterless returns r without its master.
func (r Role) masterless() Role {
	r.Master = 0
	r.MasterAddr = ""
	return r
}

// newer reports whether r supersedes old.
func (r *Role) newer(old *Role) bool {
	order := cmp.Or(
		cmp.Compare(r.Epoch, old.Epoch), cmp.Compare(r.SetEpoch, old.SetEpoch), cmp.Compare(r.Replicas, old.Replicas))
	return order > 0
}

// SetRole records a decision of the controllers and returns at once. Older decisions are ignored.
func (n *Node) SetRole(r Role) {
	if !r.resumed() {
		n.firstEpoch.CompareAndSwap(0, r.Epoch)
	}
	for {
		old := n.assigned.Load()
		if old != nil && !r.newer(old) {
			return
		}
		if n.assigned.CompareAndSwap(old, &r) {
			break
		}
	}
	n.changed.Send()
}

// runRoles applies the newest assigned role. A promotion that lacks disk space or a file descriptor
// is retried.
func (n *Node) runRoles(ctx context.Context) error {
	defer n.unfollow()
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.changed:
		case <-again:
		}
		r := *n.assigned.Load()
		switch err := n.applyRole(ctx, r); {
		case err == nil:
			again = nil
		case !vfs.Scarce(err):
			return err
		default:
			if again == nil {
				n.log.Error("this broker is elected, but cannot become master until it can write its epoch file: "+
					"it needs free disk space and a free file descriptor", zap.Int32("epoch", r.Epoch), zap.Error(err))
			}
			again = time.After(retry)
		}
		if blocked := again != nil; n.promotionBlocked.Swap(blocked) != blocked {
			n.cfg.AbleChanged()
		}
	}
}

// applyRole moves the node from its current role to r.
func (n *Node) applyRole(ctx context.Context, r Role) error {
	n.mu.Lock()
	old := n.role
	master := n.leader != nil
	n.mu.Unlock()
	if master && r.Epoch != old.Epoch && r.Master == n.cfg.ID() {
		n.cfg.Changed(r.masterless(), false) // The term ends before the next one can begin.
	}
	isElected := r.Master != 0 && r.Master == n.cfg.ID()
	switch {
	case r.Epoch == old.Epoch && r.Master == old.Master:
		n.mu.Lock()
		n.role = r
		if master {
			n.leader.commit(&r)
			n.applyRuleLocked()
		}
		n.mu.Unlock()
		n.mend()
		n.requestCheck()
		n.advance()
	case isElected && n.mustDecline(r.Epoch):
		n.stepDown(r.masterless(), master)
		n.cfg.Outdated()
	case isElected:
		err := n.becomeMaster(r, master)
		if err == nil {
			n.cfg.Changed(r, true)
		} else if old.Epoch != r.Epoch && !master {
			n.cfg.Changed(r.masterless(), false)
		}
		return err
	default:
		n.cfg.Changed(r, false) // New requests wait for the next master.
		n.stepDown(r, master)
		n.follow(ctx, r)
		if r.Master == 0 {
			n.serving.Go(n.prepareReport)
		}
	}
	return nil
}

// mustDecline reports whether this broker may lack confirmed records although it is named master of
// an epoch. That is so if the role was meant for an earlier incarnation, or if the log has not yet
// reached an installed snapshot. The broker then waits for another election.
func (n *Node) mustDecline(epoch int32) bool {
	return epoch <= max(n.LastEpoch(), n.startupEpoch) || n.store.Joining()
}

// becomeMaster begins a master epoch at the end of the local log.
func (n *Node) becomeMaster(r Role, wasMaster bool) error {
	n.stepDown(r.masterless(), wasMaster)
	n.acquitTail()
	end := n.store.Log.End()
	n.mu.Lock()
	epochs := n.epochs.Begin(r.Epoch, end)
	n.mu.Unlock()
	if err := n.saveEpochs(epochs); err != nil {
		return err
	}
	if err := n.store.Promote(); err != nil {
		return err
	}
	n.mu.Lock()
	defer n.requestCheck()
	if invariant.Enabled {
		invariant.Check(n.leader == nil, "epoch %d begins while this broker is still master", r.Epoch)
		invariant.Check(n.epochs.Last() == r.Epoch, "I10: epoch %d begins, but the file has %v", r.Epoch, n.epochs)
	}
	n.role = r
	n.leader = NewLeader(n.cfg.ID(), r.Epoch, r.SyncStateSet, r.SetEpoch,
		n.cfg.MinInSync(&r), n.cfg.MaxLag(), time.Now())
	n.leader.commit(&r)
	n.applyRuleLocked()
	n.mu.Unlock()
	n.caughtUp.Store(r.Epoch) // The election has made this log the group's history.
	n.appendEpochRecord()
	n.mend()
	n.log.Info("this broker is master", zap.Int32("epoch", r.Epoch), zap.Int64s("syncStateSet", r.SyncStateSet),
		zap.Int64("offset", end), zap.Int64("confirmed", n.store.Confirmed()))
	n.advance()
	return nil
}

// stepDown ends the current role and adopts the epoch of r. Nothing more is confirmed in the old
// epoch.
func (n *Node) stepDown(r Role, wasMaster bool) {
	n.unfollow()
	n.mu.Lock()
	n.role = r
	n.leader = nil
	n.watermark.Store(Unknown)
	n.otherDisks.Store(Unknown)
	n.epochStart.Store(Unknown)
	n.diverged.Store(false)
	n.unable.Store(false)
	n.mu.Unlock()
	n.store.Demote(store.ErrNotMaster)
	for _, s := range *n.sources.Load() {
		s.close()
	}
	if wasMaster {
		n.log.Warn("this broker is no longer master of its epoch",
			zap.Int32("epoch", r.Epoch), zap.Int64("master", r.Master),
			zap.Int64("offset", n.store.Log.End()), zap.Int64("confirmed", n.store.Confirmed()))
	}
}

// follow starts replicating from the master of r, if it has one.
func (n *Node) follow(ctx context.Context, r Role) {
	if r.Master == 0 || r.MasterAddr == "" {
		return
	}
	ctx, n.stopFollowing = context.WithCancel(ctx)
	n.followerDone = make(chan struct{})
	go func() {
		defer close(n.followerDone)
		(&sink{n: n, role: r, kept: Unknown}).run(ctx)
	}()
}

// unfollow stops the follower goroutine and waits for it.
func (n *Node) unfollow() {
	if n.stopFollowing != nil {
		n.stopFollowing()
		<-n.followerDone
		n.stopFollowing = nil
	}
}
