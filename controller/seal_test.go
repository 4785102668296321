package controller

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// sealing is a leader's state and table with one group at level 3.
type sealing struct {
	*testing.T
	state  *State
	table  *Liveness
	now    time.Time
	policy electionPolicy
}

func storeAt(id int64) *Register {
	c := registerAt(id, format.Level3)
	c.Inherits, c.MinInSync, c.Incarnation, c.Store = true, 2, 1<<32, uint64(100+id)
	return c
}

// newSealing returns a group of three in epoch 1, with 1 as master.
func newSealing(t *testing.T, copies int32) *sealing {
	now := time.Unix(1_700_000_000, 0)
	s := &sealing{T: t, state: NewState(), table: NewLiveness(now), now: now}
	s.apply(&raiseQuorum{format.Level3})
	for _, id := range []int64{3, 1, 2} {
		s.apply(applyAt(id, format.Level3))
		s.apply(storeAt(id))
	}
	for range 4 { // The leader waits for the other replicas, seals, and elects.
		s.now = s.now.Add(foundingTime / 2)
		s.report(1, 0, func(r *election.Report) { r.Log.Epoch, r.Floor = 0, 1 })
		s.advance()
	}
	s.apply(s.alter(election.Rule{MinInSync: 2, Copies: copies}, 1, 2, 3))
	return s
}

func (s *sealing) group() *Group { return s.state.Group(testGroup) }

func (s *sealing) apply(c Command) Result {
	s.Helper()
	return mustApply(s, s.state, c)
}

func (s *sealing) refuses(c Command, want code.Response, text string) {
	s.Helper()
	before := s.group()
	if err := s.state.Apply(c).Err; err == nil || err.Code != want || !strings.Contains(err.Remark, text) ||
		s.group() != before {
		s.Errorf("%+v: got %v, want %v with %q and no change", c, err, want, text)
	}
}

func (s *sealing) alter(rule election.Rule, set ...int64) *AlterSyncStateSet {
	g := s.group()
	return &AlterSyncStateSet{
		Name: g.Name, Master: g.Master, MasterEpoch: g.MasterEpoch, SyncStateSetEpoch: g.SyncStateSetEpoch,
		SyncStateSet: set, Alive: set, Rule: rule,
	}
}

// seal takes the master for dead.
func (s *sealing) seal() {
	s.Helper()
	s.now = s.now.Add(time.Minute)
	if res := s.apply(&Elect{Name: testGroup, Trigger: ByController}); !res.Sealed || res.Group.Master != noMaster {
		s.Fatalf("not sealed: %+v", res.Group)
	}
}

func (s *sealing) name(id int64, acceptLoss bool) *Elect {
	e := Ballot(s.group(), s.table, s.now)
	e.Trigger, e.Broker, e.AcceptLoss = ByOperator, id, acceptLoss
	return e
}

func (s *sealing) beat(id int64) {
	s.table.Step(&Heartbeat{Broker: Broker{testGroup, id}, Vitals: &Vitals{}, Link: id}, s.now)
}

func (s *sealing) report(id, end int64, changes ...func(*election.Report)) {
	g := s.group()
	r := election.Report{
		Incarnation: g.Replicas[id].Incarnation, Sealed: g.MasterEpoch, Floor: g.MasterEpoch, Continuous: true,
		Log: election.Position{Epoch: 1, End: end}, Known: election.Membership{Group: g.ID},
	}
	for _, change := range changes {
		change(&r)
	}
	s.beat(id)
	s.table.Step(&reportEvent{Broker{testGroup, id}, r}, s.now)
}

func restarted(r *election.Report) { r.Continuous = false }

func (s *sealing) tally() *tally { return newTally(s.group(), s.table, s.now, s.policy) }

func (s *sealing) advance() {
	if c := s.tally().next(); c != nil {
		s.apply(c)
	}
}

