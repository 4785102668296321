// Package telemetry serves a daemon's health probes and exports its metrics.
//
// A daemon calls Open before any slow start-up work, and is live from then on. It calls Attach once
// its state can be read, Run while it serves, and Close last.
//
// Metrics flow from a Source to the network in small batches, so an export never holds all series
// in memory.
//
//	endpoint.go  the life cycle
//	http.go      /livez, /readyz and /metrics
//	family.go    describing metrics and producing batches
//	push.go      metricsExporterType OTLP_GRPC and LOG
//	delta.go     metricsInDelta
package telemetry

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/telemetry/servercert"
)

var (
	errStarting = errors.New("starting")
	errStopping = errors.New("stopping")
)

var readyFamily = Family{Name: "rocketmq_go_ready", Type: Gauge, Help: "Whether /readyz answers 200."}

var panicsFamily = Family{
	Name: "rocketmq_go_panics_total", Type: Counter,
	Help: "Panics in this process that have failed one request each. The log has their stacks.",
}

var certificateFamily = Family{
	Name: "rocketmq_go_certificate_expiry_timestamp_seconds", Type: Gauge,
	Help: "The time at which the certificate of tls.server.certPath ends; absent without one.",
}

var overdueFamily = Family{
	Name: "rocketmq_go_certificate_overdue_timestamp_seconds", Type: Gauge,
	Help: "The time from which the renewal of the certificate of tls.server.certPath is overdue; absent without one.",
}

// Families lists the metrics of every daemon, without those of the Go runtime and the process.
func Families() []Family {
	return []Family{readyFamily, panicsFamily, certificateFamily, overdueFamily}
}

// Options configures an Endpoint.
type Options struct {
	Keys        conf.Metrics
	BindAddress string
	// Service is the kind of daemon, and Instance distinguishes it from others on its host.
	Service, Instance string
	// Labels are added to the daemon's series. metricsLabel extends and overrides them.
	Labels map[string]string
	Log    *zap.Logger
	// Guest, if not nil, is exported too, and its readiness replaces that of the daemon.
	Guest *Guest
	// Net replaces TCP in a simulation.
	Net netw.Network
}

// Source reports on a daemon. Its functions must be safe for concurrent use.
type Source struct {
	// Ready returns the reason why the daemon should get no traffic, or nil.
	Ready func() error
	// Starting returns what the daemon is waiting for before it runs, or nil. It may be nil itself.
	Starting func() error
	// Collect writes the metrics. Writing can block on the network, so it must not hold a lock.
	Collect func(*Export)
	// TLS returns the configuration that the daemon shows to clients, or nil. It may be nil itself.
	TLS func() *tls.Config
	// Reload reads the daemon's certificates, secrets and keys now. It returns an error while their present
	// contents are not in use. Only the parts of castor server need it.
	Reload func() error
}

// Guest lets a second daemon of the process report through the endpoint of the first.
type Guest struct{ source atomic.Pointer[Source] }

// Set installs the source of a running daemon, or removes it if s is nil.
func (g *Guest) Set(s *Source) { g.source.Store(s) }

// Endpoint holds the HTTP listeners and the exporter of one daemon.
type Endpoint struct {
	opts       Options
	userLabels map[string]string
	labels     map[string]string // Options.Labels and userLabels.
	runtime    *prometheus.Registry
	pusher     Pusher // Nil unless metrics are pushed.

	servers     *lifecycle.Group
	metricsAddr net.Addr
	scrapes     chan struct{} // One token per scrape in progress.

	running, stopping atomic.Bool
	attached          context.Context // Ends when the source is about to be removed.
	cancel            context.CancelFunc

	mu     sync.RWMutex // Read-locked while source is in use.
	source *Source
}

