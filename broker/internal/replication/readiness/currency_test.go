package readiness

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestLeaseEndsOnlyIfAMasterMayHaveMadeChanges(t *testing.T) {
	down := answer{err: syscall.ECONNREFUSED}
	ahead := answer{report: &Report{Epoch: 1, HasMaster: true, Applied: 100}}
	for name, c := range map[string]struct {
		surroundings
		ends int64
	}{
		"it is healthy":                       {surroundings{true, true, linked, linked}, 0},
		"only the controllers are gone":       {surroundings{true, false, linked, linked}, 0},
		"the master and controllers are down": {surroundings{false, false, down, lost}, 0},
		"it reaches nobody":                   {surroundings{}, 1},
		"it reaches only the controllers":     {surroundings{controllers: true}, 1},
		"only replication fails":              {surroundings{false, true, linked, linked}, 1},
		"it applies nothing":                  {surroundings{true, true, ahead, linked}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, f := watch(t, nil, 0, c.surroundings)
				time.Sleep(auth.Lease - time.Second)
				check.Equal(t, "early ends", f.leasesEnded.Load(), 0)
				time.Sleep(4 * time.Second)
				check.Equal(t, "ends", f.leasesEnded.Load(), c.ends)
			})
		})
	}
}

func TestFollowerThatTrailsABusyMasterStaysConfirmed(t *testing.T) {
	now := time.Now()
	c := currency{confirmed: now}
	for own := range int64(100) {
		now = now.Add(time.Second)
		c.follow(own, own+3, now)
		if age := now.Sub(c.confirmed); age > 6*time.Second {
			t.Fatalf("at a lag of 3 s, the last confirmation is %v old", age)
		}
	}
}