// want advances the election, and compares the master, the set and the eligible replicas.
func (s *sealing) want(text string) {
	s.Helper()
	s.advance()
	if g := s.group(); fmt.Sprint(g.Master, g.SyncStateSet, g.Eligible) != text {
		s.Fatalf("got %v %v %v, want %s", g.Master, g.SyncStateSet, g.Eligible, text)
	}
}

func TestReplicaThatHasLostPowerIsNoWitnessAlone(t *testing.T) {
	s := newSealing(t, 0)
	rule := election.Rule{MinInSync: 2, DiskMajority: true}
	s.apply(s.alter(rule, 1, 2, 3))
	check.Equal(t, "unsynced of three", s.group().membership().Unsynced, 1)
	s.apply(s.alter(rule, 1))
	check.Equal(t, "unsynced while nothing is confirmed", s.group().Unsynced, 1)
	s.seal()
	s.report(2, 90, restarted, func(r *election.Report) { r.LostPower = true })
	check.Equal(t, "its log alone may lack records", s.tally().ballot.Highest().Lossy, true)
	s.report(3, 100)
	s.now = s.now.Add(collectTime)
	s.want("3 [3] [1 2]")
	s.apply(s.alter(rule, 2, 3))
	check.Equal(t, "unsynced of a pair", s.group().Unsynced, 0)
}

func TestSealedEpochGetsItsMaster(t *testing.T) {
	s := newSealing(t, 0)
	if g := s.group(); g.ID != 101 || g.MasterEpoch != 1 || g.FoundedLevel != format.Level3 {
		t.Fatalf("founded as %+v", g)
	}
	s.seal()
	s.report(2, 90, func(r *election.Report) { r.Sealed = 0 })
	s.report(3, 90, func(r *election.Report) { r.Sealed = 1 })
	s.want("0 [1 2 3] []")
	s.report(2, 90, func(r *election.Report) { r.Incarnation++ })
	s.now = s.now.Add(collectTime)
	s.want("0 [1 2 3] []")
	s.report(2, 90)
	s.want("0 [1 2 3] []") // Replica 3 lives, and may report soon.
	s.report(3, 100)
	s.want("3 [2 3] []")
	if restored, err := Restore(s.state.Snapshot()); err != nil || s.group().MasterEpoch != 2 ||
		!reflect.DeepEqual(restored.Group(testGroup), s.group()) {
		t.Errorf("%+v, %v", s.group(), err)
	}
}

func TestNewGroupWaitsForReturningReplicas(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	s := &sealing{T: t, state: NewState(), table: NewLiveness(now), now: now}
	s.apply(&raiseQuorum{format.Level3})
	s.apply(applyAt(1, format.Level3))
	s.apply(storeAt(1))
	seals := func(after time.Duration) bool {
		s.now = s.now.Add(after)
		s.report(1, 0, func(r *election.Report) { r.Log.Epoch, r.Floor = 0, 1 })
		return s.tally().next() != nil
	}
	if seals(0) || !seals(foundingDelay) {
		t.Error("the leader does not listen first, or for too long")
	}
	if s.apply(applyAt(2, format.Level3)); seals(0) || !seals(foundingTime) {
		t.Error("a replica with an id is not awaited, or for too long")
	}
}

func TestSilentReplicaDelaysAnElectionBriefly(t *testing.T) {
	s := newSealing(t, 0)
	s.seal()
	s.beat(3)
	s.report(2, 90)
	s.now = s.now.Add(collectTime)
	s.want("2 [2] [1 3]")
}

func TestOnlyCompleteLogsEnterTheNewSet(t *testing.T) {
	s := newSealing(t, 2)
	s.seal()
	s.report(2, 90)
	s.want("0 [1 2 3] []")
	s.report(3, 100)
	s.want("3 [3] [1 2]")
	if got := s.group().Laggards; got != 1 {
		t.Errorf("%d laggards while nothing is confirmed", got)
	}
	if got := s.apply(s.alter(election.Rule{}, 2, 3)).Group; got.Laggards != 0 || got.Eligible != nil {
		t.Errorf("%+v", got)
	}
}

