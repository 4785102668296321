package ha

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/replication/member"
	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/identity"
)

var errUnconfirmed = errors.New("too few replicas acknowledge the master's messages")

// Controlled is the Mode in which the controller quorum elects the master. It connects a
// member.Member, which talks to the controllers, to a replica.Node, which replicates the log.
type Controlled struct {
	*roles
	member   *member.Member
	node     *replica.Node
	hosts    replicaHosts
	listing  listing
	haPort   int
	assigned atomic.Pointer[replica.Role]
	leaving  atomic.Bool
	aside    aside
	address  atomic.Pointer[Address]
	stated   atomic.Uint64 // The id of the group that the controllers have stated last.
}

// newControlled binds the replication port.
func newControlled(cfg Config) (Mode, error) {
	keys := cfg.Conf()
	l, err := netw.Listen(cfg.Net, joinHostPort(keys.BindAddress, max(0, int(keys.HaListenPort))))
	if err != nil {
		return nil, err
	}
	c := &Controlled{roles: newRoles(cfg), haPort: l.Addr().(*net.TCPAddr).Port}
	c.loadGroup()
	c.assigned.Store(&replica.Role{})
	c.address.Store(&Address{})
	c.aside.wake = lifecycle.NewSignal()
	cfg.Store.SetForkPause(c.pauseAside)
	if cfg.TLS != nil {
		cfg.TLS.TrustRelays(c.hosts.contains)
	}
	c.member = member.New(c.memberConfig(), cfg.Client, c, cfg.FS, cfg.Clock, cfg.Log.Named("member"))
	c.node, err = replica.New(c.nodeConfig(l), cfg.Store, cfg.FS, cfg.Log.Named("replica"))
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return c, nil
}

func (c *Controlled) memberConfig() member.Config {
	keys := c.cfg.Conf()
	return member.Config{
		Cluster: keys.BrokerClusterName, Name: keys.BrokerName, Addr: c.cfg.Addr,
		IdentityFile:     keys.StorePathBrokerIdentity,
		Pod:              pod.Own(),
		Learner:          keys.AsyncLearner,
		HeartbeatTimeout: millis(keys.ControllerHeartBeatTimeoutMills),
		Crowded:          c.cfg.Crowded,
		Joins:            c.cfg.Joins,
		AskPeriod:        millis(keys.SyncBrokerMetadataPeriod),
		Controllers: func() []string {
			addrs, _ := conf.Addrs(c.cfg.Conf().ControllerAddr) // Validated when it was set.
			return addrs
		},
		Priority:   func() int32 { return electionPriority(c.cfg.Conf()) },
		MinInSync:  c.minimumToRegister,
		Placement:  c.placement,
		Torn:       c.cfg.Store.Torn,
		RaiseLevel: c.cfg.Store.RaiseLevel,
		Election: member.Election{
			File: filepath.Join(keys.StorePathRootDir, election.IdentityFile), Report: c.report, Listed: c.listedPeers,
			Departed: c.departedPeers,
			Disown:   c.cfg.Store.Disown, Copies: func() int32 { return int32(c.copies()) },
		},
		Mended: func() {
			if err := c.cfg.Store.Mended(); err != nil { // The next start reports a torn log again.
				c.cfg.Log.Warn("the checkpoint cannot be written, "+
					"so the next start reports a possible loss of CommitLog records again",
					zap.Error(err))
			}
		},
	}
}

func (c *Controlled) nodeConfig(l net.Listener) replica.Config {
	cfg := c.baseNodeConfig()
	cfg.Peers = c.repairPeers
	cfg.HAAddr = c.findPort
	cfg.CaughtUp = c.member.CaughtUp
	cfg.OfGroup = func() bool { return c.member.GroupID() != 0 && c.checkStore() == nil }
	cfg.ID = c.member.ID
	cfg.Life = c.member.Life
	cfg.Listener = l
	cfg.MinInSync = func(*replica.Role) int { return c.minimum() }
	cfg.RegisteredMinInSync = func() int { return int(c.member.MinInSync()) }
	cfg.Copies = c.copies
	cfg.DiskMajority = func() bool { return cfg.SyncFlush() && c.member.KnowsDiskMajority() }
	cfg.Zones = c.zoneRule
	cfg.Electable = true
	cfg.SaveLost = c.cfg.SaveLost
	cfg.Crowded = c.cfg.Crowded
	cfg.MaxLag = func() time.Duration { return millis(c.cfg.Conf().HaMaxTimeSlaveNotCatchup) }
	cfg.Reconfigure = c.reconfigure
	cfg.Outdated = c.member.Look
	cfg.Changed = c.changeRole
	cfg.AbleChanged = func() {
		c.member.Beat()
		c.checkAsideSoon()
	}
	cfg.Disown = func() error {
		if err := c.cfg.Store.Disown(); err != nil {
			return err
		}
		c.member.Disown()
		return nil
	}
	return cfg
}

