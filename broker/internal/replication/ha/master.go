package ha

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

var errTooFewInSync = code.New(code.SystemError, "in-sync replicas not enough")

// Master is the Mode of an ASYNC_MASTER or SYNC_MASTER. Its file need not mention slaves, so it
// behaves as Standalone, without a replication port, until a slave asks for that port. A store that
// has had a slave opens it at the start.
type Master struct {
	Standalone
	node *replica.FixedMaster
	port atomic.Int32 // The replication port; 0 until it is bound.

	doubt   atomic.Pointer[tailDoubt] // See CheckTail.
	foreign atomic.Pointer[error]     // See checkOrigin.

	followers followers // After the start, only watchSlaves uses it.

	termMu  longlock.Mutex // Orders the replacement of the term with Leave.
	leaving bool

	mu      sync.Mutex
	bound   chan net.Listener // Passes the listener to Run.
	stopped bool
}

func newMaster(cfg Config) (_ Mode, err error) {
	keys := cfg.Conf()
	if cfg.Store.Joining() {
		return nil, errors.New("brokerRole: this store has not copied the whole log of its master yet")
	}
	m := &Master{Standalone: Standalone{newRoles(cfg)}, bound: make(chan net.Listener, 1)}
	m.loadGroup()
	m.followers, err = m.savedFollowers()
	if err != nil {
		return nil, err
	}
	// No other server can judge the store of a master. That of a single broker is no other group's,
	// even if a replica has run at this address meanwhile.
	wasReplicated := m.followers != nil || cfg.Marks.AreInStore()
	if err := cfg.Marks.Doubt(); err != nil && wasReplicated {
		return nil, err
	}
	m.saveOwnGroup()
	rule := func() replica.Quorum { return quorumOf(cfg.Conf()) }
	m.node, err = replica.NewFixedMaster(m.fixedNodeConfig(), rule, cfg.Store, cfg.FS, cfg.Log.Named("replica"))
	expectsSlaves := keys.BrokerRole == "SYNC_MASTER" || keys.TotalReplicas > 1 || keys.EnableJavaReplication
	needsPort := expectsSlaves || m.followers != nil
	if err == nil && needsPort {
		err = m.OpenPort()
	}
	if rule().Copies > 1 {
		return m, err
	}
	if keys.BrokerRole == "SYNC_MASTER" || keys.InSyncReplicas > 1 {
		cfg.Log.Warn("sends wait for no slave; that needs brokerRole=SYNC_MASTER without inSyncReplicas=1")
	}
	if err != nil {
		cfg.Log.Warn("replication could not be started, so no slave can follow this broker", zap.Error(err))
	}
	if m.node == nil {
		return &m.Standalone, nil
	}
	return m, nil
}

// quorumOf returns the number of copies that the keys of a master ask for.
func quorumOf(c *conf.Broker) replica.Quorum {
	q := replica.Quorum{
		Copies: 1, MinCopies: 1, MaxGap: int64(c.HaMaxGapNotInSync),
		MaxLag: millis(min(c.SlaveTimeout, c.SyncFlushTimeout)), // The store would blame the disk.
	}
	if c.BrokerRole != "SYNC_MASTER" {
		return q
	}
	minimum := max(1, int(c.MinInSyncReplicas))
	switch {
	case c.InSyncReplicas == 0:
		q.Copies = max(2, minimum)
		q.MinCopies = minimum
		q.MaxLag /= 2 // A send that waits for a slave which has stopped then succeeds within its timeout.
	case c.EnableAutoInSyncReplicas:
		q.Copies = int(c.InSyncReplicas)
		q.MinCopies = minimum
	default:
		q.Copies = int(c.InSyncReplicas)
		q.MinCopies = int(c.InSyncReplicas)
	}
	return q
}

// refusesEarly reports whether a send that cannot get its copies is refused rather than stored.
func refusesEarly(c *conf.Broker) bool {
	return c.InSyncReplicas == 0 || c.EnableAutoInSyncReplicas || c.EnableSlaveActingMaster
}

