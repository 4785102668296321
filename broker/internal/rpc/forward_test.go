package rpc

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestProbeWaitsForAMasterThatIsHeardMeanwhile(t *testing.T) {
	for heardAfter, want := range map[time.Duration]string{
		0:                      "false <nil> 1s",
		masterProbeTimeout / 2: "false <nil> 1s",
		2 * masterProbeTimeout: fmt.Sprint(true, errSilentMaster, masterProbeTimeout),
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			hears := func() bool { return time.Since(began) >= heardAfter }
			unreachable, err := probe(t.Context(), masterProbeTimeout, hears, func(ctx context.Context) error {
				select {
				case <-time.After(time.Second):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
			check.Equal(t, "outcome", fmt.Sprint(unreachable, err, time.Since(began)), want)
		})
	}
}

func TestAWorkerWaitsOnlyBrieflyAndWhileItIsSpare(t *testing.T) {
	for name, c := range map[string]struct {
		busy                  int
		age, holdsAfter, want time.Duration
	}{
		"at once": {},
		"soon":    {holdsAfter: 7 * time.Millisecond, want: 7 * time.Millisecond},
		"never":   {holdsAfter: time.Hour, want: readForwardTimeout},
		"old":     {age: forwardTimeout - time.Millisecond, holdsAfter: time.Hour, want: time.Millisecond},
		"crowded": {busy: forwardWorkers / 2, holdsAfter: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			holds := func() bool { return time.Since(began) >= c.holdsAfter }
			awaitWithSpareWorker(func() int { return c.busy }, c.age, holds)
			check.Equal(t, name, time.Since(began), c.want)
		})
	}
}
