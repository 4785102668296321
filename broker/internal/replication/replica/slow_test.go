package replica

import (
	"fmt"
	"net"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
)

// delays returns how long a follower takes for the record that is sent at a time.
type delays func(ms int) int

func steady(delayMs int) delays { return func(int) int { return delayMs } }

// pausing is a follower that stands still for pauseMs of every period.
func pausing(pauseMs, periodMs int) delays {
	return func(ms int) int { return max(1, pauseMs-ms%periodMs) }
}

// timedGroup runs a Leader with id 1 under a steady load. Its controllers commit each proposal at once.
type timedGroup struct {
	*Leader
	t          *testing.T
	followers  map[int64]delays // One without an entry does not answer.
	ms         int
	changes    int
	bytesPerMs int64
}

func newTimedGroup(t *testing.T, followers ...delays) *timedGroup {
	g := &timedGroup{t: t, followers: map[int64]delays{}, bytesPerMs: 1}
	set := []int64{1}
	for i, d := range followers {
		set, g.followers[int64(i+2)] = append(set, int64(i+2)), d
	}
	g.Leader = NewLeader(1, 7, set, 1, min(2, len(followers)), 3*time.Second, t0)
	for id := range g.followers {
		g.Attach(id, uint64(id), 0, 1, false, t0)
	}
	return g
}

// run lets time pass.
func (g *timedGroup) run(ms int) *timedGroup {
	for end := g.ms + ms; g.ms < end; {
		g.ms++
		for id, delay := range g.followers {
			acked := g.Acked(id) / g.bytesPerMs
			for acked < int64(g.ms) && int(acked)+1+delay(int(acked)+1) <= g.ms {
				acked++
			}
			g.mustAck(g.t, id, uint64(id), acked*g.bytesPerMs, int64(g.ms)*g.bytesPerMs, at(g.ms))
		}
		if g.ms%10 != 0 {
			continue
		}
		if want := g.Tick(int64(g.ms)*g.bytesPerMs, at(g.ms)); want != nil {
			g.Committed(want, g.setEpoch+1)
			g.changes++
		}
	}
	return g
}

func (g *timedGroup) expect(set, slow string) {
	g.t.Helper()
	check.Equal(g.t, "the set and the slow replicas", fmt.Sprint(g.set, g.slowReplicas()), set+" "+slow)
}

func TestSlowMemberLeavesAndStaysOut(t *testing.T) {
	for name, slow := range map[string]delays{
		"paused for 0.3 s": pausing(300, 1000), "paused for 0.7 s": pausing(700, 1000),
		"200 ms late": steady(200), "80 ms late": steady(80),
	} {
		t.Run(name, func(t *testing.T) {
			g := newTimedGroup(t, steady(1), slow).run(6000)
			g.expect("[1 2]", "[3]")
			changes := g.changes
			check.Equal(t, "changes of the set", g.run(120_000).changes, changes)
		})
	}
}

func TestUnevenPartsOfAFullLinkMakeNoMemberSlow(t *testing.T) {
	for otherMs, want := range map[int][2]string{30: {"[1 2 3]", "[]"}, 3: {"[1 2]", "[3]"}} {
		g := newTimedGroup(t, steady(otherMs), steady(250))
		g.bytesPerMs = 4000
		g.run(15_000).expect("[1 2 3]", "[]")
		g.run(10_000).expect(want[0], want[1])
	}
}

func TestMemberIsNotSlow(t *testing.T) {
	for name, followers := range map[string][]delays{
		"in a pair":                      {steady(200)},
		"if all are":                     {steady(200), steady(300)},
		"if all pause together":          {pausing(400, 1000), pausing(400, 1000)},
		"by a little":                    {steady(1), steady(40)},
		"because of an occasional pause": {steady(1), pausing(400, 10_000)},
	} {
		t.Run(name, func(t *testing.T) {
			check.Equal(t, "changes of the set", newTimedGroup(t, followers...).run(120_000).changes, 0)
		})
	}
	t.Run("with a majority", func(t *testing.T) {
		g := newTimedGroup(t, steady(1), steady(200))
		g.Copies = 2
		g.run(20_000).expect("[1 2 3]", "[]")
	})
	t.Run("if the minimum needs it", func(t *testing.T) {
		g := newTimedGroup(t, steady(1), steady(200))
		g.MinInSync = 3
		g.run(20_000).expect("[1 2 3]", "[]")
	})
	t.Run("at a distant site that the rule needs", func(t *testing.T) {
		g := newTimedGroup(t, steady(1), steady(150), steady(160))
		g.minZones, g.zones = 2, ZoneRule{Zones: map[int64]string{1: "near", 2: "near", 3: "far", 4: "far"}}
		g.run(20_000).expect("[1 2 3 4]", "[]")
	})
}

