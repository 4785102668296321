package readiness

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// askTimeout bounds a question to a replica or to the controllers.
	askTimeout = time.Second
	// A replica with a working master asks that master every calmInterval, and the controllers every
	// peersMaxAge or when the group changes. Any other asks the controllers every troubledInterval.
	calmInterval     = time.Second
	peersMaxAge      = time.Minute
	troubledInterval = 500 * time.Millisecond
	// peerInterval makes a replica without a working master ask the others in each tick. They
	// notice the loss up to a keep-alive later, and their earlier answers must be replaced within
	// holdTime.
	peerInterval = tickInterval / 2
	// informedFor is how long an answer of the controllers counts. It outlasts their own election.
	informedFor = 3 * time.Second
)

// Report is what a replica tells the others about itself. It is the body of the answer to
// EXCHANGE_BROKER_HA_INFO. Apache's brokers send no body, which stands for the zero Report.
type Report struct {
	// Epoch is the master epoch that the replica is in.
	Epoch int32 `json:"masterEpoch"`
	// HasMaster is true for an active master, and for a replica that hears a ready one.
	HasMaster bool `json:"hasMaster"`
	// Unready is true if the replica has found that its clients should go elsewhere.
	Unready bool `json:"unready"`
	// SyncStateSet is the newest set that the replica knows, and SetEpoch is its epoch.
	SyncStateSet []int64 `json:"syncStateSet"`
	SetEpoch     int32   `json:"syncStateSetEpoch"`
	// Applied is the end of the log that the replica has applied.
	Applied int64 `json:"appliedOffset,omitempty"`
}

// hasBetterMaster reports whether the sender has a working master of use to a replica in the given
// role that has none. The followers of a master that does not work have nothing better to offer it.
func (r Report) hasBetterMaster(role *ha.Role) bool {
	reachesOurMaster := r.Epoch == role.Epoch && !role.IsMaster
	masterIsOfUse := r.Epoch > role.Epoch || reachesOurMaster
	return r.HasMaster && !r.Unready && masterIsOfUse
}

// Report describes this replica to another one.
func (m *Monitor) Report() Report {
	role := m.deps.HA.Role()
	assigned := m.deps.HA.Assigned()
	m.mu.Lock()
	defer m.mu.Unlock()
	return Report{
		Epoch: role.Epoch, HasMaster: m.deps.Active() || m.workingLocked(role), Unready: m.verdict != nil,
		SyncStateSet: assigned.SyncStateSet, SetEpoch: assigned.SetEpoch, Applied: m.deps.Applied(),
	}
}

// AskWith returns a Deps.Ask that uses a client.
func AskWith(client *remoting.Client) func(context.Context, string) (Report, error) {
	req := cluster.Request{Code: code.ExchangeBrokerHAInfo, Header: &header.ExchangeHAInfoRequest{}}
	return func(ctx context.Context, addr string) (Report, error) {
		report, err := cluster.Body[Report](cluster.Via(client, askTimeout).Call(ctx, addr, req))
		if err != nil {
			return Report{}, err
		}
		return *report, nil
	}
}

// question is the state of a repeated question. At most one is in flight.
type question struct {
	asked   time.Time // The start of the last one.
	pending bool
}

// begin reports whether the question must be asked now.
func (q *question) begin(interval time.Duration, now time.Time) bool {
	if q.pending || now.Sub(q.asked) < interval {
		return false
	}
	q.asked = now
	q.pending = true
	return true
}

// peer is another replica of the group.
type peer struct {
	question
	addr string

	// These fields hold the outcome of the last question, and are zero if there is none.
	report    Report
	answered  bool
	hadMaster bool // This replica had a working master when the report arrived.
	err       error
}

// down reports whether the peer's port is closed or held by a port keeper.
func (p *peer) down() bool {
	refusal, ok := errors.AsType[*code.Error](p.err)
	heldByKeeper := ok && refusal.Code == code.ServiceNotAvailable
	return heldByKeeper || errors.Is(p.err, syscall.ECONNREFUSED)
}

// survey holds what the controllers and the other replicas have answered.
type survey struct {
	peers []*peer

	controllers question
	informed    time.Time // When the controllers last answered a replica without a working master.
	group       groupVersion
}

// groupVersion changes when the list of peers may have changed.
type groupVersion struct {
	setEpoch int32
	replicas int
}

func (s *survey) find(addr string) *peer {
	if i := slices.IndexFunc(s.peers, func(p *peer) bool { return p.addr == addr }); i >= 0 {
		return s.peers[i]
	}
	return nil
}

// masterReport returns the last report of the role's master about the role's epoch, if there is one.
func (s *survey) masterReport(role *ha.Role) Report {
	if p := s.find(role.MasterAddr); p != nil && p.report.Epoch == role.Epoch {
		return p.report
	}
	return Report{}
}

// complete computes view.allPeersKnown.
func (s *survey) complete() bool {
	return len(s.peers) > 0 && !slices.ContainsFunc(s.peers, func(p *peer) bool { return !p.answered && !p.down() })
}

func (s *survey) setPeers(addrs []string) {
	peers := make([]*peer, len(addrs))
	for i, addr := range addrs {
		peers[i] = s.find(addr)
		if peers[i] == nil {
			peers[i] = &peer{addr: addr}
		}
	}
	s.peers = peers
}

// askLocked starts the questions that are due, and forgets the answers that are not kept current.
func (m *Monitor) askLocked(g *lifecycle.Group, role *ha.Role, working bool, now time.Time) {
	s := &m.survey
	assigned := m.deps.HA.Assigned()
	group := groupVersion{assigned.SetEpoch, assigned.Replicas}
	interval := troubledInterval
	if working {
		s.informed = time.Time{}
		if group == s.group {
			interval = peersMaxAge
		}
	}
	if s.controllers.begin(interval, now) {
		g.Go("controllers", func(ctx context.Context) error {
			m.askControllers(ctx, group)
			return nil
		})
	}
	for _, p := range s.peers {
		switch {
		case working && p.addr != role.MasterAddr:
			p.report = Report{}
			p.answered = false
			p.err = nil
		case working && p.begin(calmInterval, now), !working && p.begin(peerInterval, now):
			g.Go("replica", func(ctx context.Context) error {
				m.askPeer(ctx, p)
				return nil
			})
		}
	}
}

func (m *Monitor) askControllers(ctx context.Context, group groupVersion) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	addrs, err := m.deps.Peers(ctx)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.survey.controllers.pending = false
	if err == nil {
		m.survey.informed = time.Now()
		m.survey.group = group
		m.survey.setPeers(addrs)
	}
}

func (m *Monitor) askPeer(ctx context.Context, p *peer) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	report, err := m.deps.Ask(ctx, p.addr)
	m.mu.Lock()
	defer m.mu.Unlock()
	p.pending = false
	p.report = report
	p.answered = err == nil
	p.err = err
	p.hadMaster = m.workingLocked(m.deps.HA.Role())
	m.chooseDetourLocked(m.deps.HA.Role(), time.Now())
}
