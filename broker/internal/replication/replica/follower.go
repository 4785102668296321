package replica

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/message"
)

// errDisown means that the controllers still rely on log bytes that must be dropped.
var errDisown = errors.New("the end of the CommitLog may be damaged, and the controllers still rely on it")

// Leave announces a replica's shutdown to its master, and returns when the replica is out of the
// SyncStateSet or ctx ends. Call it once.
func (n *Node) Leave(ctx context.Context) {
	close(n.leaving)
	if s := n.Status(); s.Master || s.Role.Master == 0 {
		return
	}
	select {
	case <-n.left:
	case <-ctx.Done():
	}
}

// hello describes the local log to the master of r. The log's end counts as acknowledged, so it is
// made as durable as an acknowledgement first (I11). An empty last epoch is dropped, because the
// master's log may continue in an older one.
func (n *Node) hello(r Role) (*hello, error) {
	life := n.cfg.Life() // Read first, so that it is never newer than the log described.
	log := n.store.Log
	if err := log.Poisoned(); err != nil {
		return nil, err
	}
	if n.cfg.SyncFlush() {
		if err := log.Flush(); err != nil {
			return nil, err
		}
	}
	n.mu.Lock()
	epochs := n.epochs
	if n.role.Epoch == r.Epoch {
		r.SetEpoch = n.role.SetEpoch
	}
	n.mu.Unlock()
	if used := epochs.Cut(log.End()); len(used) < len(epochs) {
		if err := n.saveEpochs(used); err != nil {
			return nil, err
		}
	}
	h := &hello{Cluster: n.cfg.Cluster, Group: n.cfg.Group, ID: n.cfg.ID(), Life: life, Learner: n.cfg.Learner,
		Fetch: n.void() || n.suspectBytes() > maxTail, Epoch: r.Epoch, SetEpoch: r.SetEpoch, LastEpoch: n.LastEpoch(),
		Min: log.Min(), End: log.End(), SegmentSize: log.SegmentSize(), MaxLevel: format.Current}
	h.Fetch = h.Fetch || n.suspended() || n.wantsCopy()
	var err error
	h.Skipped, err = n.skipped()
	if err != nil {
		return nil, err
	}
	size := min(max(n.suspectBytes(), tailBytes), maxTail, h.End-h.Min)
	sum, err := n.sumOf(h.End, int(size))
	h.Tail = uint32(size)
	h.TailSum = sum
	return h, err
}

// suspectBytes returns how many bytes at the end of the log a power loss may have damaged.
func (n *Node) suspectBytes() int64 {
	log := n.store.Log
	sound, _ := n.store.Sound()
	return max(0, log.End()-max(sound, log.Min()))
}

var errUnsealed = errors.New("no checksum covers the whole record")

// acquitTail ends the suspicion of a power loss if each suspect record has a seal, which the start has verified. A
// follower ends it by comparing its log with the master's. A master compares nothing, so all that it appends would
// count as suspect, and it would replace its store when it follows again.
func (n *Node) acquitTail() {
	suspect := n.suspectBytes()
	if _, dubious := n.store.Sound(); !dubious || suspect > maxTail {
		return
	}
	end := n.store.Log.End()
	reached, err := n.store.Log.Scan(end-suspect, end, func(_ int64, v *message.View) error {
		if !v.Sealed() {
			return errUnsealed
		}
		return nil
	})
	if err != nil || reached != end {
		return
	}
	if err := n.store.SetSound(); err != nil {
		n.log.Warn("the store's checkpoint cannot be written; this replica may later copy another master's store",
			zap.Error(err))
	}
}

// FollowsLoss reports whether a loss was accepted, or a site revived, since an epoch.
func (r Role) FollowsLoss(epoch int32) bool {
	if r.Epoch == fixedEpoch { // It has no generation, and only an election accepts a loss.
		return false
	}
	return epoch < r.LossEpoch || election.Generation(epoch) < election.Generation(r.Epoch)
}

