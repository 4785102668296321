package controller

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"testing/cryptotest"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/testkit/check"
)

// simulation drives real nodes over real storage on one goroutine. The seed determines every
// message delay, fault and election timeout.
type simulation struct {
	t       *testing.T
	rng     *rand.Rand
	hosts   []*simHost
	wanted  []Member
	network []simMessage
	loss    float64
	compact int

	leaders   map[uint64]string    // By term.
	committed map[uint64]*pb.Entry // By index.
	granted   map[string]string    // The check code that was given id 1, by group.
	violation error
}

// simHost is a controller's machine. Its node is nil while the process is down.
type simHost struct {
	Member
	dir      string
	peers    []Member
	node     *node
	isolated bool
	outdated bool             // It supports only format.Oldest.
	checked  uint64           // The last applied index compared with the other hosts.
	answer   chan readmission // For the request to rejoin that is under way, if there is one.
}

type simMessage struct {
	from    *simHost
	info    peerInfo
	addr    string
	msg     *pb.Message
	cluster uint64
}

func newSimulation(t *testing.T, seed uint64, founders int) *simulation {
	cryptotest.SetGlobalRandom(t, seed) // Raft draws its election timeouts from crypto/rand.
	s := &simulation{t: t, rng: rand.New(rand.NewPCG(seed, 0)), leaders: map[uint64]string{},
		committed: map[uint64]*pb.Entry{}, granted: map[string]string{}, compact: snapshotAfter}
	for range founders {
		s.addHost()
	}
	for _, h := range s.hosts {
		h.peers = s.wanted
		s.start(h)
	}
	return s
}

func (s *simulation) violate(text string, args ...any) {
	if s.violation == nil {
		s.violation = fmt.Errorf(text, args...)
	}
}

func (s *simulation) addHost() *simHost {
	id := fmt.Sprint("n", len(s.hosts))
	h := &simHost{Member: Member{id, id + ":1"}, dir: s.t.TempDir()}
	s.wanted = append(slices.Clone(s.wanted), h.Member)
	h.peers, s.hosts = s.wanted, append(s.hosts, h)
	s.t.Cleanup(func() { s.crash(h) })
	return h
}

// reach returns the node at addr if it runs and the network connects it to from.
func (s *simulation) reach(from *simHost, addr string) *node {
	for _, h := range s.hosts {
		if h.Addr == addr && !h.isolated && !from.isolated {
			return h.node
		}
	}
	return nil
}

func (s *simulation) start(h *simHost) {
	if h.node != nil {
		return
	}
	store, err := openMemberStorage(h.dir, false, zap.NewNop())
	check.NoError(s.t, err)
	store.keep, store.file.NoSync = 2, true
	h.node, err = newNode(nodeConfig{
		Self: h.Member, Peers: h.peers, Group: "g", Pending: 100, Store: store, Clock: clock.Real{},
		Log: zap.NewNop(), Seed: s.rng.Uint64(), Compact: s.compact,
		Send: func(_ uint64, addr string, m *pb.Message) {
			info := h.node.info()
			if h.outdated {
				info = peerInfo{levels: format.Range{Min: format.Oldest, Max: format.Oldest}}
			}
			s.network = append(s.network, simMessage{h, info, addr, proto.CloneOf(m), store.cluster.Load()})
		},
		Hello: func(_ context.Context, m Member) (greeting, error) {
			if n := s.reach(h, m.Addr); n != nil {
				return n.greet(raftID(h.ID)), nil
			}
			return greeting{}, errors.New("unreachable")
		},
		Met:    func(c identity.Conflict) { s.violate("%s has met %v", h.ID, c) },
		Rejoin: func(_ context.Context, leader Member) (readmission, error) { return s.rejoin(h, leader) },
	})
	check.NoError(s.t, err)
}

func (s *simulation) crash(h *simHost) {
	if h.node != nil {
		check.NoError(s.t, h.node.Store.close())
		h.node, h.answer = nil, nil
	}
}

// step delivers messages in random order and advances every node by one tick.
func (s *simulation) step() {
	batch := s.network
	s.network = nil
	for _, i := range s.rng.Perm(len(batch)) {
		m := batch[i]
		if s.rng.Float64() < s.loss {
			s.network = append(s.network, m) // Delayed.
			continue
		}
		to := s.reach(m.from, m.addr)
		delivered := to != nil && s.rng.Float64() >= s.loss
		if delivered {
			to.stepFrom(m.cluster, m.msg.GetFrom(), m.info, []*pb.Message{m.msg})
		}
		if m.msg.GetType() == pb.MsgSnap && m.from.node != nil {
			m.from.node.snapshotSent(m.msg.GetTo(), delivered)
		}
	}
	for _, h := range s.hosts {
		if h.node != nil && s.violation == nil {
			s.advance(h)
		}
	}
}

func (s *simulation) advance(h *simHost) {
	n := h.node
	if !n.up.Load() {
		decided, fresh, err := n.tryBegin(s.t.Context(), false)
		if check.NoError(s.t, err); !decided {
			return
		}
		check.NoError(s.t, n.startRaft(fresh))
	}
	if len(n.doubt) > 0 {
		<-n.doubt
		n.compareIDs(s.t.Context())
	}
	for len(n.inbox) > 0 {
		(<-n.inbox)()
	}
	check.NoError(s.t, n.settle())
	if !n.up.Load() {
		return
	}
	n.tick()
	check.NoError(s.t, n.settle())
	s.check(h)
}

