package journal

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const (
	// Idle is the pause of a job that has nothing to do until it is woken.
	Idle = time.Duration(math.MaxInt64)
	// standbyPause is the pause while the term does not let a job write.
	standbyPause = 100 * time.Millisecond
	// reportInterval is the least time between two log lines about the failures of one job.
	reportInterval = time.Minute
)

// Job is the repeated background work of a master service.
//
// All such work meets the same three conditions, which Term.Run handles for it.
//
// While the term drains, the next master is catching up with the end of the log, so the log must stop
// growing. No step starts then. A planned switch can be called off, so the job does not end.
//
// While the store is forked, appends go to the side log of package acting, which keeps only deliveries
// and the progress of consumers. Other work would be refused or forgotten, so it does not start.
//
// A step can fail for hours, as on a full disk. It is repeated, and its failure is logged once a
// minute. A step that has only met the end of its term has not failed.
type Job struct {
	// Step does a bounded amount of work. It returns the time from its own start to that of the next step.
	Step func(ctx context.Context) (pause time.Duration, err error)
	// Delay is the time until the first step.
	Delay time.Duration
	// Wake, which may be nil, ends a pause, unless that follows a failure.
	Wake lifecycle.Signal
	// OnFork lets the job run while the store is forked.
	OnFork bool
	// Clock measures the pauses. The default is the clock of the term.
	Clock clock.Clock

	// Log is called with Failure, which tells an operator what a failed step means.
	Log     func(string, ...zap.Field)
	Failure string
	// Trouble, which may be nil, holds the error of the last step while the job runs.
	Trouble *atomic.Pointer[error]
}

// Run repeats the steps of a job until ctx ends. It returns nil, so that RunMaster can end with it.
func (t *Term) Run(ctx context.Context, job Job) error {
	if job.Clock == nil {
		job.Clock = t.clock
	}
	if job.Trouble == nil {
		job.Trouble = new(atomic.Pointer[error])
	}
	defer job.Trouble.Store(nil)
	var reportedAt time.Time
	reported := false // The last log line about the job says that it fails.
	for pause := job.Delay; job.wait(ctx, pause); {
		waitsForForkToEnd := !job.OnFork && t.journal.Forked()
		if t.journal.Accepting() != t || waitsForForkToEnd {
			pause = standbyPause
			continue
		}
		start := job.Clock.Now()
		interval, err := job.Step(ctx)
		pause = interval - job.Clock.Now().Sub(start)
		switch {
		case ctx.Err() != nil || errors.Is(err, brokerapi.ErrNotMaster):
			pause = standbyPause
		case err != nil:
			job.Trouble.Store(new(err))
			if start.Sub(reportedAt) >= reportInterval {
				reported = true
				reportedAt = start
				job.Log(job.Failure, zap.Error(err))
			}
		case job.Trouble.Swap(nil) != nil && reported:
			reported = false
			t.journal.damage.log.Info("a background task of the master works again after a failure",
				zap.String("failure", job.Failure))
		}
	}
	return nil
}

// wait pauses, and reports whether the job goes on.
func (job *Job) wait(ctx context.Context, pause time.Duration) bool {
	wake := job.Wake
	if job.Trouble.Load() != nil {
		wake = nil
	}
	if pause > 0 {
		timer := job.Clock.NewTimer(pause)
		defer timer.Stop()
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-wake:
		}
	}
	return ctx.Err() == nil
}
