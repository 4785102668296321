// Package container runs several brokers in one process.
//
// The brokers share no goroutine and no lock, so that one of them can wait for its disk without
// delaying the others. A broker that fails is started again.
//
//	container.go  the life cycle and the metrics
//	spec.go       a broker's file, and the ports and paths that it needs
//	tenant.go     running, adding and removing a broker
//	admin.go      the requests of mqadmin
//
// Java: BrokerContainer.
package container

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/remoting"
)

// stopTimeout bounds the wait for a broker to stop, because its disk may hang.
const stopTimeout = time.Minute

var upFamily = telemetry.Family{
	Name: "rocketmq_go_container_broker_up", Type: telemetry.Gauge, Labels: []string{"cluster", "node_id", "broker_id"},
	Help: "Whether a broker of the container is running.",
}

// Metrics lists the metrics that are specific to a container.
func Metrics() []telemetry.Family { return []telemetry.Family{upFamily} }

// Options holds a container's environment. Only Env may be nil.
type Options struct {
	Log   *zap.Logger
	FS    vfs.FS
	Clock clock.Clock
	Env   func(name string) (string, bool)
	// BrokerLog opens the log of a broker.
	BrokerLog func(Identity) (log *zap.Logger, closeLog func())
	// Started is called whenever a broker has begun to serve.
	Started func(Identity)
}

// Container hosts brokers.
type Container struct {
	opts     Options
	cfg      atomic.Pointer[conf.Container]
	editor   conf.Editor[conf.Container, *conf.Container]
	initial  []*Spec
	tls      *remoting.TLS
	lane     *remoting.Lane
	servers  []*remoting.Server
	endpoint *telemetry.Endpoint
	group    *lifecycle.Group // Set by Run.

	mu      sync.Mutex // Never held during I/O.
	tenants []*tenant
}

// New binds the container's own ports. The caller must call Run, which starts the given brokers.
func New(cfg *conf.Container, brokers []*Spec, o Options) (_ *Container, err error) {
	c := &Container{opts: o, initial: brokers}
	c.cfg.Store(cfg)
	c.editor.Current = &c.cfg
	c.editor.Files = o.FS
	c.tls, err = remoting.NewTLS(cfg.TLS, o.FS, o.Clock, o.Log)
	if err != nil {
		return nil, err
	}
	c.endpoint, err = telemetry.Open(telemetry.Options{
		Keys: cfg.Metrics, BindAddress: cfg.BindAddress, Log: o.Log,
		Service: "container", Instance: strconv.Itoa(int(cfg.ListenPort)),
		Labels: map[string]string{"node_type": "container"},
	})
	if err != nil {
		return nil, err
	}
	if err := c.listen(cfg); err != nil {
		for _, s := range c.servers {
			s.Close()
		}
		c.endpoint.Close()
		return nil, err
	}
	c.endpoint.Attach(telemetry.Source{Ready: c.ready, Collect: c.collect, TLS: c.tls.Server})
	if cfg.BrokerConfigDirPath == "" && len(cfg.BrokerFiles()) == 0 {
		o.Log.Warn("the container has no broker, and addBroker can add none; set brokerConfigDirPath")
	}
	return c, nil
}

// Addr returns the address to which listenPort is bound.
func (c *Container) Addr() *net.TCPAddr { return c.servers[0].Addr() }

// Run serves until ctx ends, and then stops all brokers at once. They see the cause of ctx.
func (c *Container) Run(ctx context.Context) (err error) {
	defer c.endpoint.Close()
	c.group = lifecycle.New(ctx)
	for _, spec := range c.initial {
		err = errors.Join(err, c.start(spec, nil))
	}
	c.lane.Run(c.group)
	for _, s := range c.servers {
		c.group.Go("server "+s.Addr().String(), s.Run)
	}
	c.group.Go("certificates", c.tls.Run)
	c.group.Go("metrics", c.endpoint.Run)
	if err == nil {
		<-c.group.Context().Done()
	}
	err = errors.Join(err, c.group.Stop())
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	for _, t := range c.list() {
		err = errors.Join(err, t.wait(ctx))
	}
	return err
}

func (c *Container) list() []*tenant {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.tenants)
}

// ready fails only while no broker runs, so that one failed broker does not divert all traffic.
func (c *Container) ready() error {
	if all := c.list(); len(all) > 0 && !slices.ContainsFunc(all, (*tenant).serving) {
		return fmt.Errorf("none of %d brokers is running", len(all))
	}
	return nil
}

func (c *Container) collect(x *telemetry.Export) {
	x.Begin(upFamily, x.Labels)
	for _, t := range c.list() {
		up := 0.0
		if t.serving() {
			up = 1
		}
		x.Add(up, t.id.Cluster, t.id.Name, strconv.FormatInt(t.id.ID, 10))
	}
}