func TestOutdatedReportVouchesForNoOtherLog(t *testing.T) {
	nextLife := storeAt(2)
	nextLife.Incarnation = 2 << 32
	for name, outdate := range map[string]func(*sealing){
		"restart": func(s *sealing) { s.apply(nextLife) },
		"age":     func(s *sealing) { s.now = s.now.Add(reportLifetime) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSealing(t, 2)
			s.seal()
			s.report(2, 90)
			outdate(s)
			s.beat(2)
			s.report(3, 100)
			s.now = s.now.Add(collectTime)
			s.want("0 [1 2 3] []")
			s.report(2, 90)
			s.want("3 [3] [1 2]")
		})
	}
}

func TestPromotionNeedsItsFacts(t *testing.T) {
	for name, change := range map[string]func(*sealing){
		"restart": func(s *sealing) { c := storeAt(2); c.Incarnation = 2 << 32; s.apply(c) },
		"reseal":  func(s *sealing) { s.apply(&Elect{Name: testGroup, Trigger: ByController, KnownEpoch: 2}) },
		"removal": func(s *sealing) { s.apply(&Clean{Name: testGroup, IDs: []int64{1}}) },
		"naming":  func(s *sealing) { s.beat(3); s.apply(s.name(3, true)) },
		"replacement": func(s *sealing) {
			s.apply(applyAt(4, format.Level3))
			c := storeAt(4)
			c.Addr = "host2"
			s.apply(c)
		},
	} {
		s := newSealing(t, 0)
		s.seal()
		s.report(2, 90)
		p := s.tally().next().(*promotion)
		if change(s); s.apply(p).Group.Master != noMaster {
			t.Errorf("a promotion from before a %s took effect", name)
		}
	}
}

func TestOnlyTheMasterOfTheEpochChangesTheRule(t *testing.T) {
	s := newSealing(t, 0)
	s.apply(s.alter(election.Rule{}, 1))
	weaken := s.alter(election.Rule{MinInSync: 1}, 1)
	c := storeAt(1)
	c.MinInSync, c.Attempt = 1, 1
	if g := s.apply(c).Group; g.Rule.MinInSync != 2 || !slices.Equal(g.Eligible, []int64{2, 3}) {
		t.Fatalf("a registration has changed the rule: %+v", g)
	}
	s.seal()
	s.refuses(weaken, code.ControllerInvalidMaster, "")
	s.report(1, 100)
	s.want("1 [1] [2 3]")
	s.refuses(weaken, code.ControllerFencedMasterEpoch, "")
	if g := s.apply(s.alter(weaken.Rule, 1)).Group; g.Rule != weaken.Rule || g.Eligible != nil {
		t.Errorf("%+v", g)
	}
}

func TestOnlyNewcomersMustBeHeard(t *testing.T) {
	s := newSealing(t, 0)
	shrink := s.alter(election.Rule{}, 1, 2)
	shrink.Alive = nil
	s.apply(shrink)
	grow := s.alter(election.Rule{}, 1, 2, 3)
	grow.Alive = []int64{1, 2}
	s.refuses(grow, code.ControllerBrokerNotAlive, "{3}")
}

func TestAnotherStoreIsAnotherReplica(t *testing.T) {
	s := newSealing(t, 0)
	emptied := storeAt(1)
	emptied.Store, emptied.Incarnation = 999, 2<<32
	s.refuses(emptied, code.ControllerBrokerIDInvalid, "another store")
	s.apply(&ApplyID{Cluster: testCluster, Name: testGroup, ID: 4, CheckCode: "host1;2", Level: format.Level3})
	if got := s.group().size(); got != 3 {
		t.Errorf("the group counts as %d before the new replica has registered", got)
	}
	emptied.ID = 4
	if res := s.apply(emptied); !res.Sealed || !slices.Equal(res.Group.present(), []int64{2, 3, 4}) {
		t.Fatalf("%+v", res.Group)
	}
	s.now = s.now.Add(time.Minute)
	s.report(4, 0, restarted)
	s.report(2, 90, restarted)
	s.want("0 [1 2 3] []")
	s.report(3, 90, restarted)
	s.want("2 [2 3] []")
	if _, kept := s.group().Replicas[1]; kept {
		t.Error("the replaced replica is still registered")
	}
}

