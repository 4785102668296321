package journal

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

// Each job has a pause of a second, is woken once, and is stopped after 90.75 s.
func TestJob(t *testing.T) {
	for name, c := range map[string]struct {
		job              Job
		err              error
		draining, forked bool
		want             string // The steps, the log lines, and whether there is trouble.
	}{
		"working":            {want: "92 0 false"},
		"delayed":            {job: Job{Delay: time.Hour}, want: "91 0 false"},
		"failing":            {err: io.EOF, want: "91 2 true"},
		"no longer master":   {err: brokerapi.ErrNotMaster, want: "909 0 false"},
		"draining":           {job: Job{OnFork: true}, draining: true, want: "0 0 false"},
		"forked":             {forked: true, want: "0 0 false"},
		"forked and allowed": {job: Job{OnFork: true}, forked: true, want: "92 0 false"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := newMaster(t)
				if c.forked {
					check.NoError(t, j.store.BeginMasterFork(func(*message.View) error { return nil }))
					defer func() { check.NoError(t, j.store.EndFork()) }()
				}
				term := j.NewTerm(1)
				term.Start()
				term.SetDraining(c.draining)
				check.Equal(t, "writable", j.Writable() != nil, !c.draining && !c.forked)

				var steps, lines atomic.Int64
				job := c.job
				job.Wake, job.Trouble = lifecycle.NewSignal(), new(atomic.Pointer[error])
				job.Log = func(string, ...zap.Field) { lines.Add(1) }
				job.Step = func(context.Context) (time.Duration, error) {
					steps.Add(1)
					return time.Second, c.err
				}
				running := lifecycle.New(t.Context())
				running.Go("job", func(ctx context.Context) error { return term.Run(ctx, job) })
				time.Sleep(time.Millisecond)
				job.Wake.Send()
				time.Sleep(90750 * time.Millisecond)
				check.Equal(t, "outcome", fmt.Sprint(steps.Load(), lines.Load(), job.Trouble.Load() != nil), c.want)
				check.NoError(t, running.Stop())
				check.Equal(t, "trouble after the end", job.Trouble.Load(), nil)
			})
		})
	}
}

func TestTermsOfOneMastershipShareAClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newMaster(t)
		j.NewTerm(1).Start()
		time.Sleep(time.Hour)
		for _, want := range []time.Duration{time.Hour, 0} {
			_, elapsed := j.NewTerm(1).Clock().Read()
			check.Equal(t, "elapsed", elapsed, want)
			j.EndMastership()
		}
	})
}
