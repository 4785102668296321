package controller

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func squares(masters map[string]int) (sum int) {
	for _, n := range masters {
		sum += n * n
	}
	return sum
}

// leastSquares tries every assignment of the groups.
func leastSquares(masters map[string]int, groups []*movable) int {
	if len(groups) == 0 {
		return squares(masters)
	}
	least := math.MaxInt
	for _, host := range groups[0].hosts {
		masters[host]++
		least = min(least, leastSquares(masters, groups[1:]))
		masters[host]--
	}
	return least
}

func TestAPlanEndsWithTheMostEvenAssignment(t *testing.T) {
	for seed := range uint64(500) {
		rng, p := rand.New(rand.NewPCG(seed, 0)), &spread{masters: map[string]int{}}
		hosts := []string{"a", "b", "c", "d", "e"}
		for _, host := range hosts {
			p.masters[host] = rng.IntN(3) * rng.IntN(2) // These cannot move.
		}
		fixed := maps.Clone(p.masters)
		for i := range rng.IntN(9) {
			rng.Shuffle(len(hosts), func(a, b int) { hosts[a], hosts[b] = hosts[b], hosts[a] })
			m := &movable{name: fmt.Sprint(i), hosts: slices.Sorted(slices.Values(hosts[:2+rng.IntN(2)]))}
			m.host = m.hosts[0]
			p.masters[m.host]++
			p.groups = append(p.groups, m)
		}
		want, before := leastSquares(fixed, p.groups), squares(p.masters)
		plan := p.plan(maxPlanned)
		if squares(p.masters) != want || len(plan.Switches) > 2*len(p.groups) || before == want &&
			plan.Switches != nil {
			t.Fatalf("seed %d: from %v to %v by %v, want squares of %d", seed, plan.Masters, p.masters, plan.Switches,
				want)
		}
	}
}

// newSealingOnHosts is newSealing with each replica on its own host.
func newSealingOnHosts(t *testing.T) *sealing {
	s := newSealing(t, 0)
	for id, r := range s.group().Replicas {
		r.Addr = fmt.Sprintf("host%d", id)
		s.group().Replicas[id] = r
	}
	return s
}

func TestBestSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Group, map[int64]Vitals)
		want   int64
	}{
		"fewer masters":  {func(*Group, map[int64]Vitals) {}, 3},
		"silent":         {func(_ *Group, v map[int64]Vitals) { delete(v, 3) }, 2},
		"sick":           {func(_ *Group, v map[int64]Vitals) { v[3] = Vitals{Sick: true} }, 2},
		"worse priority": {func(_ *Group, v map[int64]Vitals) { v[3] = Vitals{Priority: 1} }, 2},
		"out of sync":    {func(g *Group, _ map[int64]Vitals) { g.SyncStateSet = []int64{1, 2} }, 2},
		"another zone": {func(g *Group, _ map[int64]Vitals) {
			far := g.Replicas[3]
			far.Zone = "far"
			g.Replicas[3] = far
		}, 2},
	} {
		g, alive := newSealingOnHosts(t).group(), map[int64]Vitals{1: {}, 2: {}, 3: {}}
		c.change(g, alive)
		masters := map[string]int{"host2": 1}
		check.Equal(t, name, bestSuccessor(g, alive, masters, 2, []int64{1, 2, 3}), c.want)
		check.Equal(t, name+", with a shorter log", bestSuccessor(g, alive, masters, 2, []int64{2}), 2)
	}
}

func TestWhereAMasterCanMove(t *testing.T) {
	const silent = "a member of its SyncStateSet is silent or unhealthy"
	const priority = "brokerElectionPriority chooses its master"
	for name, c := range map[string]struct {
		change func(*Group, map[int64]Vitals)
		want   string
	}{
		"anywhere": {func(*Group, map[int64]Vitals) {}, "map[host1:1 host2:2 host3:3]"},
		"in sync": {func(g *Group, _ map[int64]Vitals) { g.SyncStateSet = []int64{1, 3} },
			"map[host1:1 host3:3]"},
		"alone": {func(g *Group, _ map[int64]Vitals) { g.SyncStateSet = []int64{1} },
			"no replica on another host is in sync"},
		"level 2": {func(g *Group, _ map[int64]Vitals) { g.Level = format.Level2 },
			"it has brokers of Apache RocketMQ"},
		"no master": {func(g *Group, _ map[int64]Vitals) { g.Master = noMaster }, "it has no master"},
		"silent":    {func(_ *Group, v map[int64]Vitals) { delete(v, 3) }, silent},
		"sick":      {func(_ *Group, v map[int64]Vitals) { v[1] = Vitals{Sick: true} }, silent},
		"a worse priority": {func(_ *Group, v map[int64]Vitals) { v[2] = Vitals{Priority: 1} },
			"map[host1:1 host3:3]"},
		"the best priority": {func(_ *Group, v map[int64]Vitals) { v[2], v[3] = unheard, unheard }, priority},
		"not preferred":     {func(_ *Group, v map[int64]Vitals) { v[1] = Vitals{Priority: 1} }, priority},
	} {
		g, alive := newSealingOnHosts(t).group().clone(), map[int64]Vitals{1: {}, 2: {}, 3: {}}
		c.change(g, alive)
		m, got := newMovable(g, alive, nil)
		if m != nil {
			got = fmt.Sprint(m.replica)
		}
		check.Equal(t, name, got, c.want)
	}
}

