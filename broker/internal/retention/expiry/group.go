package expiry

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/storage/projection/pins"
	"github.com/castor-mq/castor/internal/storage/removal"
	"github.com/castor-mq/castor/store/commitlog"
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
//     keeps. A replica that is away counts for pins.AbsenceLimit, and with fixed roles the master
//     also waits that long after its own start.
//
// A store follows the offset, in place of its own age rule, as soon as its state has one. The first
// one is logged when half a segment is written, which is before anything can be deleted.
type Group struct {
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	Tables    *state.Tables
	CommitLog *commitlog.Log
	Pins      *pins.Board
	Level     func() format.Level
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
	if g.Level() < format.Level4 || g.CommitLog.End() < g.CommitLog.SegmentSize()/2 {
		return logged
	}
	replicas := g.Replicas()
	// allReported is also set once the master has waited long enough for the silent followers.
	lowestStart, allReported := g.Pins.LowestStart(since, replicas)

	// A follower may have segments that this master has deleted for lack of space, and the first
	// offset would make it delete them. If the number of replicas is unknown, one report has to
	// suffice.
	oneReportSuffices := replicas <= 0 && lowestStart != pins.Unlimited
	awaitsReports := !allReported && !oneReportSuffices
	if logged == unset && awaitsReports && g.CommitLog.Min() > 0 {
		return unset
	}
	if allReported || logged == unset { // What no replica has any more has expired.
		lowestStart = min(lowestStart, g.CommitLog.Min())
		logged = max(logged, lowestStart-lowestStart%g.CommitLog.SegmentSize())
	}
	return max(logged, g.Pins.Aged.Load())
}
