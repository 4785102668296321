// Package readiness decides whether a replica should get clients, and acts on a lost master.
//
// A replica becomes ready when it has joined its group. It stays ready through a failover, and
// while the whole group has no master or is below its minimum. It becomes unready when clients would
// be better served by another replica, or when it cannot know. It then dismisses the clients that a
// load balancer can move. Until they have moved, their requests take a detour through a replica
// that has a working master, if there is one.
//
// Nothing here affects what is confirmed or who is elected, so a wrong verdict loses no message.
//
//	monitor.go  the driver
//	joined.go   the condition for becoming ready
//	judge.go    the conditions for staying ready (pure)
//	currency.go for how long the replica may have missed changes
//	survey.go   the questions to the controllers and the other replicas
//	detour.go   the choice of a detour
//	disk.go     the test of a troubled replica's disk
//	dismiss.go  the schedule of dismissals (pure)
package readiness

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/ha"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

const (
	// tickInterval is the time between two checks. A check of a healthy replica reads only memory.
	tickInterval = 250 * time.Millisecond
	// electionTime is the part of a failover that follows the controllers' heartbeat timeout.
	electionTime = time.Second
)

// Deps holds the dependencies of a Monitor.
type Deps struct {
	Config func() *conf.Broker
	HA     ha.Mode
	Log    *zap.Logger
	// Active reports whether this broker runs the services of a master.
	Active func() bool
	// Peers asks the controllers for the addresses of the other replicas.
	Peers func(context.Context) ([]string, error)
	// Ask returns the Report of another replica. See AskWith.
	Ask func(ctx context.Context, addr string) (Report, error)
	// Abort resets the connection to another replica, and fails the requests that wait on it.
	Abort func(addr string)
	// Dismiss makes the clients that arrived before a time connect again. It is repeated, and is
	// called with the zero time to end that. It returns the number of newly dismissed connections.
	Dismiss func(before time.Time) int
	// WriteDisk returns once a small write to the store's disk has succeeded or failed. It may be nil.
	WriteDisk func()
	// Exposed returns an error while this replica refuses clients for its weak protection. It may be nil.
	Exposed func() error
	// Holds returns an error while this broker holds the requests of its clients. It may be nil.
	Holds func() error
	// Refused returns an error while the name servers refuse this broker. It may be nil.
	Refused func() error
	// Applied returns the end of the log that this replica has applied.
	Applied func() int64
	// MasterGone reports whether a slave knows that its master is down, and not just out of its reach.
	MasterGone func() bool
	// LeaseEnded is called when Unconfirmed has exceeded auth.Lease.
	LeaseEnded func()
}

// Monitor tracks the readiness of one broker. Its methods are safe for concurrent use.
type Monitor struct {
	deps Deps
	wake lifecycle.Signal

	joined    atomic.Bool // The broker has been ready.
	bypassed  atomic.Bool // See Bypassed.
	dismissed atomic.Int64
	// unconfirmed is the result of Unconfirmed.
	unconfirmed atomic.Int64

	schedule schedule // Owned by Run.

	mu       sync.Mutex
	judge    judge
	currency currency
	verdict  error // The judge's last result.
	survey   survey
	probe    question // The test of the disk.
	detour   string   // The replica through which requests reach the master; empty for none.
}

// New returns a monitor that only checks whether the broker has joined its group, until Run is called.
func New(d Deps) *Monitor { return &Monitor{deps: d, wake: lifecycle.NewSignal()} }

// Run checks the replica until ctx ends.
func (m *Monitor) Run(ctx context.Context) error {
	if c := m.deps.Config(); !c.EnableControllerMode && !c.IsSlave() {
		<-ctx.Done() // A master by configuration has no rival.
		return nil
	}
	g := lifecycle.New(ctx)
	for range lifecycle.Ticks(ctx, clock.Real{}, tickInterval, m.wake) {
		hadLease := m.Unconfirmed() <= auth.Lease
		m.dismiss(cmp.Or(m.step(g), m.exposed(), m.drained()) != nil)
		if hadLease && m.Unconfirmed() > auth.Lease {
			m.deps.LeaseEnded()
		}
	}
	return g.Stop()
}

// step judges the replica, and starts the questions that are due.
func (m *Monitor) step(g *lifecycle.Group) error {
	keys := m.deps.Config()
	joinErr := m.checkJoined()
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	v := view{working: true, inSync: joinErr == nil}
	if keys.EnableControllerMode {
		role := m.deps.HA.Role()
		v = m.viewLocked(role, now)
		m.askLocked(g, role, v.working, now)
		m.chooseDetourLocked(role, now)
	}
	m.confirmLocked(v, keys.EnableControllerMode, now)
	timeout := time.Duration(keys.ControllerHeartBeatTimeoutMills)*time.Millisecond + electionTime
	verdict := m.blameDiskLocked(m.judge.step(v, timeout, now))
	m.probeDiskLocked(now)
	switch {
	case errors.Is(verdict, errDiskHangs):
		if !errors.Is(m.verdict, errDiskHangs) {
			m.deps.Log.Error("this replica is not ready, because its disk hangs")
		}
	case verdict != nil && m.verdict == nil && m.joined.Load():
		m.deps.Log.Warn("this replica is no longer ready; check its links to the other replicas and the controllers",
			zap.Error(verdict))
	case verdict == nil && m.verdict != nil:
		m.deps.Log.Info("the problem that made this replica unready is over")
	}
	m.verdict = verdict
	return verdict
}

