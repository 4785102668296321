package replica

import (
	"testing"
	"time"
)

func TestKeysChangeTheLagLimitWithinAnEpoch(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.start(1)
	n := f.elect(1).node
	n.mu.Lock()
	n.cfg.MaxLag = func() time.Duration { return time.Hour }
	n.mu.Unlock()
	f.await("the new limit", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.leader != nil && n.leader.MaxLag == time.Hour
	})
}
