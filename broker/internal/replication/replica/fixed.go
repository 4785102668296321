package replica

import (
	"context"
	"math"
	"net"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store"
)

const (
	// FixedMasterID stands for brokerId 0 in a Role, where 0 means that there is no master.
	FixedMasterID = -1
	// fixedEpoch marks the frames of a group without elections. It is never stored, so controllers
	// that are added later begin with the epoch after the last one in the log.
	fixedEpoch = math.MaxInt32
	// quorumTick is the interval between checks for slaves that lag.
	quorumTick = 100 * time.Millisecond
)

// newFixed returns a Node that needs none of the callbacks for controllers.
func newFixed(cfg Config, st *store.Store, fsys vfs.FS, log *zap.Logger) (*Node, error) {
	cfg.Life = func() int64 { return 0 }
	cfg.Disown = func() error { return nil }
	cfg.Outdated = func() {}
	cfg.AbleChanged = func() {}
	n, err := New(cfg, st, fsys, log)
	if err != nil {
		return nil, err
	}
	n.role = Role{Epoch: fixedEpoch, Master: FixedMasterID}
	n.assigned.Store(&Role{Epoch: fixedEpoch})
	return n, nil
}

// FixedMaster is a Node that is master by configuration. Serve takes the place of Run.
type FixedMaster struct {
	*Node
	rule   func() Quorum
	quorum quorum // Guarded by Node.mu.
}

// NewFixedMaster takes control of the confirm offset of a store that was opened without
// Config.Replicated. rule may return another value at any time.
func NewFixedMaster(
	cfg Config, rule func() Quorum, st *store.Store, fsys vfs.FS, log *zap.Logger,
) (*FixedMaster, error) {
	n, err := newFixed(cfg, st, fsys, log)
	if err != nil {
		return nil, err
	}
	m := &FixedMaster{Node: n, rule: rule}
	m.quorum.Quorum = rule()
	n.leader = NewLeader(0, fixedEpoch, []int64{0}, 0, 1, 0, time.Now())
	n.leader.quorum = &m.quorum
	n.watermark.Store(n.leader.Watermark())
	return m, nil
}

// Serve replicates to the slaves that connect to l until ctx ends, and closes l. Call it once.
func (m *FixedMaster) Serve(ctx context.Context, l net.Listener) error {
	m.cfg.Listener = l
	g := lifecycle.New(ctx)
	g.Go("replication port", m.accept)
	g.Go("repair", m.repair)
	for range lifecycle.Ticks(g.Context(), clock.Real{}, quorumTick, m.checkNow) {
		m.mu.Lock()
		end := m.store.Log.End()
		now := time.Now()
		m.quorum.Quorum = m.rule()
		m.leader.trackProgress(end, now)
		m.quorum.tick(m.leader.peers, end, now)
		m.mu.Unlock()
		m.advance()
	}
	_ = l.Close()
	err := g.Stop()
	m.serving.Wait()
	return err
}

// Enough reports whether Quorum.MinCopies replicas are in sync. It takes no lock.
func (m *FixedMaster) Enough() bool { return !m.quorum.short.Load() }

// Replicated reports whether every dispatched record has Quorum.MinCopies copies. It takes no lock.
func (m *FixedMaster) Replicated() bool { return m.store.Dispatched() <= m.quorum.replicated.Load() }

// Status lists the master and the slaves that are in sync as the SyncStateSet.
func (m *FixedMaster) Status() Status {
	s := m.Node.Status()
	s.Enough = m.Enough()
	s.Role = Role{Master: FixedMasterID, SyncStateSet: []int64{0}}
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, p := range m.leader.peers {
		if m.quorum.inSync(id, p) {
			s.Role.SyncStateSet = append(s.Role.SyncStateSet, id)
		}
	}
	slices.Sort(s.Role.SyncStateSet)
	return s
}

// FixedSlave is a Node that is a slave by configuration. Follow takes the place of Run.
//
// It confirms every record that it receives, because the master may have acknowledged any of them.
// It therefore never cuts its log to fit a master that has lost records.
type FixedSlave struct{ *Node }

// NewFixedSlave takes control of the confirm offset of a store that was opened as replicated.
func NewFixedSlave(cfg Config, st *store.Store, fsys vfs.FS, log *zap.Logger) (*FixedSlave, error) {
	n, err := newFixed(cfg, st, fsys, log)
	if err != nil {
		return nil, err
	}
	n.watermark.Store(math.MaxInt64)
	st.Integrity.SetPeers(n.readRemote)
	return &FixedSlave{n}, st.Mended() // No controller relies on this log.
}

// Follow replicates from the master at a client address until ctx ends. Calls must not overlap.
func (s *FixedSlave) Follow(ctx context.Context, addr string) error {
	s.mu.Lock()
	s.role.MasterAddr = addr
	s.mu.Unlock()
	g := lifecycle.New(ctx)
	g.Go("repair", s.repair)
	s.store.Advance()
	(&sink{n: s.Node, role: Role{Epoch: fixedEpoch, MasterAddr: addr}, kept: Unknown}).run(g.Context())
	s.store.Advance()
	return g.Stop()
}
