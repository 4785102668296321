package orderlock

import (
	"testing"
	"time"
)

func TestDecide(t *testing.T) {
	confirmed := func(owner string, left time.Duration) lease { return lease{owner, false, left, left} }
	for l, want := range map[lease]verdict{
		{}:                                      claimed,
		{pending: true}:                         refused,
		{owner: "me", pending: true}:            claimed,
		{owner: "other", pending: true}:         refused,
		confirmed("me", leaseTime):              held,
		confirmed("me", leaseTime-rewriteAge):   held,
		confirmed("me", leaseTime-rewriteAge-1): renewed,
		confirmed("me", trustTime):              renewed,
		confirmed("me", trustTime-1):            claimed,
		confirmed("me", 0):                      claimed,
		confirmed("other", 1):                   refused,
		confirmed("other", 0):                   claimed,
		confirmed("other", -5):                  claimed,

		// The wall clock has stepped.
		{"other", false, 1, -time.Hour}:      refused,
		{"other", false, 0, time.Hour}:       claimed,
		{"me", false, leaseTime, -time.Hour}: claimed,
	} {
		if got := l.decide("me", leaseTime); got != want {
			t.Errorf("%+v: got %d, want %d", l, got, want)
		}
	}
}