func TestRefusalsNameTheWayOut(t *testing.T) {
	s := newSealing(t, 0)
	s.apply(s.alter(election.Rule{}, 1, 2))
	s.seal()
	s.report(3, 50)
	const eligible = "eligible are replica 1 at host1, replica 2 at host2"
	s.refuses(s.name(3, false), code.ControllerElectMasterFailed, "acknowledged messages; "+eligible)
	s.refuses(s.name(2, true), code.ControllerElectMasterFailed, "is not running; "+eligible)
	s.refuses(s.name(9, true), code.ControllerElectMasterFailed, "not registered; "+eligible)
	s.refuses(&Elect{Name: testGroup, KnownEpoch: maxMasterEpoch}, code.ControllerElectMasterFailed, "used up")
	if text := s.tally().explain(); !strings.Contains(text, "waits for replica 1 at host1, replica 2 at host2") ||
		!strings.HasSuffix(text, "-c C -bn broker-a -b 3 --acceptLoss") {
		t.Error(text)
	}
	if text := s.tally().advise(); !strings.HasSuffix(text, "that the others lack; "+askTheStatus) {
		t.Errorf("the log would say %q", text)
	}
	s.apply(s.name(3, true))
	s.want("3 [3] []")
	if g := s.group(); g.LossEpoch != g.MasterEpoch {
		t.Errorf("%+v", g)
	}
}

func TestSettingsThatAcceptALoss(t *testing.T) {
	s := newSealing(t, 1)
	s.seal()
	s.report(2, 90)
	s.want("2 [2] []")

	s = newSealing(t, 0)
	s.apply(s.alter(election.Rule{}, 1, 2))
	s.seal()
	s.report(3, 50)
	s.want("0 [1 2] []")
	s.policy.unclean = true
	s.want("3 [3] []")
}

func TestNamedReplicaMustBeComplete(t *testing.T) {
	for end, want := range map[int64]string{100: "2 [1 2 3] []", 90: "1 [1 3] []"} {
		s := newSealing(t, 2)
		s.beat(2)
		s.apply(s.name(2, false))
		s.report(1, 100)
		s.report(3, 100)
		s.now = s.now.Add(collectTime)
		s.want("0 [1 2 3] []")
		s.report(2, end)
		s.want(want)
	}
}

func TestNamedReplicaIsAwaitedDespiteItsLastHeartbeat(t *testing.T) {
	s := newSealing(t, 0)
	s.beat(1)
	s.beat(2)
	s.apply(s.name(2, false))
	s.table.Step(&Heartbeat{Broker: Broker{testGroup, 2}, Vitals: &Vitals{Sick: true}, Link: 2}, s.now)
	s.report(1, 100)
	s.want("0 [1 2 3] []")
	s.report(2, 100)
	s.want("2 [1 2] []")
}

func TestStoreCorrectsOutdatedControllers(t *testing.T) {
	s := newSealing(t, 0)
	known := s.group().membership()
	if s.apply(&forget{testGroup, known}); s.group().Master != 1 {
		t.Fatal("the record was dropped for an equal one")
	}
	known.Epoch, known.Master, known.Members = 7, 2, map[int64]string{2: "host2", 3: "host3"}
	s.apply(&forget{testGroup, known})
	s.now = s.now.Add(time.Minute)
	knows := func(r *election.Report) { r.Known, r.Floor, r.Log.Epoch = known, 8, 7 }
	s.report(3, 100, knows)
	if s.advance(); s.group().MasterEpoch != 0 {
		t.Fatal("a working group was sealed before all its members were heard")
	}
	for range 2 {
		s.report(2, 100, knows)
		s.report(3, 100, knows)
		s.advance()
	}
	if g := s.group(); g.ID != known.Group || g.MasterEpoch != 7+epochGap || !slices.Equal(g.SyncStateSet, []int64{2, 3}) {
		t.Errorf("%+v", g)
	}
}