// Open binds the configured ports, if any, and starts to answer on them.
func Open(o Options) (*Endpoint, error) {
	e := &Endpoint{
		opts: o, userLabels: map[string]string{}, labels: map[string]string{},
		runtime: prometheus.NewRegistry(), scrapes: make(chan struct{}, maxScrapes),
	}
	if e.Exports() {
		if err := e.parseLabels(); err != nil {
			return nil, fmt.Errorf("metricsLabel=%s: %w", o.Keys.MetricsLabel, err)
		}
		e.runtime.MustRegister(collectors.NewGoCollector())
		e.runtime.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	var err error
	e.pusher, err = newPusher(o)
	if err != nil {
		return nil, err
	}
	e.attached, e.cancel = context.WithCancel(context.Background())
	e.servers = lifecycle.New(context.Background())
	if err := e.listen(); err != nil {
		e.Close()
		return nil, err
	}
	return e, nil
}

func (e *Endpoint) parseLabels() error {
	labels, err := conf.Labels(e.opts.Keys.MetricsLabel)
	for _, l := range labels {
		if l.Name == "le" || strings.HasPrefix(l.Name, "__") {
			return fmt.Errorf("the label name %s is reserved", l.Name)
		}
		e.userLabels[l.Name] = strings.TrimSpace(l.Value)
	}
	maps.Copy(e.labels, e.opts.Labels)
	maps.Copy(e.labels, e.userLabels)
	return err
}

// Exports reports whether metrics are switched on.
func (e *Endpoint) Exports() bool {
	return e.opts.Keys.MetricsExporterType != "" && e.opts.Keys.MetricsExporterType != "DISABLE"
}

// MetricsAddr returns the address of /metrics, or nil if it is not served.
func (e *Endpoint) MetricsAddr() net.Addr { return e.metricsAddr }

// Attach starts to report on s. It is in use until Run or Close returns.
func (e *Endpoint) Attach(s Source) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.source = &s
}

// Run allows the daemon to be ready, and pushes its metrics, until ctx ends.
func (e *Endpoint) Run(ctx context.Context) error {
	defer e.detach()
	e.running.Store(true)
	if e.pusher != nil {
		e.pushPeriodically(ctx)
	}
	<-ctx.Done()
	return nil
}

// Stopping makes the daemon unready for good. It stays live until Close.
func (e *Endpoint) Stopping() { e.stopping.Store(true) }

// detach interrupts the scrapes in progress and waits for them.
func (e *Endpoint) detach() {
	e.Stopping()
	e.cancel()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.source = nil
}

// Close releases the ports. It may be called more than once.
func (e *Endpoint) Close() {
	e.detach()
	_ = e.servers.Stop() // The servers log their errors.
	if e.pusher != nil {
		e.pusher.Close()
	}
}

// Ready returns the reason why /readyz answers 503, or nil.
func (e *Endpoint) Ready() error {
	if e.stopping.Load() {
		return errStopping
	}
	e.mu.RLock()
	defer e.mu.RUnlock()
	source := e.source
	if e.opts.Guest != nil {
		source = e.opts.Guest.source.Load()
	}
	switch {
	case source != nil && e.running.Load():
		return source.Ready()
	case source != nil && source.Starting != nil:
		return cmp.Or(source.Starting(), errStarting)
	}
	return errStarting
}

func (e *Endpoint) reload() error {
	e.mu.RLock()
	defer e.mu.RUnlock()
	if e.source == nil || e.source.Reload == nil {
		return errStarting
	}
	return e.source.Reload()
}

// export writes all metrics to x, and returns the first error of its destination.
func (e *Endpoint) export(x *Export) error {
	x.Gather(e.runtime, nil)
	x.Labels = e.labels
	x.UserLabels = e.userLabels
	ready := 0.0
	if e.Ready() == nil {
		ready = 1
	}
	x.Begin(readyFamily, x.Labels)
	x.Add(ready)
	x.Begin(panicsFamily, x.Labels)
	x.Add(float64(panics.Count()))
	e.mu.RLock()
	defer e.mu.RUnlock()
	if e.source != nil && e.source.TLS != nil {
		if dates, ok := servercert.OfServer(e.source.TLS()); ok {
			x.Begin(certificateFamily, x.Labels)
			x.Add(float64(dates.End.Unix()))
			x.Begin(overdueFamily, x.Labels)
			x.Add(float64(dates.Overdue.Unix()))
		}
	}
	if e.source != nil {
		e.source.Collect(x)
	}
	if e.opts.Guest != nil {
		if guest := e.opts.Guest.source.Load(); guest != nil {
			guest.Collect(x)
		}
	}
	x.flush()
	return x.err
}