func TestOnlyAReplicaThatWouldBeChosenIsWaitedFor(t *testing.T) {
	s := newSealingOnHosts(t)
	tried := map[Broker]time.Time{{testGroup, 3}: s.now}
	m, obstacle := newMovable(s.group(), map[int64]Vitals{1: {}, 2: {}, 3: {}}, tried)
	check.Equal(t, "the other hosts", fmt.Sprint(m.hosts), "[host1 host2]")
	check.Equal(t, "the obstacle", obstacle, "a switch to host3 was tried less than a minute ago")
	for want, masters := range map[string]int{obstacle: 2, "": 0} { // A group that moves has no obstacle.
		group := *m
		p := &spread{masters: map[string]int{"host1": 2, "host2": masters}, groups: []*movable{&group},
			fixed: map[string]string{testGroup: obstacle}}
		check.Equal(t, "the obstacle in the plan", p.plan(1).Fixed[testGroup], want)
	}
	_, obstacle = newMovable(s.group(), map[int64]Vitals{1: {}, 2: unheard, 3: unheard}, tried)
	check.Equal(t, "with a worse priority", obstacle, "brokerElectionPriority chooses its master")
}

// sealCopies adds groups like the sealed one, whose replicas 2 and 3 report logs with these ends.
func (s *sealing) sealCopies(end2, end3 int64, names ...string) {
	for _, name := range names {
		g := s.group().clone()
		g.Name, s.state.groups[name] = name, g
		for id, end := range map[int64]int64{2: end2, 3: end3} {
			b := Broker{name, id}
			s.table.Step(&Heartbeat{Broker: b, Vitals: &Vitals{}, Link: b}, s.now)
			s.table.Step(&reportEvent{b, election.Report{
				Incarnation: g.Replicas[id].Incarnation, Sealed: g.MasterEpoch, Floor: g.MasterEpoch, Continuous: true,
				Log: election.Position{Epoch: 1, End: end}, Known: election.Membership{Group: g.ID},
			}}, s.now)
		}
	}
}

func TestElectionsBreakTiesByMastersPerHost(t *testing.T) {
	s := newSealingOnHosts(t)
	server := &Server{table: s.table, electing: map[string]bool{}, expected: map[string]expectedMaster{},
		node: &node{}}
	server.cfg.Store(testConf(t, []string{"127.0.0.1:1"}, 0))
	elect := func() (masters []int64) {
		due, _ := server.advanceLocked(s.state, s.now)
		for _, name := range slices.Sorted(maps.Keys(due)) {
			if !server.electing[name] {
				server.electing[name], masters = true, append(masters, due[name].(*promotion).Master)
			}
		}
		return masters
	}
	s.seal()
	s.sealCopies(90, 90, "a", "b", "c")
	check.Equal(t, "in one pass", fmt.Sprint(elect()), "[2 3 2]")
	s.sealCopies(90, 90, "d")
	check.Equal(t, "while those are not committed", fmt.Sprint(elect()), "[3]")
	s.sealCopies(91, 90, "e", "f")
	check.Equal(t, "with a longer log", fmt.Sprint(elect()), "[2 2]")
}

// hearAll has the three replicas of each group live for as long as the test.
func (f *fixture) hearAll(names ...string) {
	for _, name := range names {
		for id := range int64(3) {
			b := Broker{name, id + 1}
			f.observe(&Heartbeat{Broker: b, Vitals: &Vitals{}, Link: b, Timeout: maxTimeout})
		}
	}
}

// startCrowded serves two groups whose masters are at one closed port.
func startCrowded(t *testing.T) *fixture {
	state, closed := newSealingOnHosts(t).state, freeAddrs(t, 1)[0]
	g := state.Group(testGroup)
	master := g.Replicas[1]
	master.Addr = closed
	g.Replicas[1] = master
	other := g.clone()
	other.Name, state.groups["other"] = "other", other
	f := alone(t, state, withoutNotices)
	f.hearAll(testGroup, "other")
	return f
}

func TestASwitchWaitsForTheKeyAndTheInterval(t *testing.T) {
	t.Parallel()
	f, pending, began := startCrowded(t), &pendingSwitch{}, time.Now()
	triedAfter := func(d time.Duration) bool {
		f.switchIfDue(t.Context(), pending, began.Add(d))
		return f.planSwitches(1).Fixed[testGroup] != ""
	}
	check.Equal(t, "without the key", triedAfter(0) || triedAfter(time.Hour), false)
	f.ok(code.UpdateControllerConfig, nil, []byte("enableMasterRebalance=true\nmasterRebalanceInterval=3600000"))
	check.Equal(t, "too early", triedAfter(2*time.Hour) || triedAfter(3*time.Hour-1), false)
	check.Equal(t, "after the interval", triedAfter(3*time.Hour), true)
}

