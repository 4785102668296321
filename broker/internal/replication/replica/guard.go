package replica

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/event"
	"github.com/castor-mq/castor/store/removal"
)

// A replica that cannot go on from its own store copies the master's, which removes every record
// that it has. The master may have come back on an old disk, and this replica may then hold the last
// copy of acknowledged messages. Offsets do not show that, since the master's log grows again, and a
// slave or a replica that has lost a file has no epochs to compare.
//
// The guard therefore compares content. A record states its own offset and store time, so a master
// that has this replica's newest confirmed record has the history before it too. Without that proof
// the replica keeps its log, unless an election since its last epoch has accepted a loss. The master
// must also have that history intact (verifyForCopy). startOver is the only way in which confirmed
// records leave a log other than by retention.

// copyRetry is how long a replica that can still follow does so after the master has refused it a copy.
const copyRetry = time.Minute

var (
	errSuspended     = errors.New("this replica cannot follow a master until its CommitLog is repaired")
	errWantsCopy     = errors.New("this replica reconnects to replace its unusable store with a copy of the master's")
	errMasterDamaged = errors.New("the master's CommitLog is damaged, so it must not replace a replica's CommitLog")
)

// suspended reports whether the start of the store waits for a peer.
func (n *Node) suspended() bool { return n.store.Integrity.Log.Suspended.Load() }

// wantsCopy reports whether neither the own log nor single records of a peer can mend the store.
func (n *Node) wantsCopy() bool {
	distrusted := n.store.Integrity.Distrusted() != nil
	if n.suspended() {
		return distrusted || n.unrepairable.Load()
	}
	return distrusted && n.uptime() >= n.nextCopy.Load()
}

// checkCopy returns the reason why the store of this master must not replace that of a replica.
func (n *Node) checkCopy(h *hello) error {
	start := n.store.Log.Min()
	lacked := max(h.Min, start-n.store.Pins.Lacking.Load())
	holder, held := n.store.Pins.Holder(lacked)
	heldByThird := held && holder != h.ID
	switch {
	case n.store.Integrity.Distrusted() != nil:
		return errors.New("the master's store has an unusable file, so it is not copied")
	case h.End == h.Min:
		return nil
	case n.store.Damaged():
		return errMasterDamaged
	case lacked < start && start <= h.End && !heldByThird:
		return event.ReplicaHasLastCopy.NewError("the master lacks unexpired segments that only this replica has")
	}
	return nil
}

// verification says where verifyForCopy goes on if the same replica soon asks again.
type verification struct {
	replica, segment int64
	at               time.Time
}

// verifyForCopy reads the records that a replica is about to drop, unless a third one in sync has them
// too. Damage that the master has not read yet is then repaired while the replica still has them. A
// long log takes several requests, each of which goes on where the last has stopped.
func (n *Node) verifyForCopy(ctx context.Context, h *hello) error {
	log := n.store.Integrity.Log
	start := max(log.SegmentBase(h.Min), log.Min())
	holder, held := n.store.Pins.Holder(start)
	if held && holder != h.ID && slices.Contains(n.Status().Role.SyncStateSet, holder) {
		return nil
	}
	if last := n.verified.Load(); last != nil && last.replica == h.ID && time.Since(last.at) < installing {
		start = max(start, last.segment)
	}
	began := time.Now()
	end := min(h.End, log.Confirmed.Load())
	for at := start; at < end && ctx.Err() == nil; at += log.SegmentSize() {
		n.verified.Store(&verification{replica: h.ID, segment: at, at: time.Now()})
		if time.Since(began) > preparing/2 {
			return errors.New("the master is still verifying its CommitLog, which will replace the only other copy")
		}
		if err := n.store.Integrity.Verify(ctx, at, at+log.SegmentSize()); err != nil {
			n.cfg.AbleChanged()
			return fmt.Errorf("%w: %w", errMasterDamaged, err)
		}
	}
	return ctx.Err()
}

// compareNewest returns the end of the newest intact confirmed record, if the master has the same one.
// It returns 0 if there is no such record from an offset on.
func (n *Node) compareNewest(ctx context.Context, r Role, from int64) (shared int64, _ error) {
	end := n.acknowledged(r)
	sound, _ := n.store.Sound()
	if n.store.Integrity.Exported() { // No producer has sent what an export has appended.
		end = min(end, sound)
	}
	own, err := n.store.Integrity.NewestIntact(from, end)
	if own == nil {
		return 0, err
	}
	at := own.PhyOffset()
	ours := own.Bytes()
	theirs, err := askPeer(ctx, &n.cfg, r.MasterAddr, at, 1)
	if err != nil {
		return 0, err
	}
	mayHaveHoles := at >= sound // A power loss leaves zeros in what was not synced.
	same := func(own, other byte) bool {
		isHole := own == 0 && mayHaveHoles
		return own == other || isHole
	}
	if !slices.EqualFunc(ours, theirs.Body[:min(len(ours), len(theirs.Body))], same) {
		return 0, fmt.Errorf("%w: the master has a different record at offset %d", errLacks, at)
	}
	return at + int64(len(ours)), nil
}

// acknowledged returns the end of what must not be lost. A master with a fixed role may have
// acknowledged all that its slave has.
func (n *Node) acknowledged(r Role) int64 {
	if r.Epoch == fixedEpoch {
		return n.store.Log.End()
	}
	return n.store.Confirmed()
}

// startOver replaces the store with the master's, if the guard allows that. abandon says that the
// master is known to lack confirmed records, and that their loss was accepted.
func (k *sink) startOver(ctx context.Context, nc net.Conn, r *bufio.Reader, l *logs, w *welcome, abandon bool) error {
	if k.n.cfg.OtherOrigin != nil && k.n.cfg.OtherOrigin() { // The logs may not overlap, so no record shows it.
		return fmt.Errorf("%w: the master has the log of another broker group", errStay)
	}
	var shared int64
	if !abandon {
		var err error
		shared, err = k.n.compareNewest(ctx, k.role, l.MasterMin) // Older records have expired.
		abandon = errors.Is(err, errLacks)
		if abandon && !l.LossAccepted {
			return fmt.Errorf("%w: its log was acknowledged up to offset %d, and %w", errStay, l.Confirmed, err)
		} else if !abandon && err != nil {
			return fmt.Errorf("%w: check first that the master has this replica's newest records: %w", errFetch, err)
		}
	}
	if abandon {
		k.n.store.Removals.Record("records", removal.Damage,
			"this replica drops acknowledged records that the master lacks, because their loss was accepted",
			zap.Int32("lossEpoch", k.role.LossEpoch), zap.Int64("confirmed", l.Confirmed))
	} else if l.Void || shared > 0 {
		if err := k.n.disown(k.role.Epoch); err != nil {
			return err
		}
	}
	if from := max(k.n.surplus(l, w), shared); from != k.kept {
		k.saveLost(ctx, l, from)
		k.n.keepAside(from)
		k.kept = from
	}
	k.n.log.Warn("local CommitLog cannot be continued; copying the master's store",
		event.ReplicaCopying.Field(),
		zap.Int64("ours", l.Min), zap.Int64("oursTo", l.End), zap.Int64("confirmed", l.Confirmed),
		zap.Int64("same", l.Common), zap.Int64("masters", w.Min), zap.Int64("mastersTo", w.End))
	if err := k.fetch(nc, r, false); err != nil {
		return fmt.Errorf("%w: %w", errFetch, err)
	}
	return nil
}
