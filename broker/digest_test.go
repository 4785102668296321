package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

func (b *testBroker) wantDifference() {
	b.t.Helper()
	b.want("an alert", strings.Contains(b.client.conditions(), adminext.ReplicasDiffer), true)
}

func TestOutvotedReplicaCopiesItsMaster(t *testing.T) {
	for _, wrong := range []int{0, 2} {
		t.Run(fmt.Sprint("replica ", wrong), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				g := startSmallGroup(t, 60, 60, 60)
				g[0].client.send("T", 0, "m")
				check.NoError(t, g[0].commit(state.OffsetPut("G", "T", 0, 1)))
				time.Sleep(15 * time.Second) // The replicas agree once.
				g[0].client.send("T", 0, "m")
				g[wrong].store.State.ApplyUnlogged(0, state.OffsetPut("G", "T", 0, 99))
				time.Sleep(45 * time.Second)
				for _, b := range g {
					offset, _ := b.store.State.Offset("G", "T", 0)
					b.want("the offset", offset, int64(1))
					b.want("the verdict", fmt.Sprint(b.store.Digests.Verdict()), "{2 [] []}")
					b.want("copies", b.store.Integrity.Log.Resets.Load() > 0, b == g[wrong])
				}
				end := g[1].store.Log.End()
				time.Sleep(40 * time.Second)
				g[1].want("the end of an idle log", g[1].store.Log.End(), end)

				// A store that differs again is not copied again.
				copies := g[wrong].store.Integrity.Log.Resets.Load()
				g[wrong].store.State.ApplyUnlogged(0, state.OffsetPut("G", "T", 0, 99))
				g[1].client.send("T", 0, "m")
				time.Sleep(30 * time.Second)
				g[wrong].wantDifference()
				g[wrong].want("copies", g[wrong].store.Integrity.Log.Resets.Load(), copies)
			})
		})
	}
}

func TestPairThatDiffersDropsNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.replica.store.State.ApplyUnlogged(0, state.OffsetPut("G", "T", 0, 99))
		time.Sleep(25 * time.Second)
		for _, b := range []*testBroker{g.master, g.replica} {
			b.wantDifference()
			b.want("the health", b.ha.CheckHealth(), nil)
		}
	})
}
