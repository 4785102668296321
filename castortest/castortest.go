// Package castortest runs Castor inside the process of a Go test, for RocketMQ clients of both
// protocols.
//
//	func TestOrders(t *testing.T) {
//		mq := castortest.Start(t, castortest.Topic("Orders"))
//		// Give mq.NameServer to a remoting client, or mq.Endpoint to a gRPC client.
//	}
//
// Each cluster has its own folder and its own ports on loopback, so tests can run in parallel. The
// servers read no configuration file or variable, and change no setting of the Go runtime.
//
// See docs/develop/testing.md.
package castortest

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/castor-mq/castor/app/server/dev/sandbox"
	"github.com/castor-mq/castor/internal/base/netw"
)

// shownLines is how much of the servers' log a failed test prints.
const shownLines = 30

// Cluster is a running name server, broker and proxy.
type Cluster struct {
	// NameServer is the host:port that remoting clients take as their name server.
	NameServer string
	// Endpoint is the host:port for gRPC clients, with or without TLS.
	Endpoint string

	t       testing.TB
	mu      sync.Mutex // It serializes the use of servers.
	servers *sandbox.Sandbox
}

// Option configures a Cluster.
type Option struct{ apply func(*sandbox.Options) }

// Topic creates a topic. The spec has the form NAME[:TYPE[:QUEUES]], as in "Orders" or
// "Payments:FIFO:4". The type is NORMAL by default, or else FIFO, DELAY, TRANSACTION or another
// value of the attribute message.type. A topic has 8 queues by default.
func Topic(spec string) Option {
	return Option{func(o *sandbox.Options) { o.Topics = append(o.Topics, spec) }}
}

// OrderedGroup creates a consumer group whose gRPC consumers receive a FIFO topic in order. Other
// groups are created by their first consumer.
func OrderedGroup(name string) Option {
	return Option{func(o *sandbox.Options) { o.OrderedGroups = append(o.OrderedGroups, name) }}
}

// Set gives a configuration key to the brokers, to the proxy, or to both if both have it. Start
// refuses an unknown key, and the keys of addresses, folders, roles, TLS and metrics.
func Set(key, value string) Option {
	return Option{func(o *sandbox.Options) { o.Keys[key] = value }}
}

// Replicated starts three replicas of the broker, for [Cluster.KillMaster]. NameServer then leads to
// the proxy, which carries clients through a failover but relays neither administrative requests
// nor message queries.
func Replicated() Option {
	return Option{func(o *sandbox.Options) { o.Replicated = true }}
}

// Start returns a cluster that is ready for clients, or ends the test with t.Fatal. The cluster is
// stopped and its files are removed by t.Cleanup. A failed test prints the end of the servers' log.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	netw.LeaveNetpoll()
	o := sandbox.Options{Dir: t.TempDir(), Keys: map[string]string{}}
	for _, option := range options {
		if option.apply != nil {
			option.apply(&o)
		}
	}
	t.Cleanup(func() { explainFailure(t, filepath.Join(o.Dir, sandbox.LogFile)) })
	servers, err := sandbox.Start(context.Background(), o)
	if err != nil {
		t.Fatalf("castortest: %v", err)
	}
	c := &Cluster{NameServer: servers.NameServer, Endpoint: servers.Endpoint, t: t, servers: servers}
	t.Cleanup(func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if err := servers.Stop(); err != nil {
			t.Errorf("castortest: %v", err)
		}
	})
	return c
}

// KillMaster ends the master as a crash would, and returns when another replica has taken over. The
// killed replica stays down until the next call, which restarts it first.
//
// The cluster must be [Replicated]. KillMaster ends the test with t.Fatal if it fails, so call it
// from the goroutine of the test that has started the cluster.
func (c *Cluster) KillMaster() {
	c.t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.servers.KillMaster(context.Background()); err != nil {
		c.t.Fatalf("castortest: KillMaster: %v", err)
	}
}

func explainFailure(t testing.TB, logFile string) {
	if !t.Failed() {
		return
	}
	text, err := os.ReadFile(logFile)
	if err != nil { // The options were refused before any server ran.
		return
	}
	lines := slices.Collect(strings.Lines(string(text)))
	t.Logf("castortest: the end of the servers' log:\n%s", strings.Join(lines[max(0, len(lines)-shownLines):], ""))
}
