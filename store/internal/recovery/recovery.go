package recovery

import (
	"cmp"
	"errors"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/internal/checkpoint"
	"github.com/castor-mq/castor/store/internal/coldtier"
	"github.com/castor-mq/castor/store/internal/derived"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/logdir"
	"github.com/castor-mq/castor/store/internal/repair"
	"github.com/castor-mq/castor/store/internal/units"
	"github.com/castor-mq/castor/store/state"
)

// Recovery holds the decisions of one start. Its methods need the store to themselves.
type Recovery struct {
	*derived.Files
	Cold    *coldtier.Tier
	Repairs *repair.Repairer
	// Indexing says that the index takes keys.
	Indexing bool
	// Replicated says that the store is opened as a replica of a group. The checkpoint's Grouped says
	// whether it was one when it last ran.
	Replicated bool
	// SyncFlush says that a record must be synced before it is confirmed.
	SyncFlush bool

	// Fresh says that Begin has found no checkpoint, as in a new store or one of Java's.
	Fresh bool
	// HandedOver says that a Java broker, an export or an interrupted import has left the store.
	HandedOver bool
	java       bool // The metadata of a Java broker is being imported.
	plan       recoveryPlan
	// end is the offset up to which the recovered log is known to be confirmed, and is replayed.
	end int64
	// damage holds what is wrong with the log, by offset, until its end is known.
	damage map[int64]error
}

// recoveryPlan says where reading starts and what may be cut.
type recoveryPlan struct {
	log    int64 // The log is known to be intact below this offset.
	queues int64 // The queues hold the records below this offset.
	index  int64 // So does the index.
	state  int64 // So does the state.
	reset  bool  // The queues hold nothing that can be trusted.

	synced    int64 // The log was synced up to here, or -1 if that is unknown.
	powerLoss bool  // Writes that were not synced may be lost.
}

// Begin loads the checkpoint, and completes an interrupted StartOver. No file may be open yet.
func (r *Recovery) Begin(folders *logdir.Set, stateFile string) error {
	r.damage = map[int64]error{}
	// A slot whose sync has failed must not pass for the durable one.
	if err := vfs.EvictFile(r.FS, r.Path(layout.CheckpointFile), 0); layout.IgnoreMissing(err) != nil {
		return err
	}
	err := r.Checkpoint.Load()
	r.Fresh = errors.Is(err, checkpoint.ErrNone)
	r.HandedOver = r.Fresh || r.Checkpoint.Last.Importing
	if r.Fresh {
		if !r.Replicated || r.mayBeJavaStore() {
			return nil
		}
		return r.recreateSegments(folders, state.AppliedIn(stateFile)) // The checkpoint is lost.
	}
	if err == nil && !r.Checkpoint.Last.Clean {
		err = r.RestoreAbort() // A damaged abort file must not pass for that of a Java broker.
	}
	if err == nil && r.Checkpoint.Last.Wiping {
		return r.finishWipe(folders, stateFile)
	}
	if err != nil {
		return err
	}
	last := r.Checkpoint.Last
	toleratesLoss := r.peersMayRepair() || r.AcceptLoss
	// The names and sizes of missing segments follow only from the size with which they were written.
	knowsSegmentSize := last.SegmentSize == r.Checkpoint.SegmentSize
	if !toleratesLoss || !knowsSegmentSize {
		return nil
	}
	var applied int64
	if !last.Clean && !last.Joining { // The state may be newer than the checkpoint.
		applied = state.AppliedIn(stateFile)
	}
	return r.recreateSegments(folders, applied)
}

// mayBeJavaStore reports whether a store without a checkpoint may be a Java broker's. Otherwise it
// is Castor's, and has lost its checkpoint.
func (r *Recovery) mayBeJavaStore() bool { return r.Level() == format.Level1 || r.HasJavaAbort() }

// FromJava returns the argument of RecoverLog.
func (r *Recovery) FromJava() bool { return r.java }