// check verifies that a term has one leader and an index one committed entry.
func (s *simulation) check(h *simHost) {
	status := h.node.status.Load()
	if status.Leading {
		if other := s.leaders[status.Term]; other != "" && other != h.ID {
			s.violate("%s and %s both lead term %d", other, h.ID, status.Term)
		}
		s.leaders[status.Term] = h.ID
	}
	for ; h.checked < status.Applied; h.checked++ {
		entries, err := h.node.Store.Entries(h.checked+1, h.checked+2, maxMessage)
		if errors.Is(err, raft.ErrCompacted) {
			continue
		}
		check.NoError(s.t, err)
		e := entries[0]
		other := s.committed[e.GetIndex()]
		if other != nil && (other.GetTerm() != e.GetTerm() || !bytes.Equal(other.GetData(), e.GetData())) {
			s.violate("%s committed another entry at index %d", h.ID, e.GetIndex())
		}
		s.committed[e.GetIndex()] = e
	}
}

// propose gives a command to every node that believes it leads, and calls applied on success.
func (s *simulation) propose(c Command, applied func()) {
	for _, h := range s.hosts {
		if h.node != nil {
			h.node.propose(c, func(res Result, err error) {
				if err == nil && res.Err == nil && applied != nil {
					applied()
				}
			})
		}
	}
}

// converge runs until the wanted members are the voters and have equal states.
func (s *simulation) converge() {
	for i := 0; i < 2000 && s.violation == nil; i++ {
		if i%100 == 30 {
			s.propose(&WantMembers{s.wanted}, nil)
		}
		if s.step(); i%100 == 99 && s.converged() {
			return
		}
	}
	s.violate("the quorum does not converge on %v", s.wanted)
}

func (s *simulation) converged() bool {
	var state []byte
	led := false
	for _, h := range s.hosts {
		if !slices.Contains(s.wanted, h.Member) {
			continue
		}
		n := h.node
		own := n.state.Snapshot()
		if !slices.Equal(n.members(), byID(s.wanted)) || len(n.conf.GetVoters()) != len(s.wanted) ||
			state != nil && !bytes.Equal(state, own) {
			return false
		}
		state, led = own, led || n.leading
	}
	return led
}

// strike performs one random action of an operator, a broker or the environment.
func (s *simulation) strike() {
	h := s.hosts[s.rng.IntN(len(s.hosts))]
	switch s.rng.IntN(12) {
	case 0, 1, 2:
		// As the manual says, a controller is added only after the previous one has joined.
		waiting := func(h *simHost) bool { return h.checked == 0 && slices.Contains(s.wanted, h.Member) }
		if len(s.wanted) < 5 && !slices.ContainsFunc(s.hosts, waiting) {
			s.start(s.addHost())
		}
		s.propose(&WantMembers{s.wanted}, nil)
	case 3:
		if len(s.wanted) > 1 && !slices.ContainsFunc(s.hosts, func(h *simHost) bool { return h.checked == 0 }) {
			s.wanted = slices.DeleteFunc(slices.Clone(s.wanted), func(m Member) bool { return m == h.Member })
		}
		s.propose(&WantMembers{s.wanted}, nil)
	case 4, 5:
		s.crash(h)
	case 6:
		h.isolated = true
	case 7, 8, 9:
		s.heal()
	case 10:
		s.loss = s.rng.Float64() * 0.3
	case 11:
		c := applyN(s.rng.IntN(4))
		c.CheckCode = fmt.Sprint("a:1;", s.rng.Uint64())
		s.propose(c, func() {
			if s.granted[c.Name] != "" {
				s.violate("id 1 of %s was granted twice", c.Name)
			}
			s.granted[c.Name] = c.CheckCode
		})
	}
}

func (s *simulation) heal() {
	s.loss = 0
	for _, h := range s.hosts {
		h.isolated = false
		s.start(h)
	}
}

// simulateMembership grows and shrinks a quorum under faults and returns the first violation.
func simulateMembership(t *testing.T, seed uint64) error {
	s := newSimulation(t, seed, []int{1, 1, 3}[seed%3])
	if s.rng.IntN(2) == 0 {
		s.compact = 3 + s.rng.IntN(10)
	}
	for range 40 {
		for range s.rng.IntN(50) {
			s.step()
		}
		s.strike()
	}
	s.heal()
	s.converge()
	survivor := s.reach(s.hosts[0], s.wanted[0].Addr)
	for name, checkCode := range s.granted {
		if g := survivor.state.Group(name); g == nil || g.Replicas[1].CheckCode != checkCode {
			s.violate("the id granted in %s was lost", name)
		}
	}
	return s.violation
}

// TestMembershipSimulation runs SEEDS seeds from SEED on.
func TestMembershipSimulation(t *testing.T) {
	setting := func(name string, fallback uint64) uint64 {
		if os.Getenv(name) == "" {
			return fallback
		}
		n, err := strconv.ParseUint(os.Getenv(name), 10, 64)
		check.NoError(t, err)
		return n
	}
	first := setting("SEED", 1)
	for i := range setting("SEEDS", 20) {
		t.Run(fmt.Sprint("seed=", first+i), func(t *testing.T) {
			if err := simulateMembership(t, first+i); err != nil {
				t.Error(err)
			}
		})
	}
}