// compare summarizes the local log and the master's for the alignment decision.
func (n *Node) compare(h *hello, w *welcome, r *Role) logs {
	n.mu.Lock()
	epochs := n.epochs
	n.mu.Unlock()
	l := logs{Min: h.Min, End: h.End, Confirmed: n.acknowledged(*r), MasterMin: w.Min, MasterEnd: w.End,
		Void: h.Fetch, Common: h.End, LossAccepted: r.FollowsLoss(h.LastEpoch)}
	if w.Verdict == diverged {
		l.Common = epochs.Common(w.LastEpoch, w.Offset, h.End)
	} else if l.Void {
		sound, _ := n.store.Sound()
		l.Common = min(l.Confirmed, l.MasterEnd, sound)
	}
	return l
}

// disown must succeed before acknowledged bytes are dropped. It returns nil once the controllers no
// longer rely on this log.
// With a Rule they rely only on its reports.
func (n *Node) disown(epoch int32) error {
	if err := n.distrust(); err != nil || !n.assigned.Load().Rule.IsZero() {
		return err
	}
	if !n.disowned {
		if err := n.cfg.Disown(); err != nil {
			return err
		}
		n.disowned = true
	}
	if r := n.assigned.Load(); n.store.Torn() || r.Epoch != epoch || slices.Contains(r.SyncStateSet, n.cfg.ID()) {
		return errDisown
	}
	return nil
}

// truncate removes the log from offset at to its end.
func (n *Node) truncate(at, end int64, epoch int32, why string) error {
	n.log.Warn("truncating the end of the CommitLog: "+why,
		zap.Int64("from", at), zap.Int64("to", end), zap.Int32("epoch", epoch))
	n.keepAside(at)
	if err := n.store.Truncate(at); err != nil {
		return err
	}
	n.mu.Lock()
	epochs := n.epochs.Cut(at)
	n.mu.Unlock()
	return n.saveEpochs(epochs)
}

// appendFrame appends a frame of the master's log. The caller then calls Log.Write.
func (n *Node) appendFrame(d *data) error {
	log := n.store.Log
	if len(d.Body) == 0 {
		return nil
	}
	if end := log.Appended(); d.Offset != end {
		return fmt.Errorf("the master sends offset %d, but the local CommitLog ends at %d", d.Offset, end)
	}
	if err := n.checkJoin(d); err != nil {
		return err
	}
	if err := n.enterEpoch(d); err != nil {
		return err
	}
	if invariant.Enabled {
		s := n.Status()
		fromOtherMaster := d.Epoch != 0 && s.Role.Epoch != d.Epoch // A Java master's frames have no epoch.
		if s.Master || fromOtherMaster || s.Epochs.Last() != d.Part.Epoch {
			invariant.Check(false, "I5, I10: bytes of epoch %d from the master of %d reach %+v", d.Part.Epoch, d.Epoch, s)
		}
	}
	n.received.Add(int64(len(d.Body)))
	return log.AppendRaw(d.Offset, d.Body)
}

// enterEpoch records a new epoch before its first byte is in the log (I10).
func (n *Node) enterEpoch(d *data) error {
	n.mu.Lock()
	epochs := n.epochs
	n.mu.Unlock()
	switch last := epochs.Last(); {
	case d.Part.Epoch == last:
		return nil
	case d.Part.Epoch < last || d.Part.Start != d.Offset:
		return fmt.Errorf("the master sends epoch %d (start %d) at offset %d, which cannot follow local epoch %d",
			d.Part.Epoch, d.Part.Start, d.Offset, last)
	}
	return n.saveEpochs(epochs.Begin(d.Part.Epoch, d.Part.Start))
}

// confirmTo adopts the master's confirm offset.
func (n *Node) confirmTo(offset int64) {
	if offset > n.watermark.Load() && offset < math.MaxInt64 {
		n.watermark.Store(offset)
	}
	n.store.Advance()
}