// RecoverLog marks the store as open, finds the end of the log, and cuts off a torn record. java
// says that the metadata of a Java broker is being imported.
func (r *Recovery) RecoverLog(java bool) error {
	hasRun := r.State.Applied() > 0 || !r.mayBeJavaStore()
	if r.Fresh && r.Replicated && !java && hasRun {
		// The checkpoint is lost. At most the state tells what was confirmed, and nothing what was synced.
		r.Checkpoint.Last.Grouped = true
		r.Checkpoint.Last.Torn = true
	}
	r.java = java
	files := r.Log.Allocated()
	if r.peersMayRepair() && !r.Checkpoint.Last.Joining && files > 0 && r.State.Applied() > files {
		// The replica was joining and has no checkpoint that says so, or it has lost several segments.
		r.Checkpoint.Last.Joining = true
		r.Checkpoint.Last.Torn = true
	}
	// A log that another program has written comes without Castor's derived files, and that program
	// may have deleted old segments. Neither is a loss.
	foreign := java || r.Checkpoint.Last.Importing
	if !foreign && r.Fresh {
		foreign = r.mayBeJavaStore()
	}
	if !foreign {
		if err := cmp.Or(r.checkStart(), r.CheckComplete()); err != nil {
			return err
		}
	}
	if r.Fresh && r.Distrusted() != nil { // Neither checkpoint nor state says where the log should end.
		r.Checkpoint.Last.Torn = true
	}
	cp := r.Checkpoint.Last
	plan := r.makePlan(cp)
	r.plan = plan
	// An import gives a store that was handed over the metadata that its log does not have: that of
	// Java's files, or that of a state which is older than the log. The checkpoint says so until
	// Finish, so that an interrupted import is repeated.
	lacksMetadata := foreign && r.State.Applied() < r.Log.Min()
	needsImport := java || lacksMetadata
	importing := r.HandedOver && needsImport
	if err := r.markOpen(plan, importing); err != nil {
		return err
	}
	// The log must reach the offset of the state, or it has lost records. That does not hold for a
	// joining replica, whose state is a snapshot. It only cannot be master before its log gets there.
	need := r.State.Applied()
	if cp.Joining {
		r.Log.JoinsAt.Store(max(need, r.Projections.Newest()))
		need = 0
	}
	offsets, err := newSequence(plan, r.Queues)
	if err != nil {
		return err
	}
	end, cut, err := r.findEnd(commitlog.Recovery{
		From: plan.log, Synced: plan.synced, PowerLoss: plan.powerLoss, Need: need,
		StoreTime: cp.StoreTime, Expect: offsets.expect, Progress: r.progress("recovering the commit log"),
	})
	if err == nil {
		err = r.checkEnd(cp, end)
	}
	if err != nil {
		return err
	}
	if cut > 0 {
		r.Logger.Warn("a partly written record at the end of the commit log was cut off",
			zap.Int64("offset", end), zap.Int64("bytes", cut))
	}
	r.end = end
	// All that Java or a store without a group has written counts as confirmed. So does a log whose damage
	// is given up, because the next start would wait for the repair of an unconfirmed record.
	givesUpDamage := r.AcceptLoss && len(r.damage) > 0
	if r.Replicated && cp.Grouped && !java && !givesUpDamage {
		r.end = min(end, max(r.Log.Min(), cp.Soft, cp.Confirmed, r.State.Applied()))
	}
	if r.Checkpoint.Last.Confirmed > end { // The records that will fill the lost range are not confirmed yet.
		if err := r.Amend(func(c *checkpoint.Record) { c.Confirmed = end }); err != nil {
			return err
		}
	}
	r.Repairs.Recheck()
	for at, cause := range r.damage {
		if at < end {
			r.Repairs.Unreadable(at, cause)
		}
	}
	if r.SyncFlush { // Recovered records must be as durable as new ones before they are served.
		return r.Log.Flush()
	}
	return nil
}

// makePlan decides how far the files can be trusted: up to Soft if only the process died, and up to
// Hard if the machine did. In a store that was handed over, everything is built from the log.
func (r *Recovery) makePlan(cp checkpoint.Record) recoveryPlan {
	low := r.Log.Min()
	p := recoveryPlan{
		log: low, queues: low, index: low, state: max(low, r.State.Applied()), reset: true, synced: -1, powerLoss: true,
	}
	if r.HandedOver {
		return p
	}
	good := cp.Hard
	if cp.Clean || r.samePageCache(cp) {
		good = cp.Soft
		p.powerLoss = false
	}
	p.synced = cp.Durable
	if p.synced >= 0 && !cp.Joining {
		p.synced = max(p.synced, r.State.Applied()) // The log is synced before the state is.
	}
	// Unsynced queue files are not trusted even in the same boot: their writeback may have failed.
	queues := min(good, cp.Hard)
	// Only the summary shows that the queues hold what the checkpoint claims.
	unproven := r.Queues.SummaryWrong()
	p.queues = max(low, queues)
	p.reset = queues <= low || unproven || r.Queues.Odd() || r.Cold.QueuesLost()
	if p.reset {
		p.queues = low
	}
	p.index = max(low, good)
	if r.Index != nil && r.Indexing {
		p.index = max(low, min(good, r.Index.Indexed()))
	}
	p.log = max(low, min(good, r.State.Applied()))
	return p
}

