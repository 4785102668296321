// Package marks logs the records at which the replicas of a group compare their stores. Package digest
// describes the comparison.
package marks

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/store/projection/digest"
	"github.com/castor-mq/castor/store/state"
)

const (
	// interval is the least time between two marks.
	interval = 15 * time.Second
	// firstDelay is the time until the first mark of a term, by which the followers have reported.
	firstDelay = 5 * time.Second
	// pauseFactor bounds the cost of digests: the time between two marks is at least this many
	// times as long as the last digests took.
	pauseFactor = 200
)

// Service implements journal.MasterService.
type Service struct {
	Log     *zap.Logger
	Digests *digest.Board
	LogEnd  func() int64
	// Writeable returns an error while the log should take no further record.
	Writeable func() error
}

// RunMaster implements journal.MasterService.
func (s *Service) RunMaster(ctx context.Context, t *journal.Term) error {
	step := func(context.Context) (_ time.Duration, err error) {
		own, took := s.Digests.Own()
		if s.Writeable() == nil && isDue(own, s.Digests.Followers(-1), s.LogEnd()) {
			err = t.Propose(nil, state.Mark())
		}
		return max(interval, pauseFactor*took), err
	}
	return t.Run(ctx, journal.Job{
		Step: step, Delay: firstDelay, Log: s.Log.Warn,
		Failure: "cannot write the record at which the replicas compare their stores, so they are not compared",
	})
}

// isDue reports whether there are followers, and something that they have not all compared. So an idle
// log stops growing, but gets a mark for a replica that has restarted.
func isDue(own digest.Report, followers []digest.Report, logEnd int64) bool {
	behind := func(r digest.Report) bool { return r.Mark != logEnd }
	if len(followers) == 0 {
		return false
	}
	return behind(own) || slices.ContainsFunc(followers, behind)
}
