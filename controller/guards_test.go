package controller

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func mentions(t *testing.T, got any, want string) {
	t.Helper()
	if text := fmt.Sprint(got); !strings.Contains(text, want) {
		t.Errorf("%q lacks %q", text, want)
	}
}

// openElection returns a group of three whose epoch is sealed.
func openElection(t *testing.T, copies int32) *sealing {
	s := newSealing(t, copies)
	s.seal()
	return s
}

func TestLivingMasterIsNotSealedOut(t *testing.T) {
	s := newSealing(t, 0)
	s.beat(1)
	for _, named := range []int64{-1, 0, 1} {
		s.refuses(s.name(named, false), code.ControllerMasterStillExist, "still alive")
	}
	check.Equal(t, "sealed to accept a loss", s.apply(s.name(1, true)).Sealed, true)
	check.Equal(t, "seal", s.group().Seal, Seal{Former: 1, Successor: 1, AcceptLoss: true, Trigger: ByOperator})
	check.Equal(t, "elections that the leader plans", len(Plan(s.state, s.table, s.now, true)), 0)
	s.report(1, 100)
	s.want("1 [1] [2 3]")
	check.Equal(t, "epoch of the loss", s.group().LossEpoch, 2)
}

func TestUncleanElectionTakesTheNamedReplica(t *testing.T) {
	s := openElection(t, 0)
	s.report(2, 100, restarted)
	s.report(3, 90, restarted)
	s.apply(s.name(3, false))
	s.want("0 [1 2 3] []")
	s.policy.unclean = true
	s.want("3 [3] []")
	check.Equal(t, "epoch of a loss", s.group().LossEpoch, 0)
}

func TestSuccessorIsChosenByPriorityAndZoneBeforeLength(t *testing.T) {
	for zones, want := range map[[3]string]int64{{}: 3, {"a", "a", "b"}: 2, {"a", "b", "b"}: 3} {
		for priority, want := range map[int32]int64{0: want, 1: map[bool]int64{true: 3, false: 2}[zones[0] == ""]} {
			s := openElection(t, 2)
			for i, zone := range zones {
				c := storeAt(int64(i + 1))
				c.Zone = zone
				s.apply(c)
			}
			s.report(2, 90)
			s.report(3, 100)
			tally := s.tally()
			tally.heartbeats.Alive[3] = Vitals{Priority: priority}
			best := tally.promote(election.Verdict{Complete: []int64{2, 3}}, InSync).Master
			check.Equal(t, fmt.Sprint(zones, priority), best, want)
		}
	}
}

func TestWaitingElectionIsExplained(t *testing.T) {
	s := openElection(t, 0)
	mentions(t, s.tally().explain(), "no replica that could be master is running")
	s.report(2, 90, restarted)
	s.report(3, 100, restarted)
	mentions(t, s.tally().explain(), "waits up to 10s for replica 1 at host1")
	s.report(2, 90)
	mentions(t, s.tally().explain(), "in progress")

	s.state.groups[testGroup] = s.group().withoutHistory()
	s.report(2, 90)
	s.report(3, 100)
	s.policy.candidates = 3
	mentions(t, s.tally().explain(), "2 of 3 have reported")
	s.policy.candidates = 2
	mentions(t, s.tally().explain(), "for further replicas")
	s.report(2, 100, func(r *election.Report) { r.Known.Group = 8 })
	mentions(t, s.tally().explain(),
		"no store is known to hold every acknowledged message; to go on with the log of replica 2")
	s.now = s.now.Add(time.Minute)
	s.policy.candidates = 0
	mentions(t, s.tally().explain(), "0 of 1 have reported")
}

