package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/remoting/code"
)

// ErrChanged ends a wait at once.
var ErrChanged = errors.New("another command has changed this retirement or move")

// progressInterval is the least time between two lines about one wait.
const progressInterval = 2 * time.Second

// Retry repeats attempt until it succeeds, is refused for good or has failed for o.Timeout, unless
// that is zero. It shows why it waits.
func (run *Runner) Retry(ctx context.Context, o Options, attempt func() error) error {
	var shownAt time.Time
	start := cmp.Or(o.began, run.Client.Clock.Now())
	for shown := ""; ctx.Err() == nil; clock.Sleep(ctx, run.Client.Clock, o.pollInterval()) {
		var err error
		if o.guard != nil {
			err = o.guard()
		}
		if err == nil {
			err = attempt()
		}
		if err == nil || isFinal(err) {
			return err
		}
		now := run.Client.Clock.Now()
		if errors.Is(err, errFirstLook) {
			continue
		}
		if err.Error() != shown && ctx.Err() == nil && now.Sub(shownAt) >= min(o.RouteWait, progressInterval) {
			shown = err.Error()
			shownAt = now
			run.Printf("Waiting: %s.\n", shown)
		}
		if o.Timeout > 0 && now.Sub(start) > o.Timeout {
			return fmt.Errorf("gave up after %v: %w", o.Timeout, err)
		}
	}
	return ctx.Err()
}

func isFinal(err error) bool {
	final := []code.Response{code.InvalidParameter, code.NoPermission, code.RequestCodeNotSupported}
	return errors.Is(err, ErrChanged) || errors.Is(err, errNotHeld) || errors.Is(err, context.Canceled) ||
		slices.Contains(final, adminclient.Code(err))
}

// errFirstLook asks retry for another attempt without counting as a failure.
var errFirstLook = errors.New("there is no earlier value to compare with")

// awaitSteady returns once look has succeeded twice in a row with the same value. unsteady says
// what another value means.
func (run *Runner) awaitSteady(ctx context.Context, o Options, unsteady string, look func() (string, error)) error {
	var last *string
	return run.Retry(ctx, o, func() error {
		value, err := look()
		before := last
		last = &value
		switch {
		case err != nil:
			last = nil
			return err
		case before == nil:
			return errFirstLook
		case *before != value:
			return errors.New(unsteady)
		}
		return nil
	})
}

// pollInterval returns the time between two looks at the cluster.
func (o *Options) pollInterval() time.Duration {
	return min(max(o.RouteWait, 10*time.Millisecond), time.Second)
}
