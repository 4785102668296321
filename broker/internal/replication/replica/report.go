package replica

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/election"
)

// This file holds a replica's part in the election rule of package election.

// Report describes the log for an election. election.Report defines the fields.
func (n *Node) Report() election.Report {
	n.mu.Lock()
	role := n.role
	master := n.leader != nil
	epochs := n.epochs
	n.mu.Unlock()
	position := func(end int64) election.Position { return election.Position{Epoch: epochs.Cut(end).Last(), End: end} }
	// A repair ends the damage before the suspension, so they are read in this order.
	damaged := n.store.Damaged()
	suspended := n.suspended()
	end := n.store.Log.End()
	// A power loss may have left holes from sound on, but not in what was confirmed since.
	sound, _ := n.store.Sound()
	skipped, err := n.skipped()
	mayLackBeginning := skipped > 0 || err != nil
	r := election.Report{
		Floor:      max(epochs.Last(), n.startupEpoch) + 1,
		Log:        position(end),
		Synced:     position(min(end, max(sound, n.store.Confirmed()))),
		Continuous: n.continuous(),
		Sick:       n.store.Ill() != nil,
		Lacking:    n.store.Pins.Lacking.Load(),
		Suspended:  suspended,
	}
	isBehindItsState := n.store.Integrity.Log.Joining()
	lacksPinnedRecords := n.store.Pins.Incomplete.Load()
	r.Partial = n.cfg.Learner || mayLackBeginning || isBehindItsState || lacksPinnedRecords
	// A suspended replica cannot be elected, but its log can show that another one is complete. It
	// is evidence only if it is intact and whole.
	mayReportSuspended := !damaged && !r.Partial
	r.Withheld = suspended && !mayReportSuspended
	lostEpochs := end > 0 && len(epochs) == 0 && n.cfg.ofGroup() // Log then understates what it holds.
	mayLackRecords := n.store.Torn() || lostEpochs
	r.Torn = mayLackRecords && !r.Continuous
	r.LostPower = n.store.LostPower() && !r.Continuous
	// Once it neither follows nor leads, no master of an earlier epoch can change the log. The election
	// may make it one of fewer members, so its disk must have that log too.
	if role.Master == 0 && !master && n.durable(end, n.store.Log.Flushed()) >= end {
		r.Sealed = role.Epoch
	}
	return r
}

// prepareReport syncs the log of a replica that has stopped following, and has its report sent.
func (n *Node) prepareReport() {
	if n.cfg.SyncFlush() {
		_ = n.store.Log.Flush() // After a failure the store reports it, and the election goes on without this log.
	}
	n.cfg.Outdated()
}

// continuous reports whether the log holds everything that this replica has ever acknowledged.
// That is so once this process has held the whole log of a master, in the first epoch that the
// controllers have told it or in a later one. An earlier master proves nothing, because it was
// deposed before this process started.
func (n *Node) continuous() bool {
	first := n.firstEpoch.Load()
	return first > 0 && n.caughtUp.Load() >= first
}

// mend clears the store's mark "torn" once the replica has caught up with a master. A group that
// elects by heartbeats has no Rule. There package member clears it, after it has told the controllers.
func (n *Node) mend() {
	if r := n.assigned.Load(); r.Rule.IsZero() || !n.continuous() {
		return
	}
	if err := n.store.Mended(); err != nil { // The next start counts the log as torn again.
		n.log.Warn("the store's checkpoint cannot be written; after a restart this replica counts as incomplete",
			zap.Error(err))
	}
}

// distrust keeps the next election from relying on this log. It must precede the removal of records
// that this replica may have acknowledged.
func (n *Node) distrust() error {
	n.caughtUp.Store(0)
	if r := n.assigned.Load(); r == nil || r.Rule.IsZero() {
		return nil
	}
	return n.store.Disown()
}

// appendEpochRecord gives a master's epoch its first record. The record changes nothing, but a
// master confirms the log that it has inherited only together with a record of its own epoch (I12),
// and no client may send one. After a failure, the next check of the SyncStateSet calls it again.
func (n *Node) appendEpochRecord() {
	if start := n.epochStart.Load(); start == Unknown || n.store.Log.Appended() > start {
		return
	}
	err := n.store.AppendEpochRecord()
	if err != nil && n.warnings.isNew("epoch record", time.Now()) {
		n.log.Warn("the master cannot write to its log, so it confirms nothing yet", zap.Error(err))
	}
}

// Diverged returns an error while this replica refuses to follow its master, because it would have
// to drop confirmed records.
func (n *Node) Diverged() error {
	if n.diverged.Load() {
		return errors.New("this replica holds acknowledged messages that the master lacks: " +
			chooseLog(*n.assigned.Load()))
	}
	return nil
}