// Start takes no role: the first comes from the controllers.
func (c *Controlled) Start() error {
	if _, err := c.cfg.FS.Stat(c.storePath(groupFile)); err == nil {
		_ = c.cfg.FS.Remove(c.storePath(groupFile)) // It matters only if the store returns to a fixed role.
	}
	if c.cfg.Store.Log.End() > 0 {
		c.probation.begin()
	}
	return nil
}

// Run implements Mode.
func (c *Controlled) Run(ctx context.Context) error {
	g := lifecycle.New(ctx)
	g.Go("replication", c.node.Run)
	g.Go("controllers", c.member.Run)
	g.Go("roles", c.activate)
	g.Go("preferred leader", c.reclaimMastership)
	g.Go("minimum", c.watchMinimum)
	g.Go("redundancy", c.watchRedundancy)
	g.Go("preferred master", c.returnToPreferred)
	g.Go("wrong clock", c.leaveWrongClock)
	g.Go("group address", c.watchAddress)
	<-g.Context().Done()
	return g.Stop()
}

// Assigned implements Mode.
func (c *Controlled) Assigned() replica.Role { return *c.assigned.Load() }

// BrokerID implements Mode.
func (c *Controlled) BrokerID() (int64, bool) {
	r := c.Role()
	if r.IsMaster {
		return 0, true
	}
	return c.member.ID(), c.mayRegister(r)
}

// mayRegister reports whether a replica may register with the name servers. An empty one waits for
// a master, because the first election of a group waits for every broker that they list.
func (c *Controlled) mayRegister(r *Role) bool {
	if r.Epoch <= 0 {
		return false
	}
	hasMasterOrLog := r.Master != 0 || c.cfg.Store.Log.End() > 0
	return hasMasterOrLog && c.checkStore() == nil
}

// AwaitsRole reports whether this store is of a replica of the group, to which no controller has given a role yet.
func (c *Controlled) AwaitsRole() bool { return c.member.AwaitsRole() && c.checkStore() == nil }

// ReplicaID implements Mode.
func (c *Controlled) ReplicaID() int64 { return c.member.ID() }

// CheckHealth implements Mode.
func (c *Controlled) CheckHealth() error {
	err := cmp.Or(c.cfg.Store.Ill(), c.checkStore(), c.node.Diverged(), c.cfg.Protection.Exposed())
	if err != nil || c.node.Able() {
		return err
	}
	return errUnconfirmed
}

// CheckGroup implements Mode.
func (c *Controlled) CheckGroup() error {
	onProbation := c.probation.check(func() bool { return c.member.Compared() || c.node.Hears() })
	return cmp.Or(c.checkStore(), onProbation)
}

// checkStore returns an error if the store is another group's. The marks decide until the
// controllers have.
func (c *Controlled) checkStore() error {
	if c.member.Compared() {
		return c.member.CheckGroup()
	}
	return cmp.Or(c.member.CheckGroup(), c.cfg.Marks.Doubt())
}

// ElectsByHeartbeats is that of member.Member.
func (c *Controlled) ElectsByHeartbeats() string { return c.member.ElectsByHeartbeats() }

// Replicated returns true.
func (*Controlled) Replicated() bool { return true }

// Status implements Mode.
func (c *Controlled) Status() Status {
	s := c.node.Status()
	g := localGuarantee(c.cfg.Conf())
	g.Replicated = true
	g.Master = s.Master
	g.InSync = len(s.Role.SyncStateSet)
	g.MinInSync = max(c.minimum(), int(c.member.MinInSync()))
	g.Copies = c.copies()
	if rule := s.Role.Rule; !rule.IsZero() {
		g.MinInSync = int(max(c.minimumToRegister(), rule.MinInSync))
		g.Copies = int(rule.Copies)
		g.Sealed = true
		if rule.DiskMajority {
			g.Disks = rule.Disks(g.InSync)
		}
	}
	g.Zones = c.zoneGuarantee(s.Role)
	if n := c.assigned.Load().Replicas; n > 0 { // The node's role does not follow the removal of a replica.
		s.Role.Replicas = n
	}
	return Status{
		Status: s, Guarantee: g, SentBytes: c.node.Sent(), ReceivedBytes: c.node.Received(),
		JavaCopyMs: c.java.CurrentAsOf(), Address: *c.address.Load(), Zones: c.member.Layout().Zones,
		WasInSync: c.member.WasInSync(),
	}
}

