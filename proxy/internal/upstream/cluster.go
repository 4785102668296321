// Package upstream connects a proxy to its cluster. It tracks the master of each replica group,
// caches routes and group settings, and holds requests while a group has no master.
//
//	cluster.go   the table of groups, from the name servers
//	group.go     one group's master, and the watch on its controllers
//	link.go      connections to masters, and retries
//	request.go   requests and their callers
//	stamp.go     the last check of a request, and the identity with which it leaves
//	metadata.go  topics and consumer groups
//	cutoff.go    the verdict that the proxy reaches no master
//	late.go      the limits that keep a repeated write from taking effect late
//
// Clients learn of a new master only when they poll their routes, and name servers learn of it
// after the election. So the proxy polls the controllers itself, and repeats a request at the new
// master. Four rules make that safe:
//
//   - A controller's answer replaces the known master only if it was requested after the previous
//     answer arrived. For controllerTrust, no name server overrules it.
//   - A send or a commit states its deadline and the master's epoch, so that a broker can refuse a
//     copy that arrives after the proxy has given up or turned to another master.
//   - A send that an earlier attempt may have stored is marked, so that the master stores it once.
//   - A new connection of a client's link begins with that client's heartbeat, so a master knows
//     the client before it gets its requests.
package upstream

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/singleflight"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/discovery"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	refreshInterval   = time.Second
	nameServerTimeout = 2 * time.Second
	// forgetAfter is how long a group stays known after the name servers have dropped it.
	forgetAfter = 10 * time.Minute
	// A message costs a proxy several times what it costs a broker, so few links keep up with it.
	processorsPerLink, maxSharedLinks = 4, 8
)

var linkSeed = maphash.MakeSeed()

// ErrUnknownBroker means that the name servers do not list a broker name.
var ErrUnknownBroker = errors.New("cannot find broker")

// Config locates a cluster.
type Config struct {
	NameServers []string
	// AddressServer is empty, or the URL of a list that replaces NameServers once it has been read.
	AddressServer string
	// Controllers overrides the controllers that brokers are configured with.
	Controllers []string
	Access      Access
	// MaxFrame is the size of the largest frame for a broker whose settings the proxy cannot read.
	MaxFrame    int
	ClusterName string
	// OwnClusterOnly leaves the brokers of other clusters alone, which could not prove membership.
	OwnClusterOnly bool
	TLS            *remoting.TLS
	// Refusals, which may be nil, has the ledger to which the links of clients are charged.
	Refusals *limits.Refusals
	// MaxConnections is the setting, or 0. So many clients get a connection to each broker group, whatever the memory.
	MaxConnections int32
	Log            *zap.Logger
}

// Cluster is a proxy's view of the brokers. It is safe for concurrent use.
type Cluster struct {
	// Shared carries the requests that do not depend on a client's session.
	Shared *Link
	// MasterChanges counts new masters, and Held the requests that are waiting for one.
	MasterChanges, Held atomic.Int64
	// ClientLinks counts the connections to brokers that single clients need. See Link.Reserve.
	ClientLinks limits.Budget
	// decoding bounds the decoded bodies of clients' requests. See WhileDecoding.
	decoding *remoting.Decoding

	// pool holds Shared and further links like it. See LinkOf.
	pool []*Link

	cfg          Config
	tasks        *lifecycle.Group
	ctx          context.Context  // That of tasks.
	client       *remoting.Client // For name servers and controllers.
	names        atomic.Pointer[cluster.Client]
	refreshes    singleflight.Group
	refreshFails atomic.Bool
	topics       cache[string, *Topic]
	consumers    cache[consumerKey, *body.SubscriptionGroupConfig]

	mu     sync.RWMutex
	groups map[string]*group
}

// New returns a cluster that has not contacted any server yet.
func New(cfg Config) *Cluster {
	c := &Cluster{
		ClientLinks: limits.NewBudget(limits.ClientLinkKind, limits.NoCeiling, cfg.Refusals),
		decoding:    remoting.NewDecoding(cfg.Refusals),
		cfg:         cfg, client: cfg.TLS.NewClient(nil), groups: map[string]*group{},
	}
	c.client.SignWith(func(h header.Appender, data []byte) header.Appender { return cfg.Access.Own().Sign(h, data) })
	c.names.Store(cluster.Via(c.client, nameServerTimeout, cfg.NameServers...))
	cfg.TLS.AllowForeign(func(addr string) bool { return slices.Contains(c.names.Load().NameServers, addr) })
	c.tasks = lifecycle.New(context.Background())
	c.ctx = c.tasks.Context()
	for range min(max(1, runtime.GOMAXPROCS(0)/processorsPerLink), maxSharedLinks) {
		c.pool = append(c.pool, c.NewLink(remoting.Origin{Language: code.Go, Version: code.Current}, nil))
	}
	c.Shared = c.pool[0]
	c.topics.init(c.tasks, c.loadTopic)
	c.consumers.init(c.tasks, c.loadConsumerGroup)
	return c
}

// LinkOf returns the shared link for a client's sends and acks. A broker reads each connection on one
// processor, so a large proxy needs several. The requests of one client connection keep to one link.
func (c *Cluster) LinkOf(caller *Caller) *Link {
	if caller == nil {
		return c.Shared
	}
	return c.pool[maphash.Comparable(linkSeed, caller.Addr)%uint64(len(c.pool))]
}

