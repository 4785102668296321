// Package dev runs a name server, three controllers and a group of three brokers in one process,
// for castor dev and for tests. Such brokers have no watchdog or port keeper.
package dev

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/controller"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/namesrv"
)

// Group is the brokerName of the brokers.
const Group = "broker-a"

// Replicas is the number of controllers, and the default number of brokers.
const Replicas = 3

const loopback = "127.0.0.1"

// Options configure a Cluster. A port of 0 selects a free one.
type Options struct {
	Dir       string // The directory of all files. It must exist.
	NamesPort int    // The port of the name server.
	Port      int    // The port of the first broker. The others follow in steps of 10.
	Brokers   int    // The number of brokers; 0 means Replicas, and a negative number none.
	// Controllers is counted as Brokers is. Without any, brokers have the roles of their keys.
	Controllers int
	FS          vfs.FS // Nil means the real one.
	Log         *zap.Logger
	Keys        map[string]string // Additional configuration of every broker.
	NamesKeys   map[string]string // Additional configuration of the name server.
	// SecretFile is the clusterSecretFile of all servers. It may be empty.
	SecretFile string
	// Net returns the network of a server that starts on a host. Nil means the machine's.
	Net func(host string) netw.Network
}

// Cluster is a running cluster.
type Cluster struct {
	Names       string // The address of the name server.
	NameServer  *Server
	Controllers []string  // The addresses of the controllers.
	Quorum      []*Server // The controllers, in the order of their first start.
	Brokers     []*Server

	group      *lifecycle.Group
	options    Options
	quorumName string
}

// Server is one server of a Cluster. Changes of Conf, FS and Clock take effect at its next start.
type Server struct {
	Addr  string
	Conf  map[string]string
	FS    vfs.FS
	Clock clock.Clock

	name   string
	net    netw.Network // That of the latest start; nil for the machine's.
	open   opener
	broker *broker.Broker // Nil for other servers.
	cancel context.CancelCauseFunc
	done   chan struct{} // Nil before the first start.
}

type serve = func(context.Context) error

// opener creates a server from its keys, and sets its Addr if that is not known before.
type opener func(*Server, *zap.Logger) (serve, error)

// Metrics returns the host:port at which a broker serves metrics.
func (s *Server) Metrics() string { return s.broker.MetricsAddr() }

// StorePath returns the folder of a broker's store, or a path in it.
func (s *Server) StorePath(names ...string) string {
	return filepath.Join(s.Conf["storePathRootDir"], filepath.Join(names...))
}

// Start starts a cluster that runs until ctx ends or Stop is called. Call Stop after an error too.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	c := &Cluster{group: lifecycle.New(ctx), options: o}
	if err := c.startNameServer(); err != nil {
		return c, err
	}
	if err := c.startControllers(cmp.Or(o.Controllers, Replicas)); err != nil {
		return c, err
	}
	for range cmp.Or(o.Brokers, Replicas) {
		if err := c.StartAgain(c.NewBroker(nil)); err != nil {
			return c, err
		}
	}
	return c, nil
}

// Context returns a context that ends when a server fails or the cluster is stopped.
func (c *Cluster) Context() context.Context { return c.group.Context() }

// Log returns the logger of the cluster.
func (c *Cluster) Log() *zap.Logger { return c.options.Log }

// Stop shuts down all servers and returns any failure.
func (c *Cluster) Stop() error { return c.group.Stop() }

// Kill stops a server without a handover, as if its process had been killed.
func (c *Cluster) Kill(s *Server) { s.cancel(broker.ErrKilled) }

// Shutdown stops a server in order, and waits until it has ended.
func (c *Cluster) Shutdown(s *Server) {
	s.cancel(nil)
	c.Ended(s)
}

// Ended waits until a killed server has stopped completely.
func (c *Cluster) Ended(s *Server) {
	if s.done != nil {
		<-s.done
	}
}

// StartAgain starts a server that is new or was stopped.
func (c *Cluster) StartAgain(s *Server) error {
	c.Ended(s)
	if c.options.Net != nil {
		s.net = c.options.Net(s.Conf["bindAddress"])
	}
	run, err := s.open(s, c.options.Log.Named(s.name))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(c.group.Context())
	done := make(chan struct{})
	s.cancel = cancel
	s.done = done
	c.group.Go(s.name, func(context.Context) error {
		defer close(done)
		return run(ctx)
	})
	return nil
}

// Broker returns the broker at an address, or nil.
func (c *Cluster) Broker(addr string) *Server {
	for _, b := range c.Brokers {
		if b.Addr == addr {
			return b
		}
	}
	return nil
}

// newServer returns a server with the keys of all maps. Later maps take precedence.
func (c *Cluster) newServer(name string, open opener, keys ...map[string]string) *Server {
	s := &Server{name: name, open: open, FS: cmp.Or[vfs.FS](c.options.FS, vfs.OS{}), Clock: clock.Real{}}
	s.Conf = map[string]string{"bindAddress": loopback, "clusterSecretFile": c.options.SecretFile}
	for _, more := range keys {
		maps.Copy(s.Conf, more)
	}
	return s
}

