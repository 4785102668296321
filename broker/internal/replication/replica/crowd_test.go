package replica

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func (g *timedGroup) runCrowded(seconds int, note func(time.Time)) *timedGroup {
	for range seconds {
		note(at(g.ms))
		g.run(1000)
	}
	return g
}

func TestACrowdKeepsALateMemberInTheSetForAWhile(t *testing.T) {
	for name, noteOf := range map[string]func(*timedGroup) func(time.Time){
		"at the master":   func(g *timedGroup) func(time.Time) { return g.noteCrowd },
		"at the follower": func(g *timedGroup) func(time.Time) { return g.peer(3).crowd.note },
	} {
		t.Run(name, func(t *testing.T) {
			g := newTimedGroup(t, steady(1), pausing(1500, 2000))
			g.runCrowded(119, noteOf(g))
			check.Equal(t, "changes of the set", g.changes, 0)
			g.runCrowded(5, noteOf(g))
			check.Equal(t, "it has left", g.changes > 0, true)
		})
	}
}

func TestACrowdDoesNotKeepASilentMember(t *testing.T) {
	g := newTimedGroup(t, steady(1), steady(1))
	delete(g.followers, 3)
	g.runCrowded(3, g.noteCrowd).expect("[1 2]", "[]")
}