func TestGroupRisesWithTheRuleOfItsMaster(t *testing.T) {
	s := three(t)
	mustApply(t, s, &raiseQuorum{format.Level2})
	register := func(attempt int64) {
		for id := int64(1); id <= 3; id++ {
			c := storeAt(id)
			c.Copies, c.Attempt = 2, attempt
			if s.quorum.level() < reportsLevel { // Such a quorum has logged none of these.
				c.Store, c.Group, c.Copies = 0, 0, 0
			}
			mustApply(t, s, c)
		}
	}
	register(1)
	if mustApply(t, s, &raiseQuorum{format.Level3}); s.Group(testGroup).level() != format.Level2 {
		t.Fatal("the group has risen without the ids of its stores")
	}
	before := s.Group(testGroup).SyncStateSetEpoch
	register(2)
	g := s.Group(testGroup)
	if g.level() < format.Level3 || g.ID != 101 || g.Master != 1 || g.Laggards != 1 || g.SyncStateSetEpoch == before ||
		g.Rule != (election.Rule{MinInSync: 2, Copies: 2}) {
		t.Errorf("%+v", g)
	}
}

func TestReliefStaysAmongTheReplicasThatTheMasterReaches(t *testing.T) {
	s := newSealing(t, 0)
	s.apply(s.alter(election.Rule{MinInSync: 3}, 1, 2, 3))
	s.apply(s.alter(election.Rule{}, 1, 2))
	for range 2 {
		s.now = s.now.Add(reliefAfter)
		for id := int64(1); id <= 3; id++ {
			s.table.Step(&Heartbeat{Broker{testGroup, id}, &Vitals{Sick: id == 1, MaxOffset: id}, 0, id}, s.now)
		}
	}
	if due := relief(s.state, s.table, s.now, nil); len(due) != 1 || due[0].Broker != 2 {
		t.Errorf("%+v", due)
	}
}

func TestReliefTriesEachReplicaOnce(t *testing.T) {
	s := newSealing(t, 0)
	failed := map[string]failures{}
	var masters []int64
	for range 5 {
		for range 2 {
			s.now = s.now.Add(reliefAfter)
			for id := int64(1); id <= 3; id++ {
				s.table.Step(&Heartbeat{Broker{testGroup, id}, &Vitals{Sick: id == s.group().Master}, 0, id}, s.now)
			}
		}
		for _, e := range relief(s.state, s.table, s.now, failed) {
			failed[testGroup] = failed[testGroup].next(s.group(), s.table, s.now)
			s.apply(e)
			s.report(e.Broker, 100)
			s.now = s.now.Add(collectTime)
			s.advance()
			masters = append(masters, s.group().Master)
		}
	}
	if !slices.Equal(masters, []int64{2, 3}) {
		t.Errorf("masters %v", masters)
	}
}

func TestAcceptedLossOutranksAnAbsentStore(t *testing.T) {
	s := newSealing(t, 0)
	known := s.group().membership()
	s.state.groups[testGroup] = s.group().withoutHistory()
	s.now = s.now.Add(time.Minute)
	s.beat(2)
	s.apply(s.name(2, true))
	for range 2 {
		s.report(2, 100, func(r *election.Report) { r.Known, r.Floor = known, max(2, r.Floor) })
		s.advance()
	}
	known.Epoch += 100 // The former controllers had elected without replica 2.
	if g := s.group(); g.Master != 2 || g.LossEpoch <= known.Epoch || g.outdatedBy(&known) {
		t.Errorf("%+v", g)
	}
}

