package controller

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// rejoin sends a request to rejoin, and returns its answer in a later step.
func (s *simulation) rejoin(h *simHost, leader Member) (readmission, error) {
	select {
	case r := <-h.answer:
		h.answer = nil
		if r.Cluster != 0 {
			return r, nil
		}
	default:
	}
	if n := s.reach(h, leader.Addr); n != nil && (h.answer == nil || s.rng.IntN(50) == 0) {
		answer := make(chan readmission, 1)
		h.answer = answer
		n.readmit(raftID(h.ID), func(r readmission, _ error) { answer <- r })
	}
	return readmission{}, errTimeout
}

func (s *simulation) steps(n int) {
	for range n {
		s.step()
	}
}

// roles returns the leader of a settled quorum of three, and its followers.
func (s *simulation) roles() (leader, a, b *simHost) {
	s.converge()
	i := slices.IndexFunc(s.hosts, func(h *simHost) bool { return h.node.leading })
	return s.hosts[i], s.hosts[(i+1)%3], s.hosts[(i+2)%3]
}

func (h *simHost) file() string { return filepath.Join(h.dir, storageFile) }

// fileFaults harm a file, of which old is an earlier content.
var fileFaults = map[string]func(path string, old []byte) error{
	"outdated":       func(path string, old []byte) error { return os.WriteFile(path, old, 0o600) },
	"cut":            func(path string, _ []byte) error { return os.Truncate(path, 12000) },
	"emptied":        func(path string, _ []byte) error { return os.Truncate(path, 0) },
	"damaged":        func(path string, old []byte) error { return os.WriteFile(path, make([]byte, len(old)), 0o600) },
	"removed":        func(path string, _ []byte) error { return os.Remove(path) },
	"folder removed": func(path string, _ []byte) error { return os.RemoveAll(filepath.Dir(path)) },
}

// Only the leader and the victim have an entry. The victim forgets it, and must not elect the third.
func TestMemberRejoinsWithoutLosingAnEntry(t *testing.T) {
	for name, harm := range fileFaults {
		t.Run(name, func(t *testing.T) {
			s := newSimulation(t, 1, 3)
			leader, victim, third := s.roles()
			old := check.Must(os.ReadFile(victim.file()))
			third.isolated = true
			committed := false
			s.propose(applyN(1), func() { committed = true })
			s.steps(5)
			check.Equal(t, "committed", committed, true)
			s.crash(victim)
			s.network = nil
			check.NoError(t, harm(victim.file(), old))
			s.start(victim)
			s.advance(victim)

			leader.isolated, third.isolated = true, false
			s.steps(100)
			check.Equal(t, "the victim takes part", victim.node.up.Load(), false)
			check.Equal(t, "its trouble", victim.node.current().trouble, troubleLost)
			s.crash(victim) // A restart must not bring the file back.
			s.heal()
			s.converge()
			check.NoError(t, s.violation)
			check.Equal(t, "the entry is there", groupAt(victim.node, "group-1") != nil, true)

			s.crash(leader)
			s.steps(100)
			committed = false
			s.propose(applyN(2), func() { committed = true })
			s.steps(5)
			check.Equal(t, "committed with the victim", committed, true)
		})
	}
}

func TestHeartbeatRevealsAnOutdatedFile(t *testing.T) {
	s := newSimulation(t, 1, 3)
	_, victim, _ := s.roles()
	old := check.Must(os.ReadFile(victim.file()))
	s.propose(applyN(1), nil)
	s.steps(5)
	s.crash(victim)
	write(t, victim.file(), old)
	victim.isolated = true
	s.start(victim)
	s.steps(2)
	check.Equal(t, "nobody has told it", victim.node.up.Load(), true)
	s.heal()
	s.converge()
	check.NoError(t, s.violation)
	check.Must(os.Stat(filepath.Join(victim.dir, asideFile)))
}

func TestMembersThatHaveLostTheirLogsFoundNoQuorum(t *testing.T) {
	s := newSimulation(t, 1, 3)
	leader, a, b := s.roles()
	for _, h := range s.hosts {
		s.crash(h)
	}
	check.NoError(t, errors.Join(os.Remove(a.file()), os.RemoveAll(b.dir)))
	s.start(a)
	s.start(b)
	s.steps(50)
	check.Equal(t, "a second quorum runs", a.node.up.Load() || b.node.up.Load(), false)
	s.start(leader)
	s.steps(100)
	check.Equal(t, "a minority has readmitted one", a.node.up.Load() || b.node.up.Load(), false)
}

