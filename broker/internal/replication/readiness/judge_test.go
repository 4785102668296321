package readiness

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestJudge(t *testing.T) {
	const timeout = 2 * time.Second
	healthy := view{working: true, inSync: true}
	for name, c := range map[string]struct {
		view  view
		want  error
		after time.Duration
	}{
		"healthy": {view: healthy},
		"behind":  {view{working: true}, errBehind, lagLimit + holdTime},
		"a peer has a master": {
			view{inSync: true, peerHasMaster: true, allPeersKnown: true}, errElsewhere, holdTime,
		},
		"the controllers name a master":  {view{informed: true, otherMaster: true}, errNoLink, timeout + holdTime},
		"isolated":                       {view{inSync: true}, errCutOff, timeout + holdTime},
		"master below the minimum":       {view: view{inSync: true, informed: true}},
		"behind, in a masterless group":  {view: view{informed: true}},
		"no controllers and no survivor": {view: view{otherMaster: true, allPeersKnown: true}},
	} {
		var j judge
		start := time.Unix(1000, 0)
		for elapsed := time.Duration(0); elapsed < time.Minute; elapsed += tickInterval {
			want := c.want
			if elapsed < c.after {
				want = nil
			}
			if got := j.step(c.view, timeout, start.Add(elapsed)); !errors.Is(got, want) {
				t.Fatalf("%s: after %v got %v, want %v", name, elapsed, got, want)
			}
		}
		if err := j.step(healthy, timeout, start.Add(time.Minute)); err != nil {
			t.Errorf("%s: a replica that has recovered reports %v", name, err)
		}
	}
}

func TestNamedGroupAddressAllowsDismissal(t *testing.T) {
	c := conf.Default[conf.Broker]()
	c.NamedAddresses = "out=h:1"
	check.Equal(t, "without a group address", hasGroupAddress(c), false)
	c.NamedGroupAddresses = "out=lb:1"
	check.Equal(t, "with a named one", hasGroupAddress(c), true)
}

func TestRoundsOfDismissalBecomeRare(t *testing.T) {
	var s schedule
	var rounds []time.Duration
	start := time.Unix(1000, 0)
	for elapsed := time.Duration(0); elapsed < 200*time.Second; elapsed += tickInterval {
		if before, due := s.step(true, start.Add(elapsed)); due {
			rounds = append(rounds, before.Sub(start)/time.Second)
		}
	}
	want := []time.Duration{1, 3, 7, 15, 31, 63, 123, 183}
	if rounds = slices.Compact(rounds); !slices.Equal(rounds, want) {
		t.Errorf("rounds begin after %d s, want %d", rounds, want)
	}
	for _, wantDue := range []bool{true, false} {
		if before, due := s.step(false, start.Add(time.Hour)); due != wantDue || !before.IsZero() {
			t.Errorf("a ready replica got %v, %t, want the zero time, %t", before, due, wantDue)
		}
	}
}
