package member

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// maxDeafness is how long a broker keeps up its heartbeats although it reads no answer to them.
	maxDeafness = 10 * time.Second
	// crowdedTimeout is the silence that an overloaded broker asks the controllers to bear. Any of its
	// goroutines can be a second late, and its successor would get the same load. The end of its process
	// is still noticed at once, by its connection.
	crowdedTimeout = 5 * time.Second
)

// heartbeat is BROKER_HEARTBEAT.
type heartbeat struct {
	header.BrokerHeartbeatRequest
	healthy bool
	torn    bool
	life    int64
	address addressReport
}

// AppendFields implements header.Appender.
func (h *heartbeat) AppendFields(w *header.Writer) {
	h.BrokerHeartbeatRequest.AppendFields(w)
	w.Int("incarnation", h.life) // so that a controller that knows another one, from a registration that came late, says so
	h.address.appendFields(w)
	if h.torn {
		w.Bool("torn", true)
	}
	if !h.healthy {
		w.Bool("healthy", false) // an ext field of ours; who does not know it takes a broker that sends for a healthy one
	}
}

func (m *Member) heartbeat() *heartbeat {
	v := m.replica.Vitals()
	return &heartbeat{header.BrokerHeartbeatRequest{
		ClusterName: m.cfg.Cluster, BrokerAddr: m.cfg.Addr, BrokerName: m.cfg.Name, BrokerID: header.Some(m.ID()),
		Epoch: header.Some(v.Epoch), MaxOffset: header.Some(v.MaxOffset), ConfirmOffset: header.Some(v.ConfirmOffset),
		HeartbeatTimeoutMillis: header.Some(m.heartbeatTimeout().Milliseconds()),
		ElectionPriority:       header.Some(m.cfg.Priority()),
	}, v.Healthy && !m.promotionBlocked.Load(), m.isTorn(), m.Life(), m.reportAddress()}
}

func (m *Member) heartbeatTimeout() time.Duration {
	if m.cfg.Crowded != nil && m.cfg.Crowded() {
		return max(m.cfg.HeartbeatTimeout, crowdedTimeout)
	}
	return m.cfg.HeartbeatTimeout
}

// beat sends heartbeats to every controller, from the registration on, and while no leader can take that.
func (m *Member) beat(ctx context.Context) error {
	for range lifecycle.Ticks(ctx, m.clk, m.cfg.HeartbeatPeriod, m.urgent) {
		if !m.registered.Load() && !m.AwaitsRole() {
			continue
		}
		for _, addr := range m.quorum.addrs() {
			if !m.takeTurn(addr) {
				m.beatUnasked(addr)
				continue
			}
			m.work.Go("heartbeat", func(ctx context.Context) error {
				defer m.endTurn(addr)
				m.beatOnce(ctx, addr)
				return nil
			})
		}
	}
	return nil
}

// beatUnasked sends a heartbeat that wants no answer, while an earlier one still waits for its own.
// An overloaded broker reads its answers late, and must not be taken for dead meanwhile. One that has
// read none for maxDeafness cannot learn of elections, so it lets the controllers replace it.
func (m *Member) beatUnasked(addr string) {
	answered := m.answeredAt.Load()
	if answered == nil || m.clk.Now().Sub(*answered) > maxDeafness {
		return
	}
	// The heartbeat that waits for its answer reports a failure of the connection.
	_ = m.quorum.client.TryOneway(addr, code.BrokerHeartbeat, m.withLevel(m.heartbeat()), nil)
}

// takeTurn tells whether no heartbeat to addr is on its way, and says that one is.
func (m *Member) takeTurn(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.beating[addr] {
		return false
	}
	m.beating[addr] = true
	return true
}

func (m *Member) endTurn(addr string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.beating, addr)
}

// beatOnce sends one heartbeat. What the leader says to it, or that it says nothing, is looked into.
func (m *Member) beatOnce(ctx context.Context, addr string) {
	r, err := m.quorum.ask(ctx, addr, code.BrokerHeartbeat, m.withLevel(m.heartbeat()), nil)
	if err == nil {
		m.answeredAt.Store(new(m.clk.Now()))
		m.stopIfFenced(r)
		m.noteChosenEpoch(r)
		if id, ok := r.Ext(fieldControllerID); ok {
			m.quorum.identify(addr, id)
		}
	}
	switch {
	case addr != m.quorum.current() || ctx.Err() != nil:
	case err != nil:
		m.quorum.replace(addr, "", err)
		m.Look()
	case code.Response(r.Code) == code.ControllerBrokerNeedToBeRegistered:
		m.unknown.Store(true)
		m.Look()
	}
}
