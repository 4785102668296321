package member

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// The store knows epoch 5 and set 3 of group 9.
func TestControllersRecordIsComparedWithTheStores(t *testing.T) {
	for name, c := range map[string]struct {
		answer          election.Membership
		told, kept      int32 // The epochs of the role and of the store's record.
		report, foreign bool
	}{
		"the same":             {answer: record(9, 5, 3, 1), told: 5, kept: 5},
		"newer":                {answer: record(9, 6, 4, 1), told: 6, kept: 6},
		"an older set":         {answer: record(9, 5, 2, 1), kept: 5, report: true},
		"sealed":               {answer: record(9, 6, 3, 0), told: 6, kept: 5, report: true},
		"lost":                 {answer: record(0, 6, 0, 0), told: 6, kept: 5, report: true},
		"another group":        {answer: record(8, 6, 4, 1), kept: 5, foreign: true},
		"another, older group": {answer: record(8, 1, 1, 1), kept: 5, foreign: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScripted(t)
			s.store.update(func(id *storeIdentity) { id.Known = record(9, 5, 3, 1) })
			check.Equal(t, "answer", s.told(c.answer), answer{report: c.report})
			check.Equal(t, "role", s.known().Epoch, c.told)
			check.Equal(t, "rule", s.known().Rule == twoCopies, c.told != 0)
			check.Equal(t, "record", s.store.get().Known.Epoch, c.kept)
			check.Equal(t, "foreign", errors.Is(s.CheckGroup(), errForeign), c.foreign)
			check.Equal(t, "confirmed", s.ConfirmedWithin(time.Hour), c.told != 0)
			check.Equal(t, "level 3", s.seals, true)
		})
	}
}

func TestMasterOfAnotherGroupResignsOnce(t *testing.T) {
	s := newScripted(t)
	s.reports.Continuous = true
	s.told(record(9, 5, 3, 2))
	check.Equal(t, "group", s.GroupID(), 9)
	for range 2 {
		s.told(record(8, 7, 4, 1))
		check.Equal(t, "role", fmt.Sprint(s.known().Epoch, s.known().Master), "6 0")
	}
	check.Equal(t, "errors logged", s.logs.FilterLevelExact(zap.ErrorLevel).Len(), 1)
	s.told(record(9, 8, 5, 1))
	check.NoError(t, s.CheckGroup())
}

func TestDamagedMembershipGivesNoRole(t *testing.T) {
	s := newScripted(t)
	damaged := record(9, 5, 3, 1)
	damaged.Laggards = 1
	check.Equal(t, "refused", s.told(damaged).err != nil, true)
	check.Equal(t, "role", s.known().Epoch, 0)
}

func TestConfirmationOfARoleExpires(t *testing.T) {
	s := newScripted(t)
	s.told(record(9, 5, 3, 1))
	s.time.Advance(time.Second)
	s.told(record(9, 5, 3, 2))
	s.told(record(9, 4, 3, 1))
	check.Equal(t, "within a second", s.ConfirmedWithin(time.Second), false)
	check.Equal(t, "within more", s.ConfirmedWithin(time.Second+1), true)
	check.Equal(t, "lost data is logged once", s.logs.FilterMessageSnippet("have lost data").Len(), 1)
}

func (s *scripted) lastReport() election.Report {
	all := s.requests(code.ControllerElectMaster)
	return check.Must(election.Decode[election.Report](all[len(all)-1][election.FieldReport]))
}

func TestReportIsSealedOnlyForTheEpochThatWasAsked(t *testing.T) {
	sealed := Role{Epoch: 6, SetEpoch: 3}
	for name, c := range map[string]struct {
		known, asked  Role
		sealed, floor int32
	}{
		"sealed":         {sealed, sealed, 6, 2},
		"another epoch":  {sealed, Role{Epoch: 5, SetEpoch: 3}, 0, 7},
		"another set":    {sealed, Role{Epoch: 6, SetEpoch: 2}, 0, 7},
		"still a master": {Role{Epoch: 6, SetEpoch: 3, Master: 1}, sealed, 0, 7},
		"no epoch":       {Role{}, Role{}, 0, 2},
	} {
		s := newScripted(t)
		s.role, s.answered, s.reports = c.known, c.asked, election.Report{Sealed: 6, Floor: 2}
		s.clearedEpoch.Store(6)
		s.life.Store(77)
		s.store.update(func(id *storeIdentity) { id.Known.Group = 9 })
		check.NoError(t, s.take(t.Context(), sendReport).err)
		r := s.lastReport()
		check.Equal(t, name, fmt.Sprint(r.Sealed, r.Floor, r.Incarnation, r.Known.Group),
			fmt.Sprint(c.sealed, c.floor, 77, 9))
	}
}