func TestReportCountsForItsLifeAndLifetime(t *testing.T) {
	s := openElection(t, 0)
	s.report(2, 100, restarted)
	s.now = s.now.Add(2 * time.Second)
	check.Equal(t, "counts after 2 s", s.tally().hasSealed(2), true)
	s.report(2, 100, restarted)
	check.Equal(t, "open", s.tally().collectingFor, 2*time.Second)
	s.now = s.now.Add(2*time.Second + 1)
	check.Equal(t, "counts later", s.tally().hasSealed(2), false)
	for name, c := range map[string]struct {
		before, after election.Report
		pause         time.Duration
		want          string // Whether it is news, and the time since the first and the first sealed report.
	}{
		"repeated":      {election.Report{Sealed: 2}, election.Report{Sealed: 2}, 1, "false 1ns 1ns"},
		"sealed now":    {election.Report{}, election.Report{Sealed: 2}, 1, "true 1ns 0s"},
		"another epoch": {election.Report{Sealed: 1}, election.Report{Sealed: 2}, 1, "true 0s 0s"},
		"another life":  {election.Report{}, election.Report{Incarnation: 1}, 1, "true 0s 0s"},
		"after a gap":   {election.Report{}, election.Report{}, reportLifetime + 1, "true 0s 0s"},
	} {
		l, now := NewLiveness(s.now), s.now.Add(c.pause)
		l.Step(&reportEvent{broker(1), c.before}, s.now)
		changed := l.Step(&reportEvent{broker(1), c.after}, now).Changed
		r := l.brokers[broker(1)].report
		check.Equal(t, name, fmt.Sprint(changed, now.Sub(r.first), now.Sub(r.sealed)), c.want)
	}
	for name, change := range map[string]func(*election.Report){
		"another life":  func(r *election.Report) { r.Incarnation++ },
		"another epoch": func(r *election.Report) { r.Sealed++ },
		"a later floor": func(r *election.Report) { r.Floor++ },
	} {
		s.report(2, 100, change)
		check.Equal(t, name, s.tally().hasSealed(2), false)
	}
}

func TestElectionWaitsExactlyForSilentReplicas(t *testing.T) {
	for successor, wait := range map[int64]time.Duration{0: 250 * time.Millisecond, 3: time.Second} {
		s := openElection(t, 0)
		s.beat(3)
		s.apply(s.name(successor, false))
		s.report(2, 100)
		s.now = s.now.Add(wait - 1)
		s.want("0 [1 2 3] []")
		s.now = s.now.Add(1)
		s.want("2 [2] [1 3]")
	}
}

func TestPreferredMasterIsHealthyAndInSync(t *testing.T) {
	first := Vitals{Priority: 5}
	for name, c := range map[string]struct {
		alive   map[int64]Vitals
		partial bool
		level   format.Level
		want    int64
	}{
		"the best":                {alive: map[int64]Vitals{1: first, 2: {Priority: 3}, 3: {Priority: 4}}, want: 2},
		"a tie":                   {alive: map[int64]Vitals{1: first, 2: first}, want: 1},
		"sick or outside":         {alive: map[int64]Vitals{1: first, 2: {Sick: true}, 4: {}}, want: 1},
		"a sick master":           {alive: map[int64]Vitals{1: {Priority: 5, Sick: true}, 2: {}}, want: 1},
		"a dead master":           {alive: map[int64]Vitals{2: {Priority: -1}}, want: 1},
		"partial acknowledgement": {alive: map[int64]Vitals{1: first, 2: {}}, partial: true, want: 1},
		"the same at level 3":     {alive: map[int64]Vitals{1: first, 2: {}}, partial: true, level: 3, want: 2},
	} {
		g := Group{Master: 1, SyncStateSet: []int64{1, 2, 3}, Level: c.level,
			Replicas: map[int64]Replica{1: {Placement: Placement{PartialAck: c.partial}}}}
		check.Equal(t, name, g.preferred(c.alive), c.want)
	}
	e := Elect{Alive: map[int64]Vitals{2: {Sick: true}}}
	check.Equal(t, "only sick successors", fmt.Sprint(e.shortlist(twoZones(t).Group(testGroup), []int64{2})), "[2]")
}

