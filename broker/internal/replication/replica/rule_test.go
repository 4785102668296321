package replica

import (
	"math"
	"net"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/election"
)

var (
	wholeSet  = election.Rule{MinInSync: 2}
	twoCopies = election.Rule{MinInSync: 2, Copies: 2}
)

// ruled returns a master of a set under a rule. Its followers are attached at 100.
func ruled(rule election.Rule, set ...int64) *Leader {
	l := NewLeader(1, 7, set, 4, 0, 3*time.Second, t0)
	l.commit(&Role{SyncStateSet: set, SetEpoch: 4, Rule: rule})
	l.want(rule)
	for _, id := range set[1:] {
		l.Attach(id, uint64(10*id), 100, 0, false, t0)
	}
	return l
}

func wantWatermark(t *testing.T, l *Leader, want int64) {
	t.Helper()
	if got := l.Watermark(); got != want {
		t.Fatalf("watermark %d, want %d", got, want)
	}
}

func TestWeakerRuleWaitsForTheControllers(t *testing.T) {
	l := ruled(wholeSet, 1, 2, 3)
	l.mustAck(t, 2, 20, 200, 200, t0)
	l.want(twoCopies)
	wants(t, l.Tick(200, t0), 1, 2, 3)
	l.Unanswered(t0)
	l.want(twoCopies)
	wantWatermark(t, l, 100)
	l.commit(&Role{SyncStateSet: l.set, SetEpoch: 5, Rule: twoCopies})
	l.want(twoCopies)
	wantWatermark(t, l, 200)

	alone, one := ruled(wholeSet, 1), election.Rule{MinInSync: 1}
	alone.want(one)
	wants(t, alone.Tick(200, t0), 1)
	wantWatermark(t, alone, Unknown)
	alone.commit(&Role{SyncStateSet: alone.set, SetEpoch: 5, Rule: one})
	alone.want(one)
	wantWatermark(t, alone, math.MaxInt64)
	alone.want(wholeSet)
	wantWatermark(t, alone, Unknown)
}

func TestStricterRuleAppliesAtOnceAndIsProvenFirst(t *testing.T) {
	l := ruled(twoCopies, 1, 2, 3)
	l.mustAck(t, 2, 20, 200, 200, t0)
	l.want(wholeSet)
	wants(t, l.Tick(200, t0))
	wantWatermark(t, l, 100)
	l.mustAck(t, 3, 30, 200, 200, t0)
	wants(t, l.Tick(200, t0), 1, 2, 3)
}

func TestMemberLeavesWhenTheOthersHoldEverything(t *testing.T) {
	l := ruled(twoCopies, 1, 2, 3)
	l.mustAck(t, 2, 20, 200, 200, t0)
	l.Leave(2, 20)
	wants(t, l.Tick(200, t0))
	l.mustAck(t, 2, 20, 300, 300, t0)
	wantWatermark(t, l, 100)
	l.mustAck(t, 3, 30, 200, 300, t0)
	wants(t, l.Tick(300, t0), 1, 3)
	wantWatermark(t, l, 200)
}

func TestCopiesMustCoverTheZones(t *testing.T) {
	l := ruled(election.Rule{MinInSync: 2, Copies: 2, MinZones: 2}, 1, 2, 3, 4)
	l.zones.Zones = map[int64]string{1: "east", 2: "east", 3: "west", 4: "west"}
	l.mustAck(t, 2, 20, 300, 300, t0)
	wantWatermark(t, l, 100)
	l.mustAck(t, 4, 40, 200, 300, t0)
	wantWatermark(t, l, 200)
	if n := testing.AllocsPerRun(10, func() { l.Watermark() }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestGateWaitsForARecordOfTheEpoch(t *testing.T) {
	n := &Node{cfg: Config{SyncFlush: func() bool { return false }}}
	n.epochStart.Store(100)
	for watermark, want := range map[int64]int64{90: Unknown, 100: Unknown, 110: 110} {
		if n.watermark.Store(watermark); n.gate(120, 0) != want {
			t.Errorf("watermark %d: confirms %d, want %d", watermark, n.gate(120, 0), want)
		}
	}
}

func TestGateWaitsForTheFlush(t *testing.T) {
	n := &Node{cfg: Config{SyncFlush: func() bool { return true }}}
	n.watermark.Store(120)
	if got := n.gate(120, 110); got != 110 {
		t.Errorf("confirms %d of a log that is flushed up to 110", got)
	}
}

func TestResumedReplicaProvesNothing(t *testing.T) {
	n := &Node{leader: ruled(twoCopies, 1, 2, 3)}
	if n.admitResumedLocked(&hello{ID: 2, Life: 5}) {
		t.Error("a master that needs only some copies takes a replica that the controllers have not seen")
	}
	n.leader = ruled(wholeSet, 1, 2, 3)
	n.sources.Store(&[]*source{{id: 3, session: 30, nc: closedConn()}})
	defer n.serving.Wait()
	if !n.admitResumedLocked(&hello{ID: 2, Life: 5}) || n.leader.Acked(3) != Unknown {
		t.Errorf("an earlier acknowledgement of %d still counts", n.leader.Acked(3))
	}

	n.SetRole(Role{Epoch: 3, Master: 1})
	if n.caughtUp.Store(3); n.continuous() {
		t.Error("a role from the disk makes the replica continuous")
	}
	if n.SetRole(Role{Epoch: 5, SetEpoch: 9}); n.continuous() {
		t.Error("a deposed master makes the replica continuous")
	}
	if n.caughtUp.Store(5); !n.continuous() {
		t.Error("the replica has caught up, and is not continuous")
	}
}

func closedConn() net.Conn {
	a, b := net.Pipe()
	_ = b.Close()
	return a
}
