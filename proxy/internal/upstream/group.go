package upstream

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/cluster/discovery"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// Controllers are polled every watchInterval, and every urgentInterval after a failed request.
	watchInterval     = 100 * time.Millisecond
	urgentInterval    = 20 * time.Millisecond
	controllerTimeout = time.Second
	// controllerTrust is how long a controller's answer takes precedence over the name servers.
	controllerTrust = 3 * time.Second
	// discoveryInterval is the time between two reads of a broker's controllerAddr.
	discoveryInterval = time.Minute
	// retireDelay lets a live former master answer its requests before they are sent again.
	retireDelay = 150 * time.Millisecond
	// unhealthyFor is how long a group is avoided after a failed request.
	unhealthyFor = 2 * time.Second
	// probeTimeout is how long a master may take to answer a probe.
	probeTimeout = time.Second
)

// master is one period during which a group's requests go to the same address.
type master struct {
	addr     string
	replaced chan struct{}
	turns    *turns
	// ctx ends retireDelay after the replacement, which closes the connections to this master.
	ctx      context.Context
	retire   context.CancelFunc
	failedAt atomic.Pointer[time.Time]
	// silent is set from an unanswered probe until an answered one, and only while probing is.
	probing, silent atomic.Bool
	elected         atomic.Pointer[election] // It is nil unless a controller has named this master.
}

func (m *master) markFailed() { m.failedAt.Store(new(time.Now())) }

func (m *master) healthy() bool { return !m.hasFailedWithin(unhealthyFor) }

func (m *master) hasFailedWithin(d time.Duration) bool {
	at := m.failedAt.Load()
	return at != nil && time.Since(*at) <= d
}

// group is the set of replicas with one broker name.
type group struct {
	stored atomic.Int64 // It counts the sends that have succeeded. See SendWatch.

	cluster *Cluster
	name    string
	ctx     context.Context
	cancel  context.CancelFunc
	master  atomic.Pointer[master]
	watched sync.Once
	limits  atomic.Pointer[brokerLimits]

	// These fields are guarded by Cluster.mu.
	clusterName string
	isListed    bool // The last answer of a name server has the group.
	listsMaster bool // That answer has a master for it.
	listedAt    time.Time
	replicas    []string // The addresses that the name servers list.

	mu         sync.Mutex
	answeredAt time.Time // When a controller last named a master.
}

func newGroup(c *Cluster, name string) *group {
	g := &group{cluster: c, name: name}
	g.ctx, g.cancel = context.WithCancel(c.ctx)
	return g
}

// setRegistered applies the address that a name server lists.
func (g *group) setRegistered(addr string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if time.Since(g.answeredAt) > controllerTrust {
		g.setMasterLocked(addr, "name server")
	}
}

// setElected applies a controller's answer. Controllers serve linearizable reads, so an answer is
// the newest if it was requested after the previous one arrived.
func (g *group) setElected(addr string, epoch int32, askedAt time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if askedAt.After(g.answeredAt) {
		g.answeredAt = time.Now()
		g.setMasterLocked(addr, "controller")
		g.master.Load().noteElection(epoch)
	}
}

func (g *group) setMasterLocked(addr, source string) {
	old := g.master.Load()
	if old != nil && old.addr == addr {
		return
	}
	next := &master{addr: addr, replaced: make(chan struct{}), turns: newTurns()}
	next.ctx, next.retire = context.WithCancel(g.ctx)
	g.master.Store(next)
	if old != nil {
		close(old.replaced)
		time.AfterFunc(retireDelay, old.retire)
		g.cluster.MasterChanges.Add(1)
		g.cluster.cfg.Log.Info("the master has changed",
			zap.String("broker", g.name), zap.String("address", addr), zap.String("source", source))
	}
}

// Brokers serve a probe on the connection's reader, so it waits in no queue.
const probeCode = code.GetMinOffset

var probeHeader = &header.GetMinOffsetRequest{Topic: rocketmq.SelfTestTopic}

// probe asks a master in the background until it answers or is replaced. Any reply counts.
func (g *group) probe(m *master) {
	if m.probing.Swap(true) {
		return
	}
	req := Request{Code: probeCode, Header: probeHeader}
	g.cluster.Go("probe", func(context.Context) {
		defer m.probing.Store(false)
		for m.ctx.Err() == nil {
			ctx, cancel := context.WithTimeout(m.ctx, probeTimeout)
			_, err := g.cluster.Shared.attempt(ctx, g, m, &req)
			cancel()
			m.silent.Store(err != nil)
			if err == nil {
				return
			}
			clock.Pause(m.ctx, maxPause)
		}
	})
}

// watch polls each controller separately, because one may be lost with the master's host.
func (g *group) watch() {
	polls := map[string]context.CancelFunc{}
	for failing := false; g.ctx.Err() == nil; {
		addrs, err := g.controllers()
		if err != nil && !failing && len(polls) == 0 && g.ctx.Err() == nil {
			g.cluster.cfg.Log.Warn("cannot read the broker's controllerAddr; set it on the proxy if this lasts",
				zap.String("broker", g.name), zap.Error(err))
		}
		failing = err != nil
		if failing {
			clock.Pause(g.ctx, refreshInterval)
			continue
		}
		for addr, stop := range polls {
			if !slices.Contains(addrs, addr) {
				stop()
				delete(polls, addr)
			}
		}
		for _, addr := range addrs {
			if polls[addr] == nil {
				ctx, stop := context.WithCancel(g.ctx)
				polls[addr] = stop
				g.cluster.Go("poll controller", func(context.Context) { g.poll(ctx, addr) })
			}
		}
		clock.Pause(g.ctx, discoveryInterval)
	}
}

// controllers returns the addresses of the group's controllers, if it has any.
func (g *group) controllers() ([]string, error) {
	if configured := g.cluster.cfg.Controllers; len(configured) > 0 {
		return configured, nil
	}
	ctx, cancel := context.WithTimeout(g.ctx, loadTimeout)
	defer cancel()
	reply, err := g.cluster.Shared.Do(ctx, g.name, Request{Code: code.GetBrokerConfig})
	if err != nil {
		return nil, err
	}
	keys := map[string]string{}
	for line := range strings.Lines(string(reply.Body)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		keys[key] = value
	}
	if keys["enableControllerMode"] != "true" {
		return nil, nil
	}
	names, err := conf.Addrs(keys["controllerAddr"])
	if err != nil || keys["fetchControllerAddrByDnsLookup"] != "true" {
		return names, err
	}
	var all []string
	for _, name := range names {
		addrs, lookupErr := discovery.Resolve(ctx, net.DefaultResolver, name)
		all = append(all, addrs...)
		err = errors.Join(err, lookupErr)
	}
	if len(all) == 0 {
		return nil, err // The caller keeps the controllers that it knows.
	}
	return all, nil
}

func (g *group) poll(ctx context.Context, controller string) {
	client := cluster.Via(g.cluster.client, controllerTimeout)
	for ctx.Err() == nil {
		askedAt := time.Now()
		if info, err := client.ElectedMaster(ctx, []string{controller}, g.name); err == nil {
			g.setElected(info.MasterAddress, info.MasterEpoch.V, askedAt)
		}
		if g.master.Load().healthy() {
			clock.Pause(ctx, watchInterval)
		} else {
			clock.Pause(ctx, urgentInterval)
		}
	}
}
