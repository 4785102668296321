// Package gather answers for a whole broker group what each replica knows only of itself: its rates and its clients.
//
// The replica that a tool has asked repeats the request at the others, with its own credentials and the field
// rocketmq.ReplicaField, and merges their parts with its own. The name servers list the replicas in every topology.
// Apache's brokers ignore the field, and answer for themselves anyway.
package gather

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// askTimeout bounds the wait for the name servers, and that for the replicas.
	askTimeout = 400 * time.Millisecond
	// pause is how long a list of replicas is used, and how long a replica that has failed is left out. Monitors
	// send thousands of requests in turn, which must not all wait for it.
	pause = 2 * time.Second
)

// Group asks the other replicas of a broker group. Its methods are safe for concurrent use, and they block.
// Those that gather take a nil Group for one without other replicas.
type Group struct {
	Config    func() *conf.Broker
	Transport cluster.Transport
	Log       *zap.Logger
	// Addr returns the address under which this replica is registered.
	Addr func() string
	// Replicated reports whether the topology has replicas.
	Replicated func() bool

	mu       sync.Mutex
	listed   []string
	listedAt time.Time
	failedAt map[string]time.Time // By address, until that replica answers again.
}

// Missing holds the addresses of the replicas whose part an answer lacks.
type Missing []string

// String returns the remark for such an answer, which is empty if nothing is missing.
func (m Missing) String() string {
	if len(m) == 0 {
		return ""
	}
	return "no answer from the replica at " + strings.Join(m, " and ")
}

// CheckAddressee refuses a request whose rocketmq.ReplicaField names another replica. A port keeper or an outdated
// registration can lead it here, and this replica would then be counted twice.
func (g *Group) CheckAddressee(field string) error {
	if own := g.nameOf(g.Addr()); field != own && field != rocketmq.AnyReplica {
		return code.New(code.ServiceNotAvailable, "the request is for the replica %.300q, and this is %s", field, own)
	}
	return nil
}

func (g *Group) nameOf(addr string) string { return g.Config().BrokerName + "@" + addr }

// Call sends a request that the replica at addr must serve by itself.
func (g *Group) Call(addr string, rc code.Request, h header.Appender, timeout time.Duration) (*remoting.Reply, error) {
	req := cluster.Request{Code: rc, Header: rocketmq.WithFields(h, rocketmq.ReplicaField, g.nameOf(addr))}
	return cluster.Via(g.Transport, timeout).Call(context.Background(), addr, req)
}

// part is the answer of one replica.
type part[T any] struct {
	addr  string
	value *T
}

// ask returns the parts of the other replicas that have one, in the order of their addresses.
func ask[T any](g *Group, rc code.Request, h header.Appender) (parts []part[T], missing Missing) {
	addrs := g.Others()
	values := make([]*T, len(addrs))
	answered := make([]bool, len(addrs))
	cluster.Parallel(addrs, func(i int, addr string) {
		if g.isPaused(addr) {
			return
		}
		var err error
		values[i], err = cluster.Body[T](g.Call(addr, rc, h, askTimeout))
		if c := cluster.Code(err); c == code.SystemError || c == code.ConsumerNotOnline {
			err = nil // These are the protocol's answers for an unknown statistic or group.
		}
		answered[i] = err == nil
		g.record(addr, err)
	})
	for i, addr := range addrs {
		if !answered[i] {
			missing = append(missing, addr)
		} else if values[i] != nil {
			parts = append(parts, part[T]{addr, values[i]})
		}
	}
	return parts, missing
}

// Others returns the sorted addresses of the other replicas. While no name server answers, the last list holds.
func (g *Group) Others() []string {
	if g == nil || !g.Replicated() {
		return nil
	}
	g.mu.Lock()
	listed := g.listed
	fresh := time.Since(g.listedAt) < pause
	g.mu.Unlock()
	if fresh {
		return listed
	}
	c := g.Config()
	own := g.Addr()
	names := cluster.Via(g.Transport, askTimeout, cluster.SplitAddrs(c.NamesrvAddr)...)
	members, err := names.Members(context.Background(), c.BrokerClusterName, c.BrokerName)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.listedAt = time.Now()
	if err == nil {
		maps.DeleteFunc(members, func(_ int64, addr string) bool { return addr == own })
		g.listed = slices.Compact(slices.Sorted(maps.Values(members)))
		maps.DeleteFunc(g.failedAt, func(addr string, _ time.Time) bool { return !slices.Contains(g.listed, addr) })
	}
	return g.listed
}

func (g *Group) isPaused(addr string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return time.Since(g.failedAt[addr]) < pause
}

// record notes the outcome of a request to a replica, and logs the first of a row of failures.
func (g *Group) record(addr string, err error) {
	g.mu.Lock()
	_, known := g.failedAt[addr]
	if g.failedAt == nil {
		g.failedAt = map[string]time.Time{}
	}
	g.failedAt[addr] = time.Now()
	if err == nil {
		delete(g.failedAt, addr)
	}
	g.mu.Unlock()
	if err != nil && !known {
		g.Log.Warn("cannot query another replica; admin tools will not show its TPS and clients",
			zap.String("replica", addr), zap.Error(err))
	}
}