func TestSlowMembersLeaveOnlyWhileEnoughRemain(t *testing.T) {
	newTimedGroup(t, steady(1), steady(1), steady(200), steady(200)).run(5000).expect("[1 2 3]", "[4 5]")
	inTurn := func(ms int) int { return pausing(300, 1000)(ms + 500) }
	g := newTimedGroup(t, pausing(300, 1000), inTurn)
	for range 3000 {
		if g.run(10); len(g.set) < 2 {
			t.Fatalf("the set is %v after %d ms", g.set, g.ms)
		}
	}
}

func TestSlowReplicaReturnsWhenItIsNeeded(t *testing.T) {
	for _, minimum := range []int{1, 2} {
		g := newTimedGroup(t, steady(1), steady(250))
		g.MinInSync = minimum
		g.run(3000).expect("[1 2]", "[3]")
		delete(g.followers, 2)
		g.Detach(2, 2, at(g.ms))
		g.run(400).expect("[1 3]", "[3]")
	}
}

func TestSlownessNeverLeavesTheSetInOneZone(t *testing.T) {
	g := newTimedGroup(t, steady(1), steady(70))
	g.zones.Zones = map[int64]string{1: "near", 2: "near", 3: "far"}
	g.run(20_000).expect("[1 2 3]", "[]")

	g = newTimedGroup(t, steady(1), steady(1), steady(70))
	g.zones.Zones = map[int64]string{1: "a", 2: "a", 3: "b", 4: "c"}
	g.run(5000).expect("[1 2 3]", "[4]")
	delete(g.followers, 3)
	g.Detach(3, 3, at(g.ms))
	g.run(400).expect("[1 2 4]", "[4]")
}

func TestSlowReplicaReturnsAfterAWaitThatGrows(t *testing.T) {
	g := newTimedGroup(t, steady(1), steady(1))
	absence := func() (seconds int) {
		for g.followers[3] = steady(200); len(g.set) == 3; {
			g.run(10)
		}
		for g.followers[3] = steady(1); len(g.set) < 3; seconds++ {
			g.run(1000)
		}
		return seconds - 1
	}
	waits := []int{absence(), absence(), absence()}
	g.run(int(maxWait.Milliseconds()))
	if waits = append(waits, absence()); !slices.Equal(waits, []int{5, 10, 20, 5}) {
		t.Fatalf("the replica waited for %v seconds", waits)
	}
}

func TestRestartEndsTheWaitOfASlowReplica(t *testing.T) {
	g := newTimedGroup(t, steady(1), steady(200)).run(3000)
	g.followers[3] = steady(1)
	g.Attach(3, 3, int64(g.ms), 1, false, at(g.ms))
	g.run(100).expect("[1 2]", "[3]")
	g.Attach(3, 3, int64(g.ms), 2, false, at(g.ms))
	g.run(100).expect("[1 2 3]", "[]")
}

func TestSlowMemberThatCannotBeRemovedRefusesNoSend(t *testing.T) {
	l := three()
	for ms := 10; ms < 5000; ms += 10 {
		end := int64(1000 + ms)
		l.mustAck(t, 2, 20, end, end, at(ms))
		l.mustAck(t, 3, 30, end-200, end, at(ms))
		if want := l.Tick(end, at(ms)); ms > 2000 {
			wants(t, want, 1, 2)
		}
		if !l.Able(at(ms)) {
			t.Fatalf("sends are refused after %d ms", ms)
		}
	}
}

