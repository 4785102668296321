package namesrv

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/identity"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/telemetry"
)

// scrape is what one export reads.
type scrape struct {
	*telemetry.Export
	server *Server
}

var (
	brokersMetric = telemetry.GaugeOf[scrape]("rocketmq_namesrv_brokers", "Registered brokers.", nil, nil)
	topicsMetric  = telemetry.GaugeOf[scrape]("rocketmq_namesrv_topics", "Topics with a route.", nil, nil)
	heldMetric    = telemetry.GaugeOf[scrape]("rocketmq_namesrv_held_topics",
		"Topics whose sends `castor group` or `castor topic move` holds.", nil, nil)
	routesMetric = telemetry.CounterOf[scrape]("rocketmq_namesrv_route_requests_total",
		"Route lookups.", []string{"result"}, nil)
	registrationsMetric = telemetry.CounterOf[scrape]("rocketmq_namesrv_registrations_total",
		"Registrations of brokers, renewals included.", []string{"result"}, nil)
	departuresMetric = telemetry.CounterOf[scrape]("rocketmq_namesrv_broker_departures_total",
		"Brokers that left.", []string{"reason"}, nil)
)

var metricTable = telemetry.Table[scrape]{
	brokersMetric, topicsMetric, heldMetric, routesMetric, registrationsMetric, departuresMetric,
	telemetry.CounterOf("rocketmq_namesrv_unproven_requests_total",
		"Requests and connections that lacked a proof of cluster membership.", nil,
		func(s scrape) { s.Add(float64(s.server.tls.Unproven())) }),
	telemetry.GaugeOf("rocketmq_namesrv_unreachable_brokers",
		"Brokers that have no address of their own for a named listener.", []string{"listener"}, collectUnreachable),
	telemetry.GaugeOf("rocketmq_namesrv_second_histories",
		"1 for each second history that this server has met, until it is dismissed.", []string{"other"},
		func(s scrape) { s.server.conflicts.Export(identity.SecondHistory, s.Add) }),
	telemetry.GaugeOf("rocketmq_namesrv_twin_replicas",
		"1 for each replica that two brokers have claimed to be, until that is dismissed.", []string{"other"},
		func(s scrape) { s.server.conflicts.Export(identity.Twin, s.Add) }),
	telemetry.GaugeOf("rocketmq_namesrv_retired_group",
		"1 for each broker group that `castor group retire` has removed, until its name is used again.",
		[]string{"cluster", "node_id"}, func(s scrape) {
			for name, cluster := range s.server.kv.namespace(routeext.RetiredNamespace) {
				s.Add(1, strings.ToValidUTF8(cluster, "?"), strings.ToValidUTF8(name, "?"))
			}
		}),
}

// Metrics lists the metrics that are specific to a name server.
func Metrics() []telemetry.Family { return metricTable.Families() }

// metrics holds the name server's counters and the endpoint that exports them.
type metrics struct {
	brokers, topics prometheus.Gauge
	heldTopics      prometheus.Gauge
	foundRoutes     prometheus.Counter
	unknownRoutes   prometheus.Counter
	registrations   *prometheus.CounterVec // by result: accepted, refused
	departures      *prometheus.CounterVec // by reason

	registry *prometheus.Registry
	endpoint *telemetry.Endpoint
	guest    *telemetry.Guest
}

// newMetrics creates the counters, and also registers them with external unless that is nil.
func newMetrics(external prometheus.Registerer) (m *metrics, err error) {
	routes := routesMetric.NewCounterVec()
	m = &metrics{
		foundRoutes: routes.WithLabelValues("found"), unknownRoutes: routes.WithLabelValues("unknown"),
		brokers: brokersMetric.NewGauge(), topics: topicsMetric.NewGauge(), heldTopics: heldMetric.NewGauge(),
		registrations: registrationsMetric.NewCounterVec(), departures: departuresMetric.NewCounterVec(),
		registry: prometheus.NewRegistry(),
	}
	for _, c := range []prometheus.Collector{m.brokers, m.topics, m.heldTopics, routes, m.registrations, m.departures} {
		m.registry.MustRegister(c)
		if external != nil {
			err = errors.Join(err, external.Register(c))
		}
	}
	return m, err
}

// MetricsAddr returns the address of /metrics, or nil if the name server does not serve it.
func (s *Server) MetricsAddr() net.Addr { return s.metrics.endpoint.MetricsAddr() }

func (s *Server) openEndpoint(guest *telemetry.Guest) (err error) {
	cfg := s.cfg.Load()
	options := telemetry.Options{
		Keys: cfg.Metrics, BindAddress: cfg.BindAddress, Log: s.log,
		Service: "namesrv", Instance: strconv.Itoa(s.Addr().Port),
	}
	if cfg.EnableControllerInNamesrv { // The controller reads the same keys, and binds the ports.
		options.Keys = conf.Metrics{}
	}
	s.metrics.guest = guest
	s.metrics.endpoint, err = telemetry.Open(options)
	return err
}

// runEndpoint reports on the name server until ctx ends.
func (s *Server) runEndpoint(ctx context.Context) error {
	m := s.metrics
	defer m.endpoint.Close()
	source := telemetry.Source{Ready: s.ready, TLS: s.tls.Server, Collect: func(x *telemetry.Export) {
		x.Gather(m.registry, x.UserLabels)
		metricTable.Write(x, x.UserLabels, scrape{x, s})
	}, Reload: s.tls.Reload}
	if m.guest != nil {
		m.guest.Set(&source)
		defer m.guest.Set(nil)
	}
	m.endpoint.Attach(source)
	return m.endpoint.Run(ctx)
}

// ready returns an error while route lookups are refused, or while routes may lack a group.
func (s *Server) ready() error {
	cfg := s.cfg.Load()
	if cfg.NeedWaitForService && s.clock.Now().Sub(s.started) < time.Duration(cfg.WaitSecondsForService)*time.Second {
		return errors.New("route lookups are refused: waitSecondsForService has not passed since the start")
	}
	return s.roster.ready()
}