// workingLocked computes view.working.
func (m *Monitor) workingLocked(role *ha.Role) bool {
	if role.IsMaster {
		return m.deps.Active() && m.deps.HA.CheckSend() == nil
	}
	return m.deps.HA.HearsMaster() && !m.survey.masterReport(role).Unready
}

func (m *Monitor) viewLocked(role *ha.Role, now time.Time) view {
	assigned := m.deps.HA.Assigned()
	self := m.deps.HA.ReplicaID()
	set := assigned.SyncStateSet
	if r := m.survey.masterReport(role); r.SetEpoch > assigned.SetEpoch { // The controllers may be out of reach.
		set = r.SyncStateSet
	}
	// A report from before this replica lost its master stays until a question has timed out, and
	// must not count.
	hasBetterMaster := func(p *peer) bool { return !p.hadMaster && p.report.hasBetterMaster(role) }
	return view{
		working:       m.workingLocked(role),
		inSync:        role.IsMaster || m.deps.Config().MayBeLearner() || slices.Contains(set, self),
		peerHasMaster: slices.ContainsFunc(m.survey.peers, hasBetterMaster),
		informed:      now.Sub(m.survey.informed) < informedFor,
		otherMaster:   assigned.Master != 0 && assigned.Master != self,
		allPeersKnown: m.survey.complete(),
	}
}

func hasGroupAddress(c *conf.Broker) bool { return c.GroupAddress != "" || c.NamedGroupAddresses != "" }

// dismiss moves the clients of an unready replica. Without a groupAddress they would only return.
func (m *Monitor) dismiss(unready bool) {
	before, due := m.schedule.step(unready && hasGroupAddress(m.deps.Config()), time.Now())
	if !due {
		return
	}
	if n := m.deps.Dismiss(before); n > 0 {
		m.dismissed.Add(int64(n))
		m.deps.Log.Warn("this replica is not ready, so clients are told to connect to groupAddress again",
			zap.Int("connections", n))
	}
}

func (m *Monitor) checkJoined() error {
	err := checkJoined(m.deps.HA, m.deps.Active(), m.deps.Config().MayBeLearner())
	if err == nil {
		m.joined.Store(true)
	}
	return err
}

func (m *Monitor) lastVerdict() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.verdict
}

// Ready returns the reason why the broker should get no clients, or nil.
func (m *Monitor) Ready() error {
	if m.joined.Load() {
		return cmp.Or(m.exposed(), m.drained(), m.lastVerdict(), m.Holds(), m.Refused())
	}
	return cmp.Or(m.Trouble(), m.drained(), m.Holds(), m.Refused())
}

// Trouble is Ready without timeout: it also returns an error during a failover. A drain, Holds and
// Refused are no trouble.
func (m *Monitor) Trouble() error {
	joinErr := m.checkJoined()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.blameDiskLocked(cmp.Or(m.exposed(), joinErr, m.verdict))
}

// IsCutOff reports whether this replica is unready and reaches no working master, not even on a detour.
func (m *Monitor) IsCutOff() bool {
	role := m.deps.HA.Role()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.verdict != nil && !m.workingLocked(role) && m.detour == ""
}

var errDrained = errors.New("this replica's host is drained")

// drained keeps clients away from a drained host, unless its replica has to be master.
func (m *Monitor) drained() error {
	if ha.Drained(m.deps.Config()) && !m.deps.HA.Role().IsMaster {
		return errDrained
	}
	return nil
}

func (m *Monitor) exposed() error { return callIfSet(m.deps.Exposed) }

// Holds returns an error while the broker holds the requests of its clients.
func (m *Monitor) Holds() error { return callIfSet(m.deps.Holds) }

// Refused returns an error while the name servers refuse the broker.
func (m *Monitor) Refused() error { return callIfSet(m.deps.Refused) }

func callIfSet(check func() error) error {
	if check == nil {
		return nil
	}
	return check()
}

// Dismissed returns the number of connections that have been dismissed.
func (m *Monitor) Dismissed() int64 { return m.dismissed.Load() }

// KnownPeers returns the number of other replicas that the controllers last listed.
func (m *Monitor) KnownPeers() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.survey.peers)
}

func (m *Monitor) checkSoon() {
	m.wake.Send()
}

// Peers returns the addresses of the other replicas that the controllers last listed.
func (m *Monitor) Peers() (addrs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.survey.peers {
		addrs = append(addrs, p.addr)
	}
	return addrs
}