func TestMasterDiscountsItsOwnPause(t *testing.T) {
	l := three()
	wants(t, l.Tick(200, at(10)))
	l.discount(4*time.Second, at(4020))
	wants(t, l.Tick(200, at(4020)))
	l.mustAck(t, 2, 20, 200, 200, at(4030))
	wants(t, l.Tick(200, at(4400)))
	wants(t, l.Tick(200, at(4600)), 1, 2)
}

func TestMasterBlamesNoReplicaForWhatItHasNotRead(t *testing.T) {
	l := three()
	tick := func(ms int, unread ...int64) []int64 {
		l.excuse(unread, at(ms))
		return l.Tick(200, at(ms))
	}
	wants(t, tick(10))
	for ms := 100; ms <= 4000; ms += 100 {
		wants(t, tick(ms, 2, 3))
	}
	wants(t, tick(4400, 2))
	wants(t, tick(4600, 2), 1, 2)
}

func TestUnreadBytesExcuseASilenceOnlyForSomeTime(t *testing.T) {
	ln := check.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	far := check.Must(net.Dial("tcp", ln.Addr().String()))
	defer far.Close()
	feed := check.Must(remoting.NewFeed(check.Must(ln.Accept())))
	check.Equal(t, "without bytes", isUnread(feed, time.Second), false)
	check.Must(far.Write([]byte{1}))
	for !feed.HasUnread() {
		runtime.Gosched()
	}
	check.Equal(t, "with bytes", isUnread(feed, time.Second), true)
	check.Equal(t, "when the reader is stuck", isUnread(feed, maxUnread), false)
	feed.Close()
	check.NoError(t, feed.Start(nil, func([]byte) error { return nil }, func(error) {}))
}

// away disconnects a follower for 2 s. It returns in the given life, and 1 s behind.
func (g *timedGroup) away(id, life int64) *timedGroup {
	follower := g.followers[id]
	delete(g.followers, id)
	g.Detach(id, uint64(id), at(g.ms))
	g.run(2000)
	g.followers[id] = follower
	g.Attach(id, uint64(id), int64(g.ms-1000), life, false, at(g.ms))
	return g
}

func TestLateReplicaThatIsNeededReturns(t *testing.T) {
	g := newTimedGroup(t, steady(1), steady(250))
	g.zones.Zones = map[int64]string{1: "near", 2: "near", 3: "far"}
	g.run(10_000).away(3, 1).run(5000).expect("[1 2 3]", "[]")
	newTimedGroup(t, steady(250)).run(10_000).away(2, 1).run(5000).expect("[1 2]", "[]")
}

func TestSlowReplicaIsNamedAgainAfterItsRestart(t *testing.T) {
	g := newTimedGroup(t, steady(1), steady(250)).run(5000)
	g.expect("[1 2]", "[3]")
	g.away(3, 2).run(5000).expect("[1 2]", "[3]")
}

func TestLateReplicaThatDelaysNobodyReturns(t *testing.T) {
	t.Run("if all are late", func(t *testing.T) {
		newTimedGroup(t, steady(250), steady(250)).run(10_000).away(3, 1).run(5000).expect("[1 2 3]", "[]")
	})
	t.Run("with a majority", func(t *testing.T) {
		g := newTimedGroup(t, steady(1), steady(250))
		g.Copies = 2
		g.run(10_000).away(3, 1).run(5000).expect("[1 2 3]", "[]")
	})
}

func TestMemberThatKeepsPausingLeavesUnderLoadToo(t *testing.T) {
	g := newTimedGroup(t, steady(1), pausing(400, 1000))
	g.bytesPerMs = 20_000
	g.run(10_000).expect("[1 2]", "[3]")
}

func TestMemberMayStandStillLongerOnlyIfAllAreLaterThanUsual(t *testing.T) {
	for usualMs, set := range map[int]string{5: "[1 2 3]", 60: "[1 2]"} {
		g := newTimedGroup(t, steady(usualMs), steady(usualMs)).run(1000)
		g.followers[2], g.followers[3] = steady(60), steady(60)
		delete(g.run(1000).followers, 3)
		check.Equal(t, "after 1.5 s", fmt.Sprint(g.run(1500).set), set)
		check.Equal(t, "after 2.2 s", fmt.Sprint(g.run(700).set), "[1 2]")
	}
}
