// Package testcluster runs servers for a test: in its own process as a Cluster, or as a Process
// each. They listen on loopback, keep small files in temporary folders, and end with the test.
// Inside simnet.InVirtualTime, a Cluster and its clients use that test's network.
package testcluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

// Keys are the configuration keys of a server.
type Keys = map[string]string

// Server is a server of a Cluster. Its keys, disk and clock can be changed before each start.
type Server = dev.Server

const (
	loopback = "127.0.0.1"
	// timeout bounds a request or a wait. Only a server that has stopped answering uses it up.
	timeout = time.Minute
)

// brokerKeys give a broker small files. Retention is the same at every hour.
var brokerKeys = Keys{
	"enablePropertyFilter": "true", "deleteWhen": "",
	"mappedFileSizeCommitLog": "16777216", "mappedFileSizeConsumeQueue": "20000",
	"maxHashSlotNum": "1000", "maxIndexNum": "4000", "controllerHeartBeatTimeoutMills": "3000",
}

// realTimeKeys keep a busy machine from causing an election in a Cluster. The controllers notice a
// killed broker by its closed port.
var realTimeKeys = Keys{"controllerHeartBeatTimeoutMills": "60000"}

// Merge returns the keys of all maps. Later maps take precedence.
func Merge(all ...Keys) Keys {
	merged := Keys{}
	for _, keys := range all {
		maps.Copy(merged, keys)
	}
	return merged
}

// Options describe a Cluster. The zero value is a name server alone.
type Options struct {
	Controllers int    // Without controllers, a broker has the role that its keys give it.
	Brokers     int    // With controllers, Start waits until these are in sync.
	Keys        Keys   // Of every broker.
	NamesKeys   Keys   // Of the name server.
	SecretFile  string // The clusterSecretFile of all servers.
	ErrorsOnly  bool   // Warnings are not kept, for tests that measure memory.
	FixedPorts  bool   // Brokers keep their addresses when they restart.
}

// Cluster is a name server, controllers and brokers in this process, and a client of them. Its
// methods end the test if they fail, unless they return an error.
type Cluster struct {
	*dev.Cluster
	Client
	Logged *observer.ObservedLogs // The warnings and errors of all servers.

	fixedPorts bool
}

// Start runs a cluster until the test ends. If the test fails, the last warnings are printed.
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	level := zap.WarnLevel
	if o.ErrorsOnly {
		level = zap.ErrorLevel
	}
	core, logged := observer.New(level)
	keys := brokerKeys
	if simnet.Of(t) == nil {
		keys = Merge(keys, realTimeKeys)
	}
	servers, err := dev.Start(context.Background(), dev.Options{
		Dir: check.MemoryDir(t), Log: zap.New(core), Brokers: -1, Controllers: cmp.Or(o.Controllers, -1),
		Keys: Merge(keys, o.Keys), NamesKeys: o.NamesKeys, SecretFile: o.SecretFile, FS: vfs.Unsynced{},
		Net: hostsOf(t),
	})
	t.Cleanup(func() {
		if err := servers.Stop(); err != nil {
			t.Errorf("the servers did not stop cleanly: %v", err)
		}
		report(t, logged.All())
	})
	check.NoError(t, err)
	c := &Cluster{Cluster: servers, Client: NewClient(t, nil), Logged: logged, fixedPorts: o.FixedPorts}
	for range o.Brokers {
		c.AddBroker(nil)
	}
	if o.Controllers > 0 && o.Brokers > 0 {
		c.AwaitInSync(o.Brokers)
	}
	return c
}

// hostsOf returns the networks of the hosts of a test in virtual time, and nil in real time.
func hostsOf(t testing.TB) func(host string) netw.Network {
	n := simnet.Of(t)
	if n == nil {
		return nil
	}
	return func(host string) netw.Network { return n.Endpoint(netip.MustParseAddr(host)) }
}

// report fails the test if a handler panicked or did not answer, and explains a failed test.
func report(t testing.TB, lines []observer.LoggedEntry) {
	for _, line := range lines {
		switch line.Message {
		case panics.Message,
			"request handler did not answer; the client gets SYSTEM_ERROR",
			"request handler failed after its answer; the client is not told":
			t.Errorf("%s: %v", line.Message, line.ContextMap())
		}
	}
	if t.Failed() {
		for _, line := range lines[max(0, len(lines)-40):] {
			t.Logf("%s %s: %s %.300s", line.Time.Format(time.StampMilli), line.LoggerName, line.Message,
				fmt.Sprint(line.ContextMap()))
		}
	}
}

// AddBroker starts a further broker. The keys override those that all brokers have.
func (c *Cluster) AddBroker(keys Keys) *Server {
	c.T.Helper()
	if c.fixedPorts {
		keys = Merge(Keys{"listenPort": c.FreePort(), "haListenPort": c.FreePort()}, keys)
	}
	b := c.NewBroker(keys)
	c.Restart(b)
	return b
}

// FreePort returns a port that a server can bind later.
func (c *Cluster) FreePort() string {
	_, port, _ := strings.Cut(check.Must(c.FreeAddrs(1))[0], ":")
	return port
}

// Crash kills servers at the same moment, and waits until they have ended.
func (c *Cluster) Crash(servers ...*Server) {
	for _, s := range servers {
		c.Kill(s)
	}
	for _, s := range servers {
		c.Ended(s)
	}
}

// Restart starts servers that are not running.
func (c *Cluster) Restart(servers ...*Server) {
	c.T.Helper()
	for _, s := range servers {
		if _, isManual := s.Clock.(*clock.Manual); isManual {
			s.Conf["flushDiskType"] = "ASYNC_FLUSH" // A step of that clock would time out whatever waits for a sync.
		}
		check.NoError(c.T, c.StartAgain(s))
		c.Transport.Drop(s.Addr) // The client may not have read the end of its old connection yet.
	}
}

// Wipe deletes the stores of brokers that are not running.
func (c *Cluster) Wipe(brokers ...*Server) {
	c.T.Helper()
	for _, b := range brokers {
		check.NoError(c.T, os.RemoveAll(b.StorePath()))
	}
}

// AwaitInSync waits until the SyncStateSet has n members and keeps its master. A master that was
// below its minimum is asked to hand over, which may happen just after the others have joined.
func (c *Cluster) AwaitInSync(n int) {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	for master, steady := "", 0; steady < 10; steady++ {
		check.NoError(c.T, c.AwaitSet(ctx, c.Transport, n))
		if now := c.AwaitMaster(""); now != master {
			master = now
			steady = 0
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// AwaitMaster waits for a master other than previous, which may be empty, and returns its address.
func (c *Cluster) AwaitMaster(previous string) string {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	addr, err := c.Master(ctx, c.Transport, previous)
	check.NoError(c.T, err)
	return addr
}

// Run runs any other server until the test ends or stop is called. The cause of stop is nil for
// a shutdown, or broker.ErrKilled.
func Run(t testing.TB, serve func(context.Context) error) (stop func(cause error)) {
	ctx, cancel := context.WithCancelCause(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := serve(ctx); err != nil {
			t.Error(err)
		}
	})
	stop = func(cause error) {
		cancel(cause)
		running.Wait()
	}
	t.Cleanup(func() { stop(broker.ErrKilled) })
	return stop
}

// SecretFile returns a new file for clusterSecretFile.
func SecretFile(t testing.TB) string {
	path := filepath.Join(t.TempDir(), "secret")
	check.NoError(t, os.WriteFile(path, []byte(rand.Text()+rand.Text()), 0o600))
	return path
}