func TestRevivalRefusesWhatItCannotFence(t *testing.T) {
	revive := func(s *State, zone string, change func(*Group)) (*revival, error) {
		change(s.Group(testGroup))
		return planRevival(s, 7, Member{ID: "n0"}, zone, func(*Group) map[int64]Vitals { return vitals(2, 3) })
	}
	_, err := revive(twoZones(t), "b", func(g *Group) { g.Level = 0 })
	mentions(t, err, "brokers of Apache RocketMQ")
	_, err = revive(twoZones(t), "b", func(g *Group) { g.MasterEpoch = 127 << 24 })
	mentions(t, err, "used up")
	p := check.Must(revive(twoZones(t), "b", func(g *Group) { g.MasterEpoch, g.Level, g.Laggards = 127<<24-1, 3, 1 }))
	g := p.state.Group(testGroup)
	check.Equal(t, "revived", fmt.Sprint(g.MasterEpoch, g.Laggards, g.Seal.Trigger, g.SyncStateSetEpoch),
		fmt.Sprint(127<<24, 0, ByOperator, 3))
	check.Equal(t, "groups kept below level 3", len(check.Must(revive(twoZones(t), "", func(*Group) {})).state.groups),
		0)
	g = check.Must(revive(newSealing(t, 0).state, "", func(*Group) {})).state.Group(testGroup)
	check.Equal(t, "relearned", fmt.Sprint(g.ID, g.MasterEpoch, len(g.Replicas)), "0 0 3")
}

func TestLimitsOfTheState(t *testing.T) {
	s := NewState()
	for i := range 65_535 {
		s.groups[fmt.Sprint(i)] = nil
		if want, listed := map[int]time.Duration{98: 0, 99: 2 * time.Millisecond, 9999: maxPause}[i]; listed {
			check.Equal(t, "pause", s.pause(readPause), want)
		}
	}
	mustApply(t, s, applyAt(1, 0))
	mustApply(t, s, applyAt(2, 0))
	mentions(t, s.Apply(&ApplyID{Name: "one more", ID: 1}).Err, "no more are taken")

	r := newSealing(t, 0)
	r.apply(applyAt(1<<31, format.Level3))
	r.refuses(applyAt(1<<31+2, format.Level3), code.ControllerBrokerIDInvalid, "Fail to apply")
	r.refuses(applyAt(0, format.Level3), code.ControllerBrokerIDInvalid, "Fail to apply")
	r.refuses(&Elect{Name: testGroup, KnownEpoch: 1<<31 - 2}, code.ControllerElectMasterFailed, "used up")
	check.Equal(t, "last epoch", r.apply(&Elect{Name: testGroup, KnownEpoch: 1<<31 - 3}).Group.MasterEpoch, 1<<31-2)

	g := Group{SyncStateSet: []int64{1}}
	g.removeTorn(2)
	check.Equal(t, "doubtful outsiders", len(g.Doubtful), 0)

	for _, refusal := range []func(string) error{
		func(name string) error { return checkName("field", name) },
		func(name string) error { return checkLengths(name) },
	} {
		check.NoError(t, refusal(strings.Repeat("x", 255)))
		mentions(t, refusal(strings.Repeat("x", 256)), "256 bytes")
	}
}

func TestHistoryKeepsTheLatestChanges(t *testing.T) {
	var h electionHistory
	for i := range int64(257) {
		h.record(i, &Group{Master: 1}, &Election{Outcome: NewMaster, OldMaster: 1, Trigger: ByOperator})
	}
	h.record(300, &Group{Master: 1}, &Election{Outcome: KeepMaster, OldMaster: 1})
	h.record(301, &Group{}, &Election{Outcome: NoMaster, OldMaster: 1, Basis: FromRest})
	first, last := h.list[0], h.list[len(h.list)-1]
	check.Equal(t, "history", fmt.Sprint(len(h.list), first.TimeMs, first.Planned, first.Unclean, last.TimeMs,
		last.Planned, last.Unclean), "256 2 true false 301 false true")
}