// HAAddr implements Mode.
func (c *Controlled) HAAddr() string { return joinHostPort(c.cfg.Conf().BrokerIP2, c.haPort) }

// HasReplicaAt implements Mode.
func (c *Controlled) HasReplicaAt(addr netip.Addr) bool { return c.node.HasReplicaAt(addr) }

// HearsMaster implements Mode.
func (c *Controlled) HearsMaster() bool { return c.node.Hears() }

// RefreshRole implements Mode.
func (c *Controlled) RefreshRole() error {
	c.member.Look()
	return nil
}

// Vitals implements member.Replica.
func (c *Controlled) Vitals() member.Vitals {
	return member.Vitals{
		Epoch: c.node.LastEpoch(), MaxOffset: c.cfg.Store.Log.End(), ConfirmOffset: c.cfg.Store.Confirmed(),
		Healthy: c.CheckHealth() == nil && !c.node.YieldsRole(),
	}
}

// SetRole implements member.Replica.
func (c *Controlled) SetRole(r member.Role) {
	role := replica.Role(r)
	c.assigned.Store(&role)
	c.node.SetRole(role)
	c.syncMinimum()
}

// GroupID implements Mode.
func (c *Controlled) GroupID() uint64 { return cmp.Or(c.member.GroupID(), c.stated.Load()) }

// OtherGroup returns the id of the group that the controllers know, if the store holds another one.
func (c *Controlled) OtherGroup() uint64 {
	if stated := c.stated.Load(); identity.Differ(c.member.GroupID(), stated) {
		return stated
	}
	return identity.Unknown
}

// ObserveGroup implements election.Observer.
func (c *Controlled) ObserveGroup(g *election.Membership) {
	c.stated.Store(g.Group)
	if g.Group == c.member.GroupID() {
		c.cfg.Marks.Hold(g.Group)
	}
	if identity.Differ(c.member.GroupID(), g.Group) {
		c.cfg.Met(identity.Met(c.cfg.Conf().BrokerName, g.Group, slices.Sorted(maps.Values(g.Members))...))
	}
}

// findPort precedes each connection to another replica. A broker of another history may have taken its
// address, and may be master in an epoch of the same number.
func (c *Controlled) findPort(ctx context.Context, addr string) (string, error) {
	port, group, err := cluster.Via(c.cfg.Client, cluster.NoTimeout).ReplicationPeer(ctx, addr)
	if identity.Differ(c.member.GroupID(), group) {
		c.cfg.Met(identity.Met(c.cfg.Conf().BrokerName, group, addr))
		return "", fmt.Errorf("the broker at %s holds the log of another group", addr)
	}
	return port, err
}

// report describes this replica for an election. One that is about to stop should not win it.
func (c *Controlled) report() election.Report {
	r := c.node.Report()
	r.Leaving = c.leaving.Load() || c.cfg.Protection.Barred()
	r.Sick = r.Sick || c.cfg.Protection.Exposed() != nil || c.node.YieldsRole()
	r.Level = c.cfg.Store.Level()
	return r
}

// listedPeers returns the addresses of the other brokers that name servers list for the group.
func (c *Controlled) listedPeers(ctx context.Context) []string {
	listed, _ := c.members(ctx) // Without name servers, only the stores can tell of an earlier group.
	return slices.DeleteFunc(slices.Sorted(maps.Values(listed)), func(addr string) bool { return addr == c.cfg.Addr })
}

func (c *Controlled) departedPeers(ctx context.Context) []string {
	keys := c.cfg.Conf()
	client := cluster.Via(c.cfg.Client, queryTimeout, cluster.SplitAddrs(keys.NamesrvAddr)...)
	return client.DepartedBrokers(ctx, keys.BrokerClusterName, keys.BrokerName)
}

func (c *Controlled) reconfigure(ctx context.Context, want replica.Role, lives map[int64]int64) (replica.Role, error) {
	r, err := c.member.Reconfigure(ctx, member.Role(want), lives)
	if errors.Is(err, member.ErrNotAlive) {
		err = fmt.Errorf("%w: %w", replica.ErrRefused, err)
	}
	if err == nil {
		c.member.Look() // The answer lacks the number of registered replicas.
	}
	return replica.Role(r), err
}

// fetchHAAddr asks a broker for the address of its replication port.
func (l *roles) fetchHAAddr(ctx context.Context, addr string) (string, error) {
	return cluster.Via(l.cfg.Client, cluster.NoTimeout).ReplicationAddr(ctx, addr)
}