func TestAnOutdatedSwitchIsNotMade(t *testing.T) {
	t.Parallel()
	f := startCrowded(t)
	for _, to := range []adminext.MasterSwitch{
		{Group: "gone", From: "127.0.0.1", Replica: 2},
		{Group: testGroup, From: "host3", Replica: 2},
		{Group: testGroup, From: "127.0.0.1", Replica: 4},
	} {
		check.Equal(t, fmt.Sprint(to), fmt.Sprint(f.spreadMaster(t.Context(), to)),
			"the master is not moved now: the master or the SyncStateSet of the broker group has just changed")
	}
}

func TestOnlyAGroupAtLevel3GetsAnotherSuccessor(t *testing.T) {
	t.Parallel()
	f, r := startCrowded(t), &remoting.Request{}
	h := fields{election.FieldAlternatives: "[2,3]"}
	check.NoError(t, r.Parse(remoting.AppendCommand(nil, &remoting.Command{}, h, nil)[4:]))
	check.Equal(t, "the first group", f.chooseSuccessor(r, f.groupOf("other"), 2), 2)
	g := f.groupOf(testGroup).clone()
	g.Level = format.Level2
	check.Equal(t, "at level 2", f.chooseSuccessor(r, g, 2), 2)
	check.Equal(t, "at level 3", f.chooseSuccessor(r, f.groupOf(testGroup), 2), 3)
}

func TestWhichMastersAndHostsAreCounted(t *testing.T) {
	s, server := newSealingOnHosts(t), &Server{expected: map[string]expectedMaster{}}
	g := s.group()
	count := func(after time.Duration) string { return fmt.Sprint(server.mastersLocked(s.state, s.now.Add(after))) }
	server.expectLocked(g, 2, map[string]int{}, s.now)
	check.Equal(t, "expected", count(expectTime), "map[host1:1 host2:1 host3:0]")
	check.Equal(t, "never elected", count(expectTime+1), "map[host1:1 host2:0 host3:0]")
	server.expectLocked(g, 2, map[string]int{}, s.now)
	g.Master = 2
	check.Equal(t, "elected", count(0), "map[host1:0 host2:1 host3:0]")
	g.Replicas[1], g.Replicas[3] = Replica{Addr: "host1", Learner: true}, Replica{Addr: "host3", Replaced: true}
	check.Equal(t, "without electable replicas", count(0), "map[host2:1]")
}

func TestAMasterThatCannotHandOverStays(t *testing.T) {
	t.Parallel()
	f := startCrowded(t)
	g := f.groupOf(testGroup)
	var plan adminext.MasterPlan
	check.NoError(t, fastjson.Unmarshal(f.ok(code.RebalanceMasters, nil, nil).Body, &plan))
	check.Equal(t, "switches", fmt.Sprint(plan.Switches), "[{"+testGroup+" 127.0.0.1 host2 2}]")
	r := f.call(code.RebalanceMasters, rocketmq.WithFields(nil, adminext.FieldSwitch, "true"), nil)
	f.wantCode("a switch", r, code.ControllerElectMasterFailed)
	check.Equal(t, "the epoch", f.groupOf(testGroup).MasterEpoch, g.MasterEpoch)
	plan = f.planSwitches(maxPlanned)
	check.Equal(t, "the next switches", fmt.Sprint(plan.Switches), "[{other 127.0.0.1 host2 2}]")
	check.Equal(t, "the obstacle", plan.Fixed[testGroup], "a switch to host2 was tried less than a minute ago")
	f.mu.Lock()
	for b, at := range f.tried {
		f.tried[b] = at.Add(-retryTime)
	}
	f.mu.Unlock()
	check.Equal(t, "the first group a minute later", f.planSwitches(1).Switches[0].Group, testGroup)
}

func TestMastersThatStopTogetherLeaveForDifferentHosts(t *testing.T) {
	t.Parallel()
	state, names := newSealingOnHosts(t).state, []string{"a", "b"}
	for _, name := range names {
		g := state.Group(testGroup).clone()
		master := g.Replicas[1]
		master.Addr = freeAddrs(t, 1)[0]
		g.Name, g.Replicas[1], state.groups[name] = name, master, g
	}
	f := alone(t, state, withoutNotices)
	for i, name := range names {
		f.hearAll(name)
		h := &header.ElectMasterRequest{ClusterName: testCluster, BrokerName: name, BrokerID: 2, DesignateElect: true}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { // The answer awaits reports, which these replicas do not send.
			_, _ = f.Server.client.Call(ctx, f.addr, code.ControllerElectMaster,
				plus{h, map[string]string{election.FieldAlternatives: "[2,3]"}}, nil)
		}()
		check.Eventually(t, "the group is sealed", func() bool { return f.groupOf(name).Master == noMaster })
		check.Equal(t, "the successor in "+name, f.groupOf(name).Seal.Successor, int64(2+i))
	}
}