// samePageCache reports whether the unsynced writes of the process that wrote cp have survived.
func (r *Recovery) samePageCache(cp checkpoint.Record) bool {
	return cp.Boot != "" && cp.Boot == r.Checkpoint.CacheID()
}

// markOpen says on disk that the store is in use, and how far it can be trusted now, before
// anything is changed.
func (r *Recovery) markOpen(plan recoveryPlan, importing bool) error {
	if err := r.WriteAbort(); err != nil {
		return err
	}
	c := r.Checkpoint.Last
	if plan.powerLoss && c.Lazy { // Records were acknowledged before they were synced.
		c.Torn = true
	}
	if plan.powerLoss && !r.HandedOver && c.Grouped {
		c.LostPower = true
	}
	// What was not synced before a power loss may have holes. If the mark of an earlier one begins
	// lower, it stays, because those records have still not been compared with the master's.
	alreadyDubious := c.Dubious && c.Sound <= plan.synced
	if plan.powerLoss && plan.synced >= 0 && !alreadyDubious {
		c.Dubious = true
		c.Sound = plan.synced
	}
	c.Clean = false
	c.Importing = importing
	c.Boot = ""
	c.Lazy = false
	if !plan.powerLoss { // Otherwise Finish sets it.
		c.Boot = r.Checkpoint.CacheID()
	}
	// The replay rewrites the derived files from here on. If it is interrupted, the next start must
	// not trust them any further.
	c.Soft = plan.log
	c.Hard = min(c.Hard, plan.log)
	if plan.reset {
		c.Soft = plan.queues
		c.Hard = plan.queues
	}
	// The former Soft also proved what is confirmed, and that must not be forgotten with it.
	c.Confirmed = max(c.Confirmed, r.Checkpoint.Last.Soft)
	c.Start = r.Log.Min()
	if isFirstCheckpoint := c.Seq == 0; isFirstCheckpoint && len(r.Log.Segments()) > 0 {
		c.Durable = -1 // Another program has written the log, so nothing says how far it is synced.
	}
	return r.Checkpoint.Write(c, true)
}

func (r *Recovery) progress(what string) func(offset, end int64) {
	return func(offset, end int64) {
		percent := (offset - r.Log.Min()) * 100 / max(end-r.Log.Min(), 1)
		r.Logger.Info(what, zap.Int64("offset", offset), zap.Int64("of", end), zap.Int64("percent", percent))
	}
}

// Finish records whether the store is in a group from now on, together with what is confirmed, and
// that the effects of a power loss are repaired.
func (r *Recovery) Finish() error {
	if r.Distrusted() != nil {
		return nil
	}
	err := errors.Join(r.continueCompactedQueues(), r.dropJavaMark())
	c := &r.Checkpoint.Last
	imported := c.Importing // Another program's log has come without metadata.
	if c.Grouped != r.Replicated || imported {
		c.Grouped = r.Replicated
		err = errors.Join(err, r.Save(true))
	}
	upToDate := c.Boot != "" && !imported
	if err != nil || upToDate {
		return err
	}
	c.Boot = r.Checkpoint.CacheID()
	c.Importing = false
	return r.Checkpoint.Write(*c, true)
}

// continueCompactedQueues makes a queue whose files were lost, and whose messages have all left the
// log, continue behind its survivors.
func (r *Recovery) continueCompactedQueues() (err error) {
	if r.Projections.Compactor == nil || r.Log.Min() == 0 || r.Log.Joining() || r.Log.Suspended.Load() {
		return nil
	}
	r.Projections.Compactor.EachEnd(func(topic string, id int32, end int64) {
		if q := r.Queues.Get(topic, id); q == nil || q.Max() == 0 {
			err = errors.Join(err, r.Queues.Preset(topic, id, end, units.Unknown))
		}
	})
	return err
}

// dropJavaMark removes the mark of a Java broker that has left no metadata, because it would make
// every start rebuild the queues. The mark has voided the summary, which had the ends of the expired
// queues, so those continue behind their consumers, as after an import.
func (r *Recovery) dropJavaMark() error {
	if !r.HasFile(layout.AbortBackup) || r.Log.Joining() || r.Log.Suspended.Load() {
		return nil
	}
	if r.Log.Min() > 0 {
		if err := r.ContinueQueues(); err != nil {
			return err
		}
	}
	return errors.Join(r.RemoveFile(layout.AbortBackup), r.SyncRoot())
}