func (c *Cluster) startNameServer() error {
	s := c.newServer("namesrv", openNameServer, map[string]string{
		"listenPort":      strconv.Itoa(c.options.NamesPort),
		"kvConfigPath":    filepath.Join(c.options.Dir, "kvConfig.json"),
		"configStorePath": filepath.Join(c.options.Dir, "namesrv.properties"),
	}, c.options.NamesKeys)
	err := c.StartAgain(s)
	c.Names = s.Addr
	c.NameServer = s
	return err
}

// FreeAddrs returns n addresses on loopback that a server of the cluster can bind later.
func (c *Cluster) FreeAddrs(n int) ([]string, error) {
	if c.options.Net == nil {
		return freeport.Addrs(n)
	}
	var addrs []string
	for range n {
		// A simulated network takes its ports in turn, so it does not choose this one again.
		l, err := c.options.Net(loopback).Listen(loopback + ":0")
		if err != nil {
			return nil, err
		}
		addrs = append(addrs, l.Addr().String())
		if err := l.Close(); err != nil {
			return nil, err
		}
	}
	return addrs, nil
}

func (c *Cluster) startControllers(n int) error {
	addrs, err := c.FreeAddrs(n)
	if err != nil {
		return err
	}
	var peers []string
	for i, addr := range addrs {
		peers = append(peers, fmt.Sprintf("n%d-%s", i, addr))
	}
	// Two clusters on one machine must not take each other's raft messages when a port is reused.
	c.quorumName = fmt.Sprintf("dev-%08x", crc32.ChecksumIEEE([]byte(strings.Join(peers, ";"))))
	c.Controllers = addrs
	for _, peer := range peers {
		if err := c.AddController(peer, peers); err != nil {
			return err
		}
	}
	return nil
}

// AddController starts an empty controller. self is one of peers, which have the form id-address.
func (c *Cluster) AddController(self string, peers []string) error {
	// The state of an earlier run is unusable, because it holds that run's ports.
	dir := filepath.Join(c.options.Dir, fmt.Sprint("controller-", len(c.Quorum)))
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	id, addr, _ := strings.Cut(self, "-")
	s := c.newServer(fmt.Sprint("controller", len(c.Quorum)), openController, map[string]string{
		"controllerDLegerGroup":  c.quorumName,
		"controllerDLegerPeers":  strings.Join(peers, ";"),
		"controllerDLegerSelfId": id,
		"controllerStorePath":    dir,
		"configStorePath":        filepath.Join(dir, "controller.properties"),
	})
	s.Addr = addr
	c.Quorum = append(c.Quorum, s)
	return c.StartAgain(s)
}

// NewBroker adds a broker for StartAgain to start. The keys override those that all brokers have.
func (c *Cluster) NewBroker(keys map[string]string) *Server {
	port := c.options.Port
	number := len(c.Brokers) + 1
	if port != 0 {
		port += 10 * len(c.Brokers)
	}
	s := c.newServer(fmt.Sprint("broker", number), openBroker, map[string]string{
		"listenPort":           strconv.Itoa(port),
		"fastListenPort":       "-1",
		"brokerIP1":            loopback,
		"brokerIP2":            loopback,
		"brokerName":           Group,
		"namesrvAddr":          c.Names,
		"storePathRootDir":     filepath.Join(c.options.Dir, fmt.Sprint("store-", number)),
		"brokerConfigPath":     filepath.Join(c.options.Dir, fmt.Sprint("broker-", number, ".properties")),
		"enableControllerMode": strconv.FormatBool(len(c.Controllers) > 0),
		"controllerAddr":       strings.Join(c.Controllers, ";"),
	}, c.options.Keys, keys)
	c.Brokers = append(c.Brokers, s)
	return s
}

func openNameServer(s *Server, log *zap.Logger) (serve, error) {
	cfg, _, err := conf.Load[conf.Namesrv]("", s.Conf, nil)
	if err != nil {
		return nil, err
	}
	server, err := namesrv.New(cfg, namesrv.Options{Log: log, Clock: s.Clock, FS: s.FS, Net: s.net})
	if err != nil {
		return nil, err
	}
	s.Addr = server.Addr().String()
	return server.Run, nil
}

func openController(s *Server, log *zap.Logger) (serve, error) {
	cfg, _, err := conf.Load[conf.Controller]("", s.Conf, nil)
	if err != nil {
		return nil, err
	}
	server, err := controller.New(cfg, controller.Options{Log: log, Clock: s.Clock, FS: s.FS, Net: s.net})
	if err != nil {
		return nil, err
	}
	return server.Run, nil
}

func openBroker(s *Server, log *zap.Logger) (serve, error) {
	cfg, _, err := conf.Load[conf.Broker]("", s.Conf, nil)
	if err != nil {
		return nil, err
	}
	server, err := broker.New(cfg, broker.Options{Log: log, Clock: s.Clock, FS: s.FS, Net: s.net})
	if err != nil {
		return nil, err
	}
	s.broker = server
	s.Addr = server.Addr()
	return server.Run, nil
}
