package controller

import (
	"errors"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func inZone(id int64, p Placement) *Register {
	return &Register{Cluster: testCluster, Name: testGroup, ID: id, Addr: "host:" + name(id),
		Inherits: true, MinInSync: 2, Level: format.Level2, Placement: p}
}

// twoZones has replicas 1 (the master) and 4 in zone a, and 2 and 3 in zone b, all in sync.
func twoZones(t *testing.T) *State {
	s := NewState()
	mustApply(t, s, &raiseQuorum{format.Level2})
	register(t, s, 4)
	for i, zone := range []string{"a", "b", "b", "a"} {
		mustApply(t, s, inZone(int64(i+1), Placement{Zone: zone, MinZones: 2}))
	}
	mustApply(t, s, byBroker(1, 1))
	changeSet(t, s, 1, 2, 3, 4)
	return s
}

func changeSet(t *testing.T, s *State, set ...int64) *Group {
	g := s.Group(testGroup)
	return mustApply(t, s, &AlterSyncStateSet{Name: testGroup, Master: g.Master, MasterEpoch: g.MasterEpoch,
		SyncStateSetEpoch: g.SyncStateSetEpoch, SyncStateSet: set, Alive: set}).Group
}

func TestZonesOrderElections(t *testing.T) {
	for title, c := range map[string]struct {
		alive      map[int64]Vitals
		partialAck bool
		want       int64
	}{
		"the master's zone": {map[int64]Vitals{2: {MaxOffset: 9}, 4: {}}, false, 4},
		"priority first":    {map[int64]Vitals{3: {}, 4: {MaxOffset: 9, Priority: 1}}, false, 3},
		"not a sick one":    {map[int64]Vitals{2: {Priority: 1}, 4: {Sick: true}}, false, 2},
		"the longest log":   {map[int64]Vitals{2: {MaxOffset: 9, Priority: 1}, 4: {}}, true, 2},
	} {
		s, e := twoZones(t), byController(1)
		mustApply(t, s, inZone(1, Placement{Zone: "a", PartialAck: c.partialAck}))
		e.Alive = c.alive
		if got := mustApply(t, s, e).Group.Master; got != c.want {
			t.Errorf("%s: elected %d, want %d", title, got, c.want)
		}
	}
}

func TestZonesStayEligibleUntilTheRuleIsLowered(t *testing.T) {
	s := twoZones(t)
	if g := changeSet(t, s, 1, 4); !slices.Equal(g.Eligible, []int64{2, 3}) {
		t.Fatalf("eligible: %v", g.Eligible)
	}
	if g := mustApply(t, s, inZone(1, Placement{Zone: "a"})).Group; g.Eligible != nil {
		t.Errorf("eligible although the master confirms without them: %v", g.Eligible)
	}
	if s.Apply(inZone(2, Placement{Zone: "a"})).Err == nil {
		t.Error("a replica changed its zone")
	}
}

func TestRevivalPlan(t *testing.T) {
	old := twoZones(t)
	plan := func(alive map[int64]Vitals) *revival {
		p, err := planRevival(old, 7, Member{ID: "n2"}, "b", func(*Group) map[int64]Vitals { return alive })
		check.NoError(t, err)
		return p
	}
	p := plan(map[int64]Vitals{2: {MaxOffset: 1}, 3: {MaxOffset: 2, Sick: true}})
	s, err := Restore(p.state.Snapshot())
	if err != nil || len(p.risks) > 0 {
		t.Fatal(err, p.risks)
	}
	g := mustApply(t, s, byBroker(2, 2, 3)).Group
	if g.Master != 3 || !g.Revived || !old.Group(testGroup).revivedElsewhere(3, g.MasterEpoch) {
		t.Errorf("the revived group: %+v", g)
	}
	if s.Apply(&ApplyID{Cluster: testCluster, Name: testGroup, ID: 1, Level: format.Level2}).Err == nil {
		t.Error("a fenced replica reclaimed its id")
	}
	mustApply(t, s, &ApplyID{Cluster: testCluster, Name: testGroup, ID: 5, Level: format.Level2})
	mustApply(t, s, inZone(5, Placement{Zone: "a", MinZones: 2}))
	if !changeSet(t, s, 2, 3).Revived || changeSet(t, s, 2, 3, 5).Revived {
		t.Error("the rule must be suspended exactly until a second zone is in sync")
	}

	mustApply(t, old, inZone(4, Placement{Zone: "a"}))
	risks := strings.Join(plan(vitals(1, 2)).risks, "\n")
	for _, want := range []string{"1 of broker-a is still", "3 of broker-a sends no", "4 of broker-a may have"} {
		if !strings.Contains(risks, want) {
			t.Errorf("%q is missing from %q", want, risks)
		}
	}
}

func TestRevivalFencesTheFormerQuorum(t *testing.T) {
	all := quorum(t, 3, nil)
	survivor := leaderOf(t, all)
	check.Eventually(t, "the level rises", func() bool { return survivor.Status().Level >= format.Oldest })
	b := startBroker(t)
	b.join(survivor, map[string]string{fieldZone: "B", fieldLevel: "8", fieldIncarnation: "4294967303"})
	refuses := func(request, want string) bool {
		return strings.Contains(string(survivor.call(code.ReviveSite, nil, []byte(request)).Remark), want)
	}
	if !refuses(`{"zone":"b"}`, "not lost") || !refuses(`{}`, "zone is missing") || !refuses(`[`, "body") {
		t.Fatal("a request was not refused")
	}
	lost := slices.DeleteFunc(all, func(f *fixture) bool { return f == survivor })
	check.NoError(t, errors.Join(lost[0].stop(), lost[1].stop()))
	check.Eventually(t, "the quorum is lost", func() bool { return refuses(`{"zone":"x"}`, "no electable replica") })
	survivor.ok(code.ReviveSite, nil, []byte(`{"zone":"b"}`))
	check.Eventually(t, "a master", func() bool { return survivor.groupOf(testGroup).Master == b.id })
	check.Equal(t, "the excluded controllers", len(survivor.health(survivor.node.current()).Excluded), 2)
	check.NoError(t, survivor.stop())
	leaderOf(t, []*fixture{start(t, survivor.cfg.Load())})

	opts := Options{Log: survivor.log, Clock: survivor.clock, FS: survivor.fs}
	returned, err := New(lost[0].cfg.Load(), opts)
	check.NoError(t, err)
	result := make(chan error, 1)
	go func() { result <- returned.Run(t.Context()) }()
	check.Eventually(t, "the returned controller stops", func() bool { return len(result) > 0 })
	_, err = New(lost[0].cfg.Load(), opts)
	if stopped := <-result; !errors.Is(stopped, errFenced) || !errors.Is(err, errFenced) {
		t.Errorf("it stopped with %v, and its next start gave %v", stopped, err)
	}
}

func TestAControllerIsExcludedOnlyUntilItHasJoined(t *testing.T) {
	s, m := NewState(), Member{"e", "e:1"}
	s.quorum.Fenced = []FencedMember{{m, 1}, {m, 2}}
	check.Equal(t, "after two revivals", strings.Join(s.quorum.excluded(), " "), "e:1")
	for _, change := range []pb.ConfChangeType{pb.ConfChangeAddNode, pb.ConfChangeRemoveNode} {
		check.NoError(t, s.changeMember(confChange(change, raftID(m.ID), m), &pb.ConfState{}))
		check.Equal(t, change.String(), len(s.quorum.excluded()), 0)
	}
}