// Files are lost one at a time, while messages are delayed and members crash or are cut off.
func TestRejoiningUnderFaults(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			s := newSimulation(t, seed, []int{3, 5}[seed%2])
			s.converge()
			for i := range 40 {
				h := s.hosts[s.rng.IntN(len(s.hosts))]
				s.loss = s.rng.Float64() * 0.3
				s.propose(applyN(i), nil)
				s.steps(s.rng.IntN(20))
				whole := !slices.ContainsFunc(s.hosts, func(h *simHost) bool { return !h.node.up.Load() })
				switch action := s.rng.IntN(4); {
				case action < 2 && whole:
					s.crash(h)
					check.NoError(t, os.Remove(h.file()))
					s.start(h)
				case action == 2:
					h.isolated = true
				default:
					s.heal()
				}
			}
			s.heal()
			s.converge()
			check.NoError(t, s.violation)
		})
	}
}

func TestPromiseShowsAnOutdatedFile(t *testing.T) {
	store := open(t, t.TempDir())
	save(t, store, hard(2, 0, 1), nil, entry(1, 2, "a"))
	for _, c := range []struct {
		kind        pb.MessageType
		term, index uint64
		reject      bool
		want        string
	}{
		{pb.MsgAppResp, 2, 1, false, "<nil>"},
		{pb.MsgAppResp, 2, 2, false, "entry 2"},
		{pb.MsgAppResp, 2, 2, true, "<nil>"},
		{pb.MsgAppResp, 1, 2, false, "<nil>"},
		{pb.MsgVoteResp, 2, 0, false, "vote in term 2"},
		{pb.MsgVoteResp, 2, 0, true, "<nil>"},
		{pb.MsgHeartbeatResp, 3, 0, false, "term 3"},
		{pb.MsgPreVote, 3, 0, false, "<nil>"},
	} {
		m := &pb.Message{Type: c.kind.Enum(), Term: &c.term, Index: &c.index, Reject: &c.reject}
		if got := fmt.Sprint(promise{}.with(m).check(store)); !strings.HasSuffix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestLoneControllerNamesItsFileAndTheRemedy(t *testing.T) {
	for _, name := range []string{"cut", "emptied", "damaged", "removed"} {
		s := newSimulation(t, 1, 1)
		h := s.hosts[0]
		s.steps(2)
		s.crash(h)
		check.NoError(t, fileFaults[name](h.file(), check.Must(os.ReadFile(h.file()))))
		for range 2 {
			_, err := openMemberStorage(h.dir, true, zap.NewNop())
			text := fmt.Sprint(err)
			if !errors.Is(err, ErrDamaged) || !strings.Contains(text, h.file()) ||
				!strings.Contains(text, "empty the folder") {
				t.Errorf("%s: got %v", name, err)
			}
		}
	}
}

func TestControllerRejoinsOverTheNetwork(t *testing.T) {
	inVirtualTime(t, testControllerRejoinsOverTheNetwork)
}

func testControllerRejoinsOverTheNetwork(t *testing.T) {
	all := quorum(t, 3, nil)
	lead := leaderOf(t, all)
	victim := all[(slices.Index(all, lead)+1)%3]
	must(t, lead.node, applyN(1))
	check.NoError(t, victim.stop())
	write(t, victim.store.file.Path, []byte("x"))
	again := start(t, victim.cfg.Load())
	check.Eventually(t, "it follows the leader", func() bool {
		return again.Status().Leader.ID != "" && groupAt(again.node, "group-1") != nil
	})

	_, err := again.carrier.rejoin(t.Context(), again.node.Self)
	check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "another member"), true)
	all[slices.Index(all, victim)] = again
	refusal := make(chan error, 1)
	leaderOf(t, all).node.readmit(raftID("stranger"), func(_ readmission, err error) { refusal <- err })
	select {
	case err = <-refusal:
		check.Equal(t, fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "another member"), true)
	case <-time.After(10 * time.Second):
		t.Fatal("a stranger got no answer")
	}
}