func TestReportWaitsForTheReplicaAndTheRemovalOfTheRole(t *testing.T) {
	for name, c := range map[string]struct {
		replica, file bool // They are done during the wait.
		want          int32
	}{"both": {true, true, 6}, "the file remains": {true, false, 0}, "the replica follows": {false, true, 0}} {
		s := newScripted(t)
		s.told(record(9, 6, 3, 0))
		var sealed atomic.Int32
		s.cfg.Election.Report = func() election.Report { return election.Report{Sealed: sealed.Load()} }
		sealed.Store(5)
		done := make(chan answer)
		go func() { done <- s.sendReport(t.Context()) }()
		s.time.BlockUntil(1)
		if c.replica {
			sealed.Store(6)
		}
		if c.file {
			check.NoError(t, s.saveRole()) // It wakes the report.
		}
		for waiting := true; waiting; {
			select {
			case a := <-done:
				check.NoError(t, a.err)
				waiting = false
			case <-time.After(time.Millisecond):
				if c.want == 0 {
					s.time.Advance(sealWait)
				}
			}
		}
		check.Equal(t, name, s.lastReport().Sealed, c.want)
	}
}

func TestOnlyAnEmptyFounderAsksTheNameServers(t *testing.T) {
	s := newScripted(t)
	expect := func(what string, listed, calls int) {
		t.Helper()
		check.Equal(t, what, fmt.Sprint(len(s.listedPeers(t.Context())), s.calls["listed"]), fmt.Sprint(listed, calls))
	}
	s.broker.vitals.MaxOffset = 1
	expect("with a log", 0, 0)
	check.Equal(t, "a new group", s.told(election.Membership{}), answer{masterless: true})
	s.broker.vitals.MaxOffset = 0
	expect("empty", 1, 1)
	check.Equal(t, "a group that has other brokers", s.told(election.Membership{}),
		answer{masterless: true, amnesia: true})
	check.Equal(t, "a known group", s.told(election.Membership{Epoch: 1}), answer{masterless: true})
	s.time.Advance(time.Second - 1)
	expect("again", 1, 1)
	s.time.Advance(1)
	expect("after a second", 1, 2)
	s.answered.Rule = twoCopies
	expect("in a group with a rule", 0, 2)
}

func TestStepsOfAnElectionByReports(t *testing.T) {
	for _, c := range []struct {
		at, want step
		a        answer
		p        pause
	}{
		{ask, sendReport, answer{report: true}, none},
		{sendReport, ask, answer{}, soon},
		{sendReport, ask, answer{err: errDisk}, retry},
		{sendReport, register, answer{code: code.ControllerBrokerNeedToBeRegistered}, none},
		{register, askID, answer{code: code.ControllerBrokerIDInvalid, otherStore: true}, none},
	} {
		m := machine{step: c.at}
		p := m.next(c.a, time.Time{})
		check.Equal(t, fmt.Sprint(c.at, c.a), fmt.Sprint(m.step, p), fmt.Sprint(c.want, c.p))
	}
}

// Java's controllers state no format level, and Castor's cannot read their data.
func TestSuccessorsOfJavaControllersHaveLostNothing(t *testing.T) {
	for name, c := range map[string]struct {
		before, after string // The levels that the controllers state.
		errors        int
	}{
		"Java, then Castor":   {"", "3", 0},
		"Java, then Java":     {"", "", 1},
		"Castor, then Castor": {"3", "3", 1},
	} {
		s := newScripted(t)
		s.broker.vitals.Epoch = 5
		tell := func(level string, g election.Membership) {
			a := roleAnswer(g)
			if level != "" {
				a.h[fieldLevel], a.h[fieldQuorumLevel] = level, level
			}
			s.answer(code.ControllerGetReplicaInfo, a)
			check.NoError(t, s.take(t.Context(), ask).err)
		}
		tell(c.before, election.Membership{Epoch: 5, SetEpoch: 3, Master: 1})
		tell(c.after, election.Membership{})
		tell(c.after, election.Membership{})
		check.Equal(t, name+": errors", s.logs.FilterLevelExact(zap.ErrorLevel).Len(), c.errors)
		check.Equal(t, name+": notes", s.logs.FilterMessageSnippet("new controllers").Len(), 1-c.errors)
	}
}

func TestReportThatIsWithheldDuringTheWaitIsNotSent(t *testing.T) {
	s := newScripted(t)
	s.told(record(9, 6, 3, 0))
	check.NoError(t, s.saveRole())
	var looks atomic.Int32
	s.cfg.Election.Report = func() election.Report {
		first := looks.Add(1) == 1
		if first {
			s.Look()
			return election.Report{Sealed: 5}
		}
		return election.Report{Sealed: 6, Withheld: true}
	}
	before := len(s.requests(code.ControllerElectMaster))
	check.NoError(t, s.sendReport(t.Context()).err)
	check.Equal(t, "looks", looks.Load(), 2)
	check.Equal(t, "reports", len(s.requests(code.ControllerElectMaster)), before)
}
