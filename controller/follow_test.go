package controller

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// floating is a group of three with 1 as master, whose address is on the host of 2.
type floating struct {
	following
	g      *Group
	table  *Liveness
	now    time.Time
	claims map[int64]adminext.AddressClaim // A replica without an entry is silent.
	vitals map[int64]Vitals
	failed failures
}

func newFloating(t *testing.T) *floating {
	s := newSealingOnHosts(t)
	f := &floating{g: s.group().clone(), table: NewLiveness(s.now), now: s.now, vitals: map[int64]Vitals{}}
	f.reports = map[int64]addressReport{}
	f.moveTo(2)
	return f
}

func (f *floating) moveTo(id int64) {
	f.claims = map[int64]adminext.AddressClaim{
		1: adminext.AddressAbsent, 2: adminext.AddressAbsent, 3: adminext.AddressAbsent,
	}
	f.claims[id] = adminext.AddressClaimed
}

// run lets time pass, and returns the first switch that is due with the time until it.
func (f *floating) run(limit time.Duration) (to int64, after time.Duration) {
	for ; after < limit; after += time.Second {
		for id, claim := range f.claims {
			b := Broker{f.g.Name, id}
			f.table.Step(&Heartbeat{b, new(f.vitals[id]), 2 * time.Second, b}, f.now)
			f.hear(id, addressReport{claim: claim})
		}
		if to = f.due(f.g, f.table, f.failed, f.now); to != noMaster {
			f.try(f.now)
			return to, after
		}
		f.now = f.now.Add(time.Second)
	}
	return noMaster, after
}

func (f *floating) outcome(limit time.Duration) string {
	if to, after := f.run(limit); to != noMaster {
		return fmt.Sprint(to, " after ", after)
	}
	return "stays"
}

func (f *floating) place(id int64, p Placement) {
	r := f.g.Replicas[id]
	r.Placement = p
	f.g.Replicas[id] = r
}

func TestWhenAMasterFollowsItsAddress(t *testing.T) {
	const stays = "stays"
	for name, c := range map[string]struct {
		change func(*floating)
		want   string
	}{
		"one holder":        {func(*floating) {}, "2 after 8s"},
		"on the master":     {func(f *floating) { f.moveTo(1) }, stays},
		"no holder":         {func(f *floating) { f.claims[2] = adminext.AddressAbsent }, stays},
		"two holders":       {func(f *floating) { f.claims[3] = adminext.AddressHeld }, stays},
		"the master too":    {func(f *floating) { f.claims[1] = adminext.AddressHeld }, stays},
		"an older master":   {func(f *floating) { f.claims[1] = adminext.AddressUnknown }, stays},
		"an older follower": {func(f *floating) { f.claims[3] = adminext.AddressUnknown }, stays},
		"unwilling":         {func(f *floating) { f.claims[2] = adminext.AddressHeld }, stays},
		"out of sync":       {func(f *floating) { f.g.SyncStateSet = []int64{1, 3} }, stays},
		"sick":              {func(f *floating) { f.vitals[2] = Vitals{Sick: true} }, stays},
		"a sick member":     {func(f *floating) { f.vitals[3] = Vitals{Sick: true} }, stays},
		"a worse priority":  {func(f *floating) { f.vitals[2] = Vitals{Priority: 1} }, stays},
		"no master":         {func(f *floating) { f.g.Master = noMaster }, stays},
		"level 2":           {func(f *floating) { f.g.Level = format.Level2 }, stays},
		"too few zones":     {func(f *floating) { f.place(2, Placement{Zone: "a", MinZones: 2}) }, stays},
		"just relieved":     {func(f *floating) { f.failed = failures{[]int64{2}, 0, f.now} }, "2 after 1m8s"},
		"a lost holder": {func(f *floating) {
			f.claims[3], f.g.SyncStateSet = adminext.AddressClaimed, []int64{1, 2}
			f.run(time.Minute)
			delete(f.claims, 3)
		}, "2 after 9s"},
	} {
		f := newFloating(t)
		c.change(f)
		check.Equal(t, name, f.outcome(5*time.Minute), c.want)
	}
}

func TestAClaimThatTheLeaderDoesNotHearItselfIsUnknown(t *testing.T) {
	f := newFloating(t)
	f.run(time.Second)
	check.Equal(t, "the stale claim of a live replica", f.reports[3].claim, adminext.AddressAbsent)
	delete(f.claims, 3)
	for range 20 {
		f.table.Step(&Report{From: "n1", Alive: []Sighting{{Broker: Broker{f.g.Name, 3}}}}, f.now)
		check.Equal(t, "the outcome", f.outcome(time.Second), "stays")
	}
}

func TestEveryChangeRestartsTheDelay(t *testing.T) {
	for name, change := range map[string]func(*floating){
		"a break":     func(f *floating) { f.moveTo(3); f.run(time.Second); f.moveTo(2) },
		"an election": func(f *floating) { f.g.MasterEpoch++ },
		"another set": func(f *floating) { f.g.SyncStateSetEpoch++ },
	} {
		f := newFloating(t)
		f.run(followDelay - time.Second)
		change(f)
		check.Equal(t, name, f.outcome(time.Minute), "2 after 8s")
	}
}

func TestPausesGrowWhileASwitchFailsAndEndAfterAQuietHour(t *testing.T) {
	f := newFloating(t)
	var pauses []time.Duration
	for range 8 {
		_, after := f.run(time.Hour)
		pauses = append(pauses, after)
	}
	check.Equal(t, "the pauses", fmt.Sprint(pauses), "[8s 30s 1m0s 2m0s 4m0s 8m0s 16m0s 16m0s]")
	f.now = f.now.Add(followMemory + time.Second)
	f.run(time.Minute)
	check.Equal(t, "an hour later", f.outcome(time.Hour), "2 after 30s")
}

func TestAnOperatorsChoiceStandsUntilTheAddressMovesOrTheMasterChanges(t *testing.T) {
	for name, end := range map[string]func(*floating){
		"a move":      func(f *floating) { f.moveTo(3); f.run(time.Second); f.moveTo(2) },
		"an election": func(f *floating) { f.g.MasterEpoch++ },
	} {
		f := newFloating(t)
		f.run(time.Second)
		check.Equal(t, "a holder is known", f.keepChosen(f.g, f.table, f.now), true)
		check.Equal(t, "before "+name, f.outcome(time.Hour), "stays")
		end(f)
		check.Equal(t, "after "+name, f.outcome(time.Hour), "2 after 8s")
	}
}

func TestSpreadingLeavesAMasterAtItsAddress(t *testing.T) {
	t.Parallel()
	f := startCrowded(t)
	check.Equal(t, "switches without an address", len(f.planSwitches(1).Switches), 1)
	f.mu.Lock()
	for _, name := range []string{testGroup, "other"} {
		f.following[name] = &following{reports: map[int64]addressReport{
			1: {claim: adminext.AddressHeld}, 2: {claim: adminext.AddressAbsent}, 3: {claim: adminext.AddressAbsent},
		}}
	}
	f.mu.Unlock()
	f.nextFollowSwitch()
	plan := f.planSwitches(1)
	check.Equal(t, "switches", len(plan.Switches), 0)
	check.Equal(t, "the obstacle", plan.Fixed[testGroup], "its master follows the floating IP")
}
