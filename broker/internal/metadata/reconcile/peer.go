package reconcile

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// peer is a broker group that the name servers list. Each has a goroutine, so a group that hangs
// delays no other.
type peer struct {
	name string
	wake lifecycle.Signal
	stop context.CancelFunc

	// Service.mu guards the rest.
	addr        string
	next        chan struct{} // It is closed at the end of an exchange that has not begun yet.
	last        groupView
	seen        uint64 // A root of the group whose entries this broker has.
	err         error  // Of the last exchange.
	root        uint64 // Of the last answer.
	lastForeign foreignVerdict
}

func (p *peer) view(self string, members []string) groupView {
	g := p.last
	g.own = p.name == self
	g.member = slices.Contains(members, p.name)
	return g
}

// addresses chooses a broker of each group of a cluster: the master, or else any that runs. Of the own
// group it chooses only a master that is another broker.
func addresses(info *body.ClusterInfo, clusterName, self, ownAddr string) map[string]string {
	chosen := map[string]string{}
	for name, g := range info.BrokerAddrTable {
		if g.Cluster != clusterName || len(g.BrokerAddrs) == 0 || strings.HasSuffix(name, routeext.StandbySuffix) {
			continue
		}
		id := slices.Min(slices.Collect(maps.Keys(g.BrokerAddrs)))
		addr := g.BrokerAddrs[id]
		isAnotherMaster := id == 0 && addr != ownAddr
		if name != self || isAnotherMaster {
			chosen[name] = addr
		}
	}
	return chosen
}

// findPeers keeps the peers equal to the groups that the name servers list. It asks often after an
// event, and then less and less often, because a new master tells the other groups its address
// itself.
func (s *Service) findPeers(ctx context.Context, background *sync.WaitGroup) {
	for pause, turn := heldInterval, 0; ctx.Err() == nil; turn++ {
		s.mu.Lock()
		ended := s.nextLookUp
		s.nextLookUp = make(chan struct{})
		s.mu.Unlock()
		if servers := s.deps.NameServers(); s.isActive() {
			first := turn % max(len(servers), 1) // A restarted name server may lack groups.
			client := cluster.Via(s.deps.Transport, interval, slices.Concat(servers[first:], servers[:first])...)
			if info, err := client.ClusterInfo(ctx); err == nil {
				s.setPeers(ctx, background, addresses(info, s.deps.Config().BrokerClusterName, s.self, s.deps.Addr))
			}
			s.mu.Lock()
			s.lookedUp = true
			s.mu.Unlock()
			s.viewChanged.Send()
		}
		close(ended)
		if pause = min(2*pause, maxPause); !s.deps.Gate.IsOpen() {
			pause = heldInterval
		}
		clock.Pause(ctx, heldInterval)
		select {
		case <-ctx.Done():
		case <-time.After(pause - heldInterval):
		case <-s.lookUp:
			pause = min(pause, interval)
		}
	}
}

func (s *Service) setPeers(ctx context.Context, background *sync.WaitGroup, listed map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, p := range s.peers {
		// A group that still answers is kept, because a restarted name server may not know it yet.
		stillAnswers := p.err == nil && name != s.self
		if listed[name] == "" && !stillAnswers {
			p.stop()
			delete(s.peers, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		p := s.peers[name]
		if p == nil {
			own, stop := context.WithCancel(ctx)
			p = &peer{name: name, wake: lifecycle.NewSignal(), stop: stop, next: make(chan struct{})}
			p.addr = listed[name]
			p.last.pending = true
			s.peers[name] = p
			background.Go(func() { s.follow(own, p) })
		}
		reachesMaster := p.err == nil && p.last.serving
		if p.addr != listed[name] && !reachesMaster {
			p.addr = listed[name]
			p.wake.Send()
		}
	}
}

// noteAnnouncement starts an exchange at once with a master whose request shows a new address or
// possibly new entries. New entries start none if the last ones could not be adopted, because two
// such groups would ask each other without a pause.
func (s *Service) noteAnnouncement(q question, root uint64) {
	if q.Master == "" || q.Group == s.self {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peers[q.Group]
	if p == nil {
		s.lookUp.Send()
		return
	}
	isUnknownRoot := q.Root != root && q.Root != p.seen
	news := p.err != nil || isUnknownRoot
	stuck := p.last.hasNews || isMismatch(p.err)
	if errors.Is(p.err, errNotJoined) {
		news = q.Root != p.root
	}
	asksBack := news && !stuck
	if p.addr != q.Master || asksBack {
		p.addr = q.Master
		p.wake.Send()
	}
}

// follow repeats the exchange with one group until ctx ends.
func (s *Service) follow(ctx context.Context, p *peer) {
	for backoff := interval; ctx.Err() == nil; {
		s.mu.Lock()
		ended := p.next
		addr := p.addr
		seen := p.seen
		p.next = make(chan struct{})
		s.mu.Unlock()
		pause := interval
		isOwnGroupOfMaster := p.name == s.self && s.deps.Journal.Active() != nil
		if s.isActive() && !isOwnGroupOfMaster {
			a, caughtUp, err := s.exchange(ctx, p.name, addr, seen)
			s.record(p, a, caughtUp, err)
			if backoff = min(2*backoff, maxPause); cluster.Code(err) != code.RequestCodeNotSupported {
				backoff = interval
			}
			pause = backoff
		}
		close(ended)
		if !s.deps.Gate.IsOpen() {
			pause = min(pause, heldInterval)
		}
		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-time.After(pause):
		}
	}
}

func (s *Service) record(p *peer, a answer, caughtUp bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.viewChanged.Send()
	refusal := cluster.Code(err) == code.RequestCodeNotSupported || isMismatch(err)
	if isMismatch(err) && !isMismatch(p.err) {
		s.deps.Log.Warn("definitions cannot be shared with a broker group, so its users, ACLs, topics and consumer "+
			"groups may differ from those here", zap.String("group", p.name), zap.Error(err))
	}
	notJoined := errors.Is(err, errNotJoined) // Such a group has nothing that this one needs.
	if err != nil && !refusal && !notJoined {
		s.lookUp.Send()
	}
	if a.Group == p.name || refusal {
		s.refusing[p.name] = refusal
	}
	p.seen = 0
	p.err = err
	if caughtUp {
		p.seen = a.Root
	}
	p.root = a.Root
	p.last = groupView{
		refuses:  refusal || notJoined,
		hasNews:  a.Group == p.name && !caughtUp && !refusal && !notJoined,
		caughtUp: caughtUp,
		serving:  a.Serving,
		checked:  a.Checked,
	}
}

// isMismatch reports whether an error says that two groups, which both could reconcile, do not accept each other.
func isMismatch(err error) bool {
	return cluster.Code(err) == code.NoPermission || errors.Is(err, errRefusal) || errors.Is(err, errForeign)
}