// OpenPort binds the replication port, unless it is bound already.
func (m *Master) OpenPort() error {
	if err := m.CheckGroup(); err != nil { // Its slaves then regard it as away.
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.Replicated() || m.stopped {
		return nil
	}
	keys := m.cfg.Conf()
	l, err := netw.Listen(m.cfg.Net, joinHostPort(keys.BindAddress, max(0, int(keys.HaListenPort))))
	if err != nil {
		return fmt.Errorf("listen for slaves on haListenPort: %w", err)
	}
	m.port.Store(int32(l.Addr().(*net.TCPAddr).Port))
	m.cfg.Store.Integrity.SetPeers(m.fetchRecords)
	m.bound <- l
	return nil
}

// Run implements Mode.
func (m *Master) Run(ctx context.Context) error {
	if m.CheckGroup() != nil {
		if err := m.awaitOwnSlave(ctx); ctx.Err() != nil {
			return m.Close()
		} else if err != nil {
			return errors.Join(err, m.Close())
		}
	}
	g := lifecycle.New(ctx)
	if m.cfg.Conf().EnableSlaveActingMaster {
		g.Go("acting masters", m.watchActing)
	}
	g.Go("redundancy", m.watchSlaves)
	select {
	case l := <-m.bound:
		g.Go("replication", func(ctx context.Context) error { return m.node.Serve(ctx, l) })
		<-g.Context().Done()
	case <-g.Context().Done():
	}
	return errors.Join(g.Stop(), m.Close())
}

// Close releases a replication port that is not being served. Run calls it when it returns.
func (m *Master) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.stopped = true
	if len(m.bound) > 0 {
		return (<-m.bound).Close()
	}
	return nil
}

// watchSlaves saves the ids of the slaves, and logs each change in the meaning of an acknowledgement.
func (m *Master) watchSlaves(ctx context.Context) error {
	var last Guarantee
	saved := true
	for clock.Sleep(ctx, clock.Real{}, redundancyInterval) {
		err := m.noteFollowers()
		m.saveOwnGroup(slices.Collect(maps.Keys(m.followers))...)
		if err != nil && saved {
			m.cfg.Log.Warn("cannot save the ids of the slaves; retrying", zap.Error(err))
		}
		saved = err == nil
		g := m.Status().Guarantee
		if g == last || !m.Replicated() {
			continue
		}
		log := m.cfg.Log.Info
		if g.InSync < last.InSync || g.BelowMinimum() {
			log = m.cfg.Log.Warn
		}
		log("slaves in sync", zap.Int("slaves", g.InSync-1), zap.Stringer("acknowledged", g))
		last = g
	}
	return nil
}

// Leave ends the term and waits until the slaves have the whole log, so that any of them can be
// made master and this broker can follow it.
func (m *Master) Leave(func() bool) {
	m.termMu.Lock()
	defer m.termMu.Unlock()
	m.leaving = true
	term := m.cfg.Journal.Active()
	if term == nil || len(m.node.Status().Acked) == 0 {
		return
	}
	term.SetDraining(true)
	term.Drain()
	term.End()
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if !await(ctx, m.slavesHaveLog) {
		m.cfg.Log.Warn("this master stops before every slave has its whole log; " +
			"the slaves lack its newest messages until it returns")
	}
}

func (m *Master) slavesHaveLog() bool {
	end := m.cfg.Store.Log.Appended()
	m.cfg.Journal.Flush()
	for _, acked := range m.node.Status().Acked {
		if acked < end {
			return false
		}
	}
	return true
}

// CheckSend implements Mode.
func (m *Master) CheckSend() error {
	if !m.node.Enough() && refusesEarly(m.cfg.Conf()) {
		return errTooFewInSync
	}
	return nil
}

// CheckAck returns store.ErrReplicaTimeout for a record that is visible but lacks copies.
func (m *Master) CheckAck() error {
	if !m.node.Replicated() {
		return store.ErrReplicaTimeout
	}
	return nil
}

// Replicated reports whether the replication port is bound.
func (m *Master) Replicated() bool { return m.port.Load() != 0 }

// Status implements Mode.
func (m *Master) Status() Status {
	if !m.Replicated() {
		return m.Standalone.Status()
	}
	keys := m.cfg.Conf()
	s := m.node.Status()
	g := localGuarantee(keys)
	q := quorumOf(keys)
	g.Replicated = true
	g.Master = true
	g.FixedRoles = true
	g.RefusesEarly = refusesEarly(keys)
	g.InSync = len(s.Role.SyncStateSet)
	g.MinInSync = q.MinCopies
	g.Copies = q.Required(g.InSync)
	return Status{Status: s, Guarantee: g, SentBytes: m.node.Sent()}
}

// HAAddr implements Mode.
func (m *Master) HAAddr() string {
	if !m.Replicated() {
		return m.Standalone.HAAddr()
	}
	return joinHostPort(m.cfg.Conf().BrokerIP2, int(m.port.Load()))
}

// HasReplicaAt implements Mode.
func (m *Master) HasReplicaAt(addr netip.Addr) bool { return m.node.HasReplicaAt(addr) }