// Run follows the name servers until ctx ends. It then waits for the functions that Go has started,
// and closes the connections.
func (c *Cluster) Run(ctx context.Context) error {
	defer c.client.Close()
	for _, l := range c.pool {
		defer l.Close()
	}
	if c.cfg.AddressServer != "" {
		c.followAddressServer(ctx)
	}
	for ; ctx.Err() == nil; clock.Pause(ctx, refreshInterval) {
		err := c.refresh(ctx)
		if err != nil && !c.refreshFails.Load() && ctx.Err() == nil {
			c.cfg.Log.Warn("no name server answers; known routes stay in use", zap.Error(err))
		}
		c.refreshFails.Store(err != nil)
		c.topics.expire()
		c.consumers.expire()
	}
	return c.tasks.Stop()
}

// followAddressServer reads the list of name servers now, and then at intervals in the background.
func (c *Cluster) followAddressServer(ctx context.Context) {
	list := &discovery.List{Source: c.cfg.AddressServer, Lookup: discovery.Fetch, Log: c.cfg.Log}
	refresh := func(ctx context.Context) {
		list.Refresh(ctx)
		if addrs := list.Addrs(); addrs != nil && !slices.Equal(addrs, c.names.Load().NameServers) {
			c.names.Store(cluster.Via(c.client, nameServerTimeout, addrs...))
		}
	}
	refresh(ctx)
	c.Go("address server", func(ctx context.Context) {
		for clock.Pause(ctx, list.Pause(discovery.Interval)) {
			refresh(ctx)
		}
	})
}

// Go runs f in the background. The end of Run ends its context, and after that nothing starts. A panic
// ends only f, so an f that must answer a request contains its panics itself.
func (c *Cluster) Go(name string, f func(context.Context)) {
	c.tasks.Go(name, func(ctx context.Context) error {
		_ = panics.Contain(c.cfg.Log, func() { f(ctx) })
		return nil
	})
}

// Ready returns an error until a broker is known.
func (c *Cluster) Ready() error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if len(c.groups) == 0 {
		return errors.New("the proxy is not ready to serve clients: the name servers have not listed a broker yet")
	}
	return nil
}

// Trouble is Ready, and also fails while the proxy serves only the routes that it knows already.
func (c *Cluster) Trouble() error {
	if c.refreshFails.Load() {
		return errors.New("the proxy reaches no name server, and serves only the routes that it knows already")
	}
	return c.Ready()
}

// Brokers returns the sorted broker names of the configured cluster, or all if it has none.
func (c *Cluster) Brokers() (names []string) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for name, g := range c.groups {
		if g.clusterName == c.cfg.ClusterName {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		names = slices.Collect(maps.Keys(c.groups))
	}
	slices.Sort(names)
	return names
}

// Healthy reports whether a broker is not silent, and no request to it has failed recently.
func (c *Cluster) Healthy(broker string) bool {
	g := c.lookup(broker)
	if g == nil {
		return true
	}
	m := g.master.Load()
	return m.healthy() && !m.silent.Load()
}

// Silent reports whether a broker's master is known to be down or to hang. One that only refuses
// requests, for example because its disk is full, is not.
func (c *Cluster) Silent(broker string) bool {
	g := c.lookup(broker)
	return g != nil && g.master.Load().silent.Load()
}

// Probe begins to find out whether a broker is silent.
func (c *Cluster) Probe(broker string) {
	if g := c.lookup(broker); g != nil {
		g.probe(g.master.Load())
	}
}

func (c *Cluster) lookup(broker string) *group {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.groups[broker]
}

// group returns a group, which is watched from then on.
func (c *Cluster) group(ctx context.Context, broker string) (*group, error) {
	g := c.lookup(broker)
	// The first refresh may have begun before the broker registered.
	for i := 0; g == nil && i < 2; i++ {
		if err := c.refresh(ctx); err != nil {
			return nil, err
		}
		g = c.lookup(broker)
	}
	if g == nil {
		return nil, fmt.Errorf("%w %.200s at the name servers", ErrUnknownBroker, broker)
	}
	g.watched.Do(func() { c.Go("find controllers", func(context.Context) { g.watch() }) })
	return g, nil
}

// refresh reads the table of brokers. Concurrent callers share one request.
func (c *Cluster) refresh(ctx context.Context) error {
	done := c.refreshes.DoChan("", func() (any, error) {
		info, err := c.names.Load().ClusterInfo(c.ctx)
		if err == nil {
			c.update(info)
		}
		return nil, err
	})
	select {
	case result := <-done:
		return result.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (c *Cluster) update(info *body.ClusterInfo) {
	maps.DeleteFunc(info.BrokerAddrTable, func(_ string, b body.BrokerData) bool {
		return c.cfg.OwnClusterOnly && b.Cluster != c.cfg.ClusterName
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, g := range c.groups {
		g.isListed = false
	}
	for name, data := range info.BrokerAddrTable {
		if len(data.BrokerAddrs) == 0 || isStandby(name) {
			continue
		}
		g := c.groups[name]
		if g == nil {
			g = newGroup(c, name)
			c.groups[name] = g
		}
		g.clusterName = data.Cluster
		g.isListed = true
		g.listsMaster = data.BrokerAddrs[0] != ""
		g.listedAt = time.Now()
		g.replicas = slices.Collect(maps.Values(data.BrokerAddrs))
		// Without a master, the lowest replica serves reads and forwards the rest.
		g.setRegistered(data.BrokerAddrs[slices.Min(slices.Collect(maps.Keys(data.BrokerAddrs)))])
	}
	for name, g := range c.groups {
		if time.Since(g.listedAt) > forgetAfter {
			g.cancel()
			delete(c.groups, name)
		}
	}
	const protocols = 2 // The setting holds for each.
	c.ClientLinks.Memory.Promise("maxConnections", protocols*int64(c.cfg.MaxConnections)*int64(len(c.groups)))
}

func isStandby(broker string) bool { return strings.HasSuffix(broker, routeext.StandbySuffix) }