func TestStoppingMasterDoesNotEvictASlowSuccessor(t *testing.T) {
	s := newSealing(t, 0)
	s.apply(s.alter(election.Rule{MinInSync: 1}, 1, 2))
	s.beat(1)
	s.beat(2)
	s.apply(s.name(2, false))
	stopping := func(r *election.Report) { r.Leaving = true }
	s.report(1, 100, stopping)
	s.now = s.now.Add(successorTime)
	s.beat(2)
	s.report(1, 100, stopping)
	s.advance()
	if g := s.group(); !g.trusts(2) {
		t.Errorf("master %d stops, and replica 2 with the same log is no longer eligible: %v", g.Master, g.members())
	}
}

// unfit is a restarted replica whose log is intact, and which needs a master to replace a derived file.
func unfit(r *election.Report) { r.Continuous, r.Suspended, r.Sick = false, true, true }

func TestReplicasThatCannotServeVouchForAnother(t *testing.T) {
	s := newSealing(t, 0)
	s.seal()
	s.report(1, 100, unfit)
	s.report(2, 100, unfit)
	s.report(3, 100, restarted)
	s.advance()
	check.Equal(t, "the master", s.group().Master, 3)
}

func TestLongerLogOfAReplicaThatCannotServe(t *testing.T) {
	for second, want := range map[bool]int64{true: 2, false: noMaster} {
		s := newSealing(t, 0)
		s.seal()
		for range election.Grace/time.Second + 2 {
			s.now = s.now.Add(time.Second)
			s.report(1, 200, unfit)
			if second {
				s.report(2, 100, restarted)
			}
			s.report(3, 100, restarted)
		}
		if why := s.tally().explain(); !second && !strings.Contains(why, "the log of replica 3") {
			t.Errorf("the explanation is %q", why)
		}
		s.advance()
		check.Equal(t, fmt.Sprint("the master with a majority that can serve: ", second), s.group().Master, want)
	}
}

func TestElectionThatMayLoseMessagesIsReported(t *testing.T) {
	torn := func(r *election.Report) { r.Continuous, r.Torn = false, true }
	for name, c := range map[string]struct {
		copies        int32
		first, others func(*election.Report)
		accepted      bool
		want          int
	}{
		"all have restarted":          {0, restarted, restarted, false, 0},
		"all have lost power":         {0, torn, torn, false, 1},
		"a longer log is passed over": {2, unfit, restarted, false, 1},
		"one copy was enough":         {1, unfit, restarted, false, 1},
		"the loss is accepted":        {0, torn, torn, true, 0},
	} {
		s := newSealing(t, c.copies)
		s.seal()
		s.group().Seal.Trigger = ByOperator // So is the relief of a sick master.
		s.group().Seal.AcceptLoss, s.group().Seal.Successor = c.accepted, 2
		for range election.Grace/time.Second + 2 {
			s.now = s.now.Add(time.Second)
			s.report(1, 200, c.first)
			s.report(2, 100, c.others)
			s.report(3, 100, c.others)
		}
		var history electionHistory
		result := s.apply(s.tally().next())
		history.record(0, result.Group, result.Election)
		check.Equal(t, name, adminext.CountUnclean(history.all(), s.group().Name, 0), c.want)
	}
}

func TestSuspendedReplicaIsNotHeardForAnUnknownGroup(t *testing.T) {
	s := newSealing(t, 0)
	known := s.group().membership()
	s.state.groups[testGroup] = s.group().withoutHistory()
	s.now = s.now.Add(time.Minute)
	knows := func(r *election.Report) { r.Known = known }
	s.report(1, 200, unfit, knows)
	s.report(2, 100, restarted, knows)
	s.report(3, 100, restarted, knows)
	if why := s.tally().explain(); !strings.Contains(why, "--acceptLoss") {
		t.Errorf("the explanation is %q", why)
	}
}

func TestLiveMasterStaysUnlessAnotherIsNamed(t *testing.T) {
	s := newSealing(t, 0)
	s.beat(1)
	for _, named := range []int64{noMaster, 1} {
		if res := s.state.Apply(s.name(named, false)); res.Sealed || s.group().Master != 1 {
			t.Errorf("naming %d has deposed the master", named)
		}
	}
	s.seal()
	if !s.group().Seal.Unfit {
		t.Error("a dead master counts as fit")
	}
}