func TestRoleAsJavaShowsIt(t *testing.T) {
	leader := Member{ID: "n0"}
	for i, st := range []Status{
		{}, {Role: raft.StateCandidate, Leader: leader}, {Leader: leader}, {Leading: true},
		{Role: raft.StatePreCandidate},
	} {
		check.Equal(t, fmt.Sprint(st), javaRole(&st), float64(cmp.Or(i%4, i/4)))
	}
}

// Each condition changes at its limit, after a heartbeat with a timeout of 3 s.
func TestTimeLimitsOfTheTable(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		limit  time.Duration
		passed func(b *bench, now time.Time) bool
	}{
		"timeout": {3000 * ms, func(b *bench, now time.Time) bool { return b.Dead(broker(1), now) }},
		"lively":  {2000 * ms, func(b *bench, now time.Time) bool { return !b.Lively(broker(1), now) }},
		"back":    {300 * ms, func(b *bench, now time.Time) bool { return !b.back(broker(1), now) }},
		"unheard": {10_000 * ms, func(b *bench, now time.Time) bool { return b.Dead(broker(2), now) }},
		"a report": {1500 * ms, func(b *bench, now time.Time) bool {
			b.report("n1", 2)
			return !b.Alive(broker(2), now)
		}},
		"a new leader": {4000 * ms, func(b *bench, now time.Time) bool {
			b.Step(&Lead{}, b.now.Add(3000*ms))
			return b.Dead(broker(1), now)
		}},
		"a standstill": {400 * ms, func(b *bench, now time.Time) bool {
			b.Step(&Tick{}, now)
			return b.Alive(broker(1), b.now.Add(3000*ms))
		}},
		"a probe": {1000 * ms, func(b *bench, now time.Time) bool {
			b.Step(&LinkEnded{"c"}, b.now)
			return len(b.Step(&Tick{}, now).Probe) == 1
		}},
		"expiring": {2800 * ms, func(b *bench, now time.Time) bool {
			b.lastTick = now
			b.Step(&Tick{}, now)
			return b.expiring
		}},
		"just sick": {300 * ms, func(b *bench, now time.Time) bool {
			b.Step(&Heartbeat{Broker: broker(1), Vitals: &Vitals{Sick: true}, Link: "c"}, b.now)
			b.Step(&Tick{}, now)
			return !b.expiring
		}},
		"a recess": {500 * ms, func(b *bench, now time.Time) bool { return recess{}.next(5, b.now).over(6, now) }},
		"calm": {3000*ms + 1, func(b *bench, now time.Time) bool {
			return recess{}.next(5, b.now).next(6, now).Duration == firstRecess
		}},
		"well after a relief": {2000*ms + 1, func(b *bench, now time.Time) bool {
			return failures{[]int64{2}, 5, b.now}.current(&Group{MasterEpoch: 6}, b.Liveness, now) == nil
		}},
	} {
		for _, after := range []time.Duration{c.limit - 1, c.limit} {
			b := newBench(t)
			b.beat(1, "c")
			check.Equal(t, fmt.Sprint(name, " after ", after), c.passed(b, b.now.Add(after)), after == c.limit)
		}
	}
}

func TestDeadOrSickMasterIsSealedAsUnfit(t *testing.T) {
	for name, alive := range map[string]map[int64]Vitals{
		"dead": {2: {}}, "sick": {1: {Sick: true}, 2: {}}, "well": {1: {}, 2: {}},
	} {
		s := newSealing(t, 0)
		s.apply(&Elect{Name: testGroup, Trigger: ByOperator, Broker: 2, Alive: alive})
		check.Equal(t, name, s.group().Seal.Unfit, name != "well")
	}
}
