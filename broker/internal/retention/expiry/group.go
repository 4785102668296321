package expiry

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// unset stands for a log without an expired offset, in which each store decides by itself.
const unset = -1

// Group logs the offset below which the log of a group has expired. It implements
// journal.MasterService.
//
// If each replica decided that alone, a failover could take messages from consumers that other
// replicas still hold. So the offset rises for two reasons only:
//
//   - The master's store finds a segment old enough, and posts its end as pins.Board.Aged.
//   - No replica has the segment any more. Consumers would otherwise wait for messages that all
//     replicas have deleted for lack of space. The largest disk thus decides how much the group
//     keeps. A replica that is away counts for pins.AbsenceLimit. A new master waits until all
//     replicas have reported, or for that long. It always waits that long if their number is
//     unknown.
//
// A store follows the offset, in place of its own age rule, as soon as its state has one. A new
// group logs the first one when half a segment is written, before anything can be deleted. A broker
// that is upgraded or gets replicas later may have deleted segments by then.
type Group struct {
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	Tables    *state.Tables
	CommitLog *commitlog.Log
	Pins      *pins.Board
	// Replicated reports whether the broker has replicas.
	Replicated func() bool
	// Replicas returns their number with this broker, or 0 if it is unknown.
	Replicas func() int
	// Cold reports whether cold storage is in use. The offset then concerns only local copies.
	Cold func() bool
}

// RunMaster implements journal.MasterService. It does not wait for confirmations, and logs no offset
// twice, because its records may use the last room of a full log.
func (g *Group) RunMaster(ctx context.Context, t *journal.Term) error {
	g.Pins.FollowsJava.Store(false)
	since := g.Clock.Now()
	logged, found := g.Tables.LogExpired()
	if !found {
		logged = unset
	}
	step := func(context.Context) (time.Duration, error) {
		next := g.next(logged, since)
		if next == logged {
			return journal.Idle, nil
		}
		if invariant.Enabled {
			invariant.Check(next > logged || next == unset, "the expired offset falls from %d to %d", logged, next)
		}
		err := t.Propose(nil, state.LogExpiredPut(next))
		if err == nil {
			g.record(logged, next)
			logged = next
		}
		return time.Second, err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Wake: g.Pins.Expiry, Log: g.Log.Warn,
		Failure: "the master cannot store the expiry of old CommitLog segments, so they are deleted only for " +
			"lack of space; retrying",
	})
}

// record tells the ledger that the offset has risen. The first offset removes nothing, because it
// only states where the logs begin.
func (g *Group) record(old, next int64) {
	if old == unset || next == unset || g.Cold() {
		return
	}
	if next <= g.Pins.Aged.Load() {
		g.Removals.Record("log", removal.Expiry, "old messages expire on all replicas", zap.Int64("below", next))
		return
	}
	g.Removals.Record("log", removal.Space, "all reachable replicas have deleted the oldest CommitLog segments for "+
		"lack of space, so their messages count as expired",
		zap.Int64("from", old), zap.Int64("below", next))
}

// next returns the offset that is to replace the logged one, in a term that began at since.
func (g *Group) next(logged int64, since time.Time) int64 {
	if !g.Replicated() {
		return unset
	}
	if g.CommitLog.End() < g.CommitLog.SegmentSize()/2 {
		return logged
	}
	replicas := g.Replicas()
	// lowestStart is the lowest start of the followers' logs. allReported is also set once the
	// master has waited long enough for the silent followers.
	lowestStart, allReported := g.Pins.LowestStart(since, replicas)

	// The first offset states where the logs begin. If this master has deleted segments, a follower
	// may still have them, and too high an offset would make it delete them. So the master waits
	// for the reports. If the number of replicas is unknown, one report has to suffice.
	isFirst := logged == unset
	hasDeleted := g.CommitLog.Min() > 0
	oneReportSuffices := replicas <= 0 && lowestStart != pins.Unlimited
	awaitsReports := !allReported && !oneReportSuffices
	if isFirst && hasDeleted && awaitsReports {
		return unset
	}
	if allReported || isFirst { // What no replica has any more has expired.
		groupStart := min(lowestStart, g.CommitLog.Min())
		logged = max(logged, groupStart-groupStart%g.CommitLog.SegmentSize())
	}
	return max(logged, g.Pins.Aged.Load())
}