func TestPromotionAndAForeignStoreLeaveAWorkingGroupAlone(t *testing.T) {
	s := newSealing(t, 0)
	g := s.group()
	s.apply(&forget{testGroup, election.Membership{Group: g.ID + 1, Epoch: 7}})
	s.apply(&promotion{Name: testGroup, Epoch: g.MasterEpoch, SetEpoch: g.SyncStateSetEpoch, Master: 2})
	s.want("1 [1 2 3] []")
}

func TestConsentToALossGoesNoFurtherThanItMust(t *testing.T) {
	unsealed := func(r *election.Report) { r.Sealed = 0 }
	for name, c := range map[string]struct {
		copies              int32
		unclean, acceptLoss bool
		named               int64
		report              func(*election.Report)
		want                string // The winners, Lossy, and whether the rule is overridden.
	}{
		"a named member":              {named: 2, report: func(*election.Report) {}, want: "[2] false false"},
		"one that still follows":      {named: 2, acceptLoss: true, report: unsealed, want: "[] false false"},
		"unclean, but it is complete": {unclean: true, report: func(*election.Report) {}, want: "[2] false false"},
		"unclean, and it is not":      {unclean: true, report: restarted, want: "[2] false true"},
		"one copy":                    {copies: 1, report: func(*election.Report) {}, want: "[2] true true"},
		"one copy, maybe an old disk": {copies: 1, report: restarted, want: "[] false false"},
	} {
		s := newSealing(t, c.copies)
		s.policy.unclean = c.unclean
		s.seal()
		if c.named != noMaster {
			s.beat(c.named)
			s.apply(s.name(c.named, c.acceptLoss))
		}
		s.report(2, 90, c.report)
		v, basis := s.tally().verdict()
		if got := fmt.Sprint(v.Complete, v.Lossy, basis == FromRest); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestSickReplicaIsNeitherChosenNorInTheNewSet(t *testing.T) {
	s := newSealing(t, 0)
	s.seal()
	s.report(2, 100, func(r *election.Report) { r.Sick = true })
	s.report(3, 90)
	s.want("3 [3] [1 2]")
}

func TestUncleanElectionTakesNoOutsiderBesideALiveMaster(t *testing.T) {
	s := newSealing(t, 0)
	s.apply(s.alter(election.Rule{MinInSync: 2}, 1, 2))
	s.beat(1)
	s.beat(3)
	c := s.name(3, false)
	c.Unclean = true
	s.refuses(c, code.ControllerElectMasterFailed, "")
}

func TestForgottenGroupWaitsForDepartedAndUnsealedReplicas(t *testing.T) {
	s := newSealing(t, 0)
	s.seal()
	s.report(2, 0, func(r *election.Report) { r.Departed = []string{"host1", "host2"} })
	if got := s.tally().departed(); !slices.Equal(got, []string{"host1"}) {
		t.Errorf("an empty store waits for %v", got)
	}
	s.report(3, 90, func(r *election.Report) { r.Sealed = 0 })
	forgotten := s.tally()
	forgotten.g = s.group().withoutHistory()
	forgotten.g.MasterEpoch = s.group().MasterEpoch
	forgotten.collectingFor = time.Hour
	if forgotten.doneCollecting(election.Verdict{}) {
		t.Error("the election counts a log that can still grow")
	}
}

func TestWaitForAnEarlierGroupNamesItsRemedy(t *testing.T) {
	s := newSealing(t, 0)
	s.seal()
	s.report(2, 0, func(r *election.Report) {
		r.Departed = []string{"host1"}
		r.Known = election.Membership{}
		r.Log = election.Position{}
	})
	founding := s.tally()
	founding.g = s.group().withoutHistory()
	founding.candidates = 1
	founding.tooEarlyToFound = false
	if reason, _ := founding.obstacle(); !strings.Contains(reason, "mqadmin deleteKvConfig") {
		t.Errorf("no remedy in %q", reason)
	}
}
