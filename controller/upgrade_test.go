package controller

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestOnlyTheOperatorFinishesAnUpgrade(t *testing.T) {
	s := newSimulation(t, 1, 3)
	leader, other := s.hosts[0], s.hosts[2]
	run := func() {
		for range 3 * electionTicks {
			s.step()
		}
	}
	finish := func(h *simHost, checkOnly bool, want string, level format.Level) {
		t.Helper()
		got := "no answer"
		u := upgradeRequest{format.Current, checkOnly, func(err error) { got = fmt.Sprint(err) }}
		h.node.post(func() { h.node.queueUpgrade(u) })
		run()
		state := leader.node.state
		if g := state.Group(testGroup); !strings.Contains(got, want) || max(state.quorum.Level, g.Level) != level {
			t.Fatalf("got %q at levels %d and %d, want %q at %d", got, state.quorum.Level, g.Level, want, level)
		}
	}
	other.outdated = true
	s.step()
	check.NoError(t, leader.node.rn.Campaign())
	s.converge()
	s.propose(applyAt(1, format.Current), nil)
	finish(leader, false, "controller n2 at n2:1", format.Oldest)
	other.outdated = false
	run()
	s.propose(registerAt(1, format.Current), nil)
	finish(leader, true, "<nil>", format.Oldest)
	finish(other, true, errNotLeader.Error(), format.Oldest)

	s.propose(registerAt(1, format.Oldest), nil) // The request arrives before this is applied.
	finish(leader, false, "replica 1 at host1 of "+testGroup, format.Oldest)
	s.propose(registerAt(1, format.Current), nil)
	other.isolated = true
	run()
	finish(leader, false, "controller n2 at n2:1", format.Oldest)
	other.isolated = false
	run()
	finish(leader, false, "<nil>", format.Current)
	check.Equal(t, "level of the group", other.node.state.Group(testGroup).Level, format.Current)
	other.isolated = true
	run()
	finish(leader, false, "<nil>", format.Current)

	leader.isolated = true
	s.propose(&Join{}, nil)
	finish(leader, false, errNotLeader.Error(), format.Current)
}

func TestFirstMasterBringsItsLevel(t *testing.T) {
	for name, c := range map[string]struct {
		quorum, supported, stored, want format.Level
		end                             int64
		known                           uint64
	}{
		"a new group":                  {quorum: 4, supported: 4, want: 4},
		"under a quorum of level 4":    {quorum: 4, supported: 5, want: 4},
		"under an unfinished quorum":   {quorum: 3, supported: 4, want: 3},
		"of an earlier release":        {quorum: 4, supported: 3, want: 3},
		"a forgotten unfinished group": {quorum: 4, supported: 4, end: 9, want: 3},
		"a forgotten finished group":   {quorum: 4, supported: 4, end: 9, stored: 4, want: 4},
		"an emptied replica":           {quorum: 4, supported: 4, known: 7, want: 3},
	} {
		s := &sealing{T: t, state: NewState(), now: time.Unix(1_700_000_000, 0)}
		s.table = NewLiveness(s.now)
		replica := storeAt(1)
		replica.Level = c.supported
		for _, command := range []Command{&raiseQuorum{c.quorum}, applyAt(1, c.supported), replica} {
			s.apply(command)
		}
		s.group().ID, s.group().MasterEpoch, s.group().Rule = c.known, 1, s.group().Replicas[1].rule()
		s.report(1, c.end, func(r *election.Report) { r.Level = c.stored })
		logged := s.tally().promote(election.Verdict{Complete: []int64{1}}, FromRest)
		check.Equal(t, name, s.apply(logged).Group.Level, c.want)
		check.Equal(t, name+": quorum", s.state.quorum.Level, c.quorum)
	}
}

func TestOnlyANewQuorumStartsAtTheCurrentLevel(t *testing.T) {
	t.Parallel()
	check.Equal(t, "a new quorum", alone(t, nil, nil).Status().Level, format.Current)
	f := alone(t, NewState(), nil)
	for _, bad := range []string{"[", "{}", `{"level":200}`, `{"level":260}`} {
		f.wantCode(bad, f.send(code.FinishUpgrade, "", bad), code.InvalidParameter)
	}
	check.Equal(t, "an existing quorum", f.Status().Level, format.Oldest)
}

func TestABrokerThatStartsWithANewQuorumIsNotTakenForAnOldOne(t *testing.T) {
	s := newSimulation(t, 1, 3)
	leader := s.hosts[0].node
	s.step()
	check.NoError(t, leader.rn.Campaign())
	for i := 0; i < 100 && leader.state.Group(testGroup) == nil; i++ {
		leader.start(applyAt(1, format.Current), waiter{done: func(Result, error) {}})
		s.step()
		if leader.leading && leader.state.quorum.level() < format.Oldest {
			leader.start(applyAt(1, format.Current), waiter{done: func(Result, error) {}})
		}
	}
	check.Equal(t, "the broker's level", leader.state.Group(testGroup).Replicas[1].Level, format.Current)
}

func TestLateFounderDoesNotFinishAnUpgrade(t *testing.T) {
	s := newSimulation(t, 1, 3)
	s.step()
	check.NoError(t, s.hosts[0].node.rn.Campaign())
	s.converge()
	s.propose(applyAt(1, format.Current), nil)
	s.converge()
	check.Equal(t, "a follower would raise the level", s.hosts[1].node.founding, false)
}

func TestANewQuorumStartsAtTheCurrentLevelAfterARestart(t *testing.T) {
	s := newSimulation(t, 1, 3)
	for range 3 {
		s.step()
	}
	for _, h := range s.hosts {
		check.Equal(t, h.ID+" has a log", h.node.Store.empty(), false)
		check.Equal(t, h.ID+" has a level", h.node.state.quorum.Level, 0)
		s.crash(h)
		s.start(h)
	}
	s.converge()
	check.Equal(t, "the level", s.hosts[0].node.state.quorum.Level, format.Current)
}

func TestRefusedStorageIsNotChanged(t *testing.T) {
	cfg, state := testConf(t, freeAddrs(t, 1), 0), NewState()
	state.quorum.Level = format.Current + 1
	install(t, cfg, state)
	path := filepath.Join(cfg.ControllerStorePath, storageFile)
	before := check.Must(os.ReadFile(path))
	store := check.Must(openStorage(cfg.ControllerStorePath))
	_, err := newNode(nodeConfig{Self: Member{ID: "n0"}, Store: store})
	check.NoError(t, store.close())
	check.Equal(t, "refused by name", errors.Is(err, format.ErrUnsupported), true)
	check.Equal(t, "unchanged", bytes.Equal(before, check.Must(os.ReadFile(path))), true)
}
