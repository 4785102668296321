// Package sandbox runs the servers that an application's tests need in one process: a name server,
// a broker or a group of three, and a proxy. It is the code of castor dev -single and of package
// castortest.
//
//	options.go  checks the options
//	sandbox.go  starts and stops the servers
//	ready.go    creates topics and waits until clients can use them
//	disk.go     the files, which are sparse and never synced
package sandbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/app/server/freeport"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/proxy"
	"github.com/castor-mq/castor/remoting"
)

// LogFile is the name of the servers' log in Options.Dir.
const LogFile = "castor.log"

// timeout bounds a start and a failover.
const timeout = time.Minute

// Sandbox is a set of running servers. Its methods must not be called concurrently.
type Sandbox struct {
	// NameServer is the namesrvAddr of remoting clients. With replicas it is the proxy, which holds
	// their requests during an election. They would otherwise keep a dead master for up to 30 s.
	NameServer string
	Endpoint   string // The address for gRPC clients.
	Broker     string // The address of the broker. It is empty with replicas.

	servers *dev.Cluster
	front   *lifecycle.Group // It runs the proxy, and ends if any server fails.
	client  *remoting.Client
	log     *os.File
	killed  *dev.Server // The replica that is down, if any.
}

// Start returns when clients of both protocols can use the topics. ctx bounds only the start.
func Start(ctx context.Context, o Options) (*Sandbox, error) {
	p, err := newPlan(o)
	if err != nil {
		return nil, err
	}
	proxyConf, err := p.loadKeys()
	if err != nil {
		return nil, err
	}
	user, err := auth.ParseCredentials(
		cmp.Or(proxyConf.InnerClientAuthenticationCredentials, proxyConf.InitAuthenticationUser))
	if err != nil {
		return nil, fmt.Errorf("innerClientAuthenticationCredentials or initAuthenticationUser: %w", err)
	}
	log, err := os.OpenFile(filepath.Join(o.Dir, LogFile), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	s := &Sandbox{client: remoting.NewClient(nil, nil), log: log}
	s.client.SignWith(user.Sign)
	if err = s.startServers(o, p); err == nil {
		err = s.prepare(ctx, o, p, proxyConf)
	}
	if err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// loadKeys checks the values of the keys, adds the defaults of a sandbox to the broker's, and
// returns the proxy's configuration.
func (p *plan) loadKeys() (*conf.Proxy, error) {
	keys := DiskKeys()
	keys["brokerIP1"], keys["brokerIP2"], keys["bindAddress"] = p.inner, p.inner, p.bind
	// A busy machine must not cause an election. The controller knows a killed broker by its closed port.
	keys["controllerHeartBeatTimeoutMills"] = "5000"
	maps.Copy(keys, p.brokerKeys)
	broker, _, err := conf.Load[conf.Broker]("", keys, nil)
	if err != nil {
		return nil, err
	}
	if _, given := p.brokerKeys["mappedFileSizeCommitLog"]; !given {
		keys["mappedFileSizeCommitLog"] = strconv.Itoa(max(segmentSize, 2*int(broker.MaxMessageSize)))
	}
	p.brokerKeys = keys
	cfg, _, err := conf.Load[conf.Proxy]("", p.proxyKeys, nil)
	if err == nil {
		cfg.FollowBrokerMessageSize = true // A given size is the broker's too.
	}
	return cfg, err
}

// startServers starts all servers but the proxy.
func (s *Sandbox) startServers(o Options, p plan) (err error) {
	encoding := zap.NewProductionEncoderConfig()
	encoding.EncodeTime = zapcore.ISO8601TimeEncoder
	options := dev.Options{
		Dir: o.Dir, NamesPort: o.NamesPort, Port: o.BrokerPort, Brokers: 1, Controllers: -1, FS: sparseFS{},
		Keys: p.brokerKeys, NamesKeys: map[string]string{"bindAddress": p.inner},
		Log: zap.New(zapcore.NewCore(zapcore.NewConsoleEncoder(encoding), s.log, zap.InfoLevel)),
	}
	if o.Replicated {
		options.Brokers = dev.Replicas
		options.Controllers = 1
	}
	if p.hosts != (hosts{p.inner, p.inner, p.inner}) {
		if err := s.addListener(&options, p.hosts); err != nil {
			return err
		}
	}
	s.servers, err = dev.Start(context.Background(), options)
	s.front = lifecycle.New(s.servers.Context())
	if err == nil && !o.Replicated {
		s.NameServer = cmp.Or(s.NameServer, s.servers.Names)
		s.Broker = cmp.Or(s.Broker, s.servers.Brokers[0].Addr)
	}
	return err
}

// addListener gives clients a named listener of the name server. The proxy keeps the inner addresses,
// because the advertised host may be unknown or unreachable inside a container.
func (s *Sandbox) addListener(o *dev.Options, h hosts) (err error) {
	const network = "clients="
	for _, port := range []*int{&o.NamesPort, &o.Port} {
		if *port == 0 {
			*port, err = freeport.Range(h.bind, 1)
			if err != nil {
				return err
			}
		}
	}
	s.NameServer = join(h.advertised, o.NamesPort)
	s.Broker = join(h.advertised, o.Port)
	o.NamesKeys["namedListeners"] = network + join(h.bind, o.NamesPort)
	o.Keys["namedAddresses"] = network + s.Broker
	o.NamesPort = 0
	return nil
}

func join(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// prepare creates the topics and groups, and then starts the proxy, which thus never sees a cluster without them.
func (s *Sandbox) prepare(ctx context.Context, o Options, p plan, cfg *conf.Proxy) error {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	master, err := s.awaitMaster(ctx, "", len(s.servers.Brokers))
	if err != nil {
		return err
	}
	if err := s.define(ctx, master, p.topics, o.OrderedGroups); err != nil {
		return err
	}
	if err := s.awaitRoutes(ctx, s.servers.Names, p.topics); err != nil {
		return err
	}
	cfg.NamesrvAddr = s.servers.Names
	cfg.BindAddress = p.bind
	cfg.GrpcServerPort = int32(o.ProxyPort)
	cfg.RemotingListenPort = -1
	if o.Replicated {
		cfg.ControllerAddr = s.servers.Controllers[0]
	}
	server, err := proxy.New(cfg, proxy.Options{Log: s.servers.Log().Named("proxy")})
	if err != nil {
		return err
	}
	s.front.Go("proxy", server.Run)
	s.Endpoint = join(p.advertised, server.Addr().Port)
	s.NameServer = cmp.Or(s.NameServer, s.Endpoint)
	return s.awaitRoutes(ctx, join(p.inner, server.Addr().Port), p.topics)
}

// bound returns a context that also ends when a server fails, or after timeout.
func (s *Sandbox) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	release := context.AfterFunc(s.front.Context(), cancel)
	return ctx, func() {
		release()
		cancel()
	}
}

// KillMaster ends the master without a handover, and returns when another replica takes sends. It first
// restarts the replica that the previous call has killed, so that enough replicas remain.
func (s *Sandbox) KillMaster(ctx context.Context) error {
	if len(s.servers.Controllers) == 0 {
		return errors.New("a single broker has no replica that could take over")
	}
	ctx, cancel := s.bound(ctx)
	defer cancel()
	if s.killed != nil {
		if err := s.servers.StartAgain(s.killed); err != nil {
			return err
		}
		s.killed = nil
	}
	master, err := s.awaitMaster(ctx, "", dev.Replicas)
	if err != nil {
		return err
	}
	s.killed = s.servers.Broker(master)
	s.servers.Kill(s.killed)
	_, err = s.awaitMaster(ctx, master, dev.Replicas-1)
	return err
}

// Failed returns a channel that is closed if a server fails. Stop then returns the cause.
func (s *Sandbox) Failed() <-chan struct{} { return s.front.Context().Done() }

// Stop ends the servers, the proxy first, and returns any failure of theirs.
func (s *Sandbox) Stop() (err error) {
	s.client.Close()
	if s.servers != nil {
		err = s.front.Stop()
		if len(s.servers.Controllers) > 0 {
			for _, b := range s.servers.Brokers {
				s.servers.Kill(b) // A master would wait for a successor.
			}
		}
		err = errors.Join(err, s.servers.Stop())
	}
	return errors.Join(err, s.log.Close())
}
