package proxy

import (
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting"
)

// scrape is what one export reads.
type scrape struct {
	*telemetry.Export
	*Server
	// These are the connections of gRPC clients, and the bytes of their incomplete requests.
	grpcConns    int
	partialBytes int64
}

var (
	callsMetric = telemetry.CounterOf[scrape]("rocketmq_proxy_grpc_requests_total",
		"Finished calls, by the status in the response.", []string{"method", "code"}, nil)
	relayedMetric = telemetry.CounterOf[scrape]("rocketmq_proxy_remoting_requests_total",
		"Finished remoting requests.", []string{"request", "code"}, nil)
	latencyMetric = telemetry.Metric[scrape]{
		Name: "rocketmq_proxy_grpc_latency_seconds", Type: telemetry.Histogram, Labels: []string{"method"},
		Help: "Duration of calls, long polls included.",
	}
)

var metricTable = telemetry.Table[scrape]{
	telemetry.GaugeOf("rocketmq_proxy_up", "Always 1.", nil, func(s scrape) { s.Add(1) }),
	telemetry.GaugeOf("rocketmq_proxy_connections", "Connections of clients.", []string{"protocol"}, func(s scrape) {
		s.Add(float64(s.grpcConns), "grpc")
		conns, _ := s.remoting.CountConns()
		s.Add(float64(conns), "remoting")
	}),
	telemetry.GaugeOf("rocketmq_proxy_grpc_clients", "Open telemetry streams.", nil,
		func(s scrape) { s.Add(float64(s.messaging.Clients())) }),
	telemetry.GaugeOf("rocketmq_proxy_grpc_calls", "Calls in progress, which grpcMaxConcurrentCalls limits.", nil,
		func(s scrape) { s.Add(float64(s.messaging.Calls.Used())) }),
	telemetry.GaugeOf("rocketmq_proxy_renewed_messages", "Messages that are kept invisible for push consumers.", nil,
		func(s scrape) { s.Add(float64(s.messaging.Leases.Used())) }),
	telemetry.GaugeOf("rocketmq_proxy_buffer_bytes", "Memory that proxyBufferBytes limits.", []string{"buffer"},
		func(s scrape) {
			s.Add(float64(s.partialBytes), "partial")
			s.Add(float64(s.messaging.Requests.Used()), "requests")
			s.Add(float64(s.messaging.Unread.Used()), "unread")
		}),
	telemetry.GaugeOf("rocketmq_proxy_held_requests", "Requests that wait for a master.", nil,
		func(s scrape) { s.Add(float64(s.cluster.Held.Load())) }),
	telemetry.CounterOf("rocketmq_proxy_master_changes_total", "Changes of a broker group's master.", nil,
		func(s scrape) { s.Add(float64(s.cluster.MasterChanges.Load())) }),
	telemetry.CounterOf("rocketmq_proxy_dismissed_connections_total",
		"Connections of gRPC clients that were closed because this proxy was cut off from all masters.", nil,
		func(s scrape) { s.Add(float64(s.dismissed.Load())) }),
	telemetry.CounterOf("rocketmq_proxy_trace_records_total",
		"Records for grpcTraceTopic, with the result written or dropped.", []string{"result"}, func(s scrape) {
			written, dropped := s.messaging.Traces.Counts()
			s.Add(float64(written), "written")
			s.Add(float64(dropped), "dropped")
		}),
	callsMetric, latencyMetric, relayedMetric,
	telemetry.CounterOf("rocketmq_proxy_limit_refusals_total",
		"Requests and connections whose owner had used up its share of a limit.", []string{"limit"}, func(s scrape) {
			for _, name := range limits.OfProxy {
				s.Add(float64(s.refusals.Count(name)), string(name))
			}
		}),
	telemetry.GaugeOf("rocketmq_proxy_memory_used_bytes",
		"The estimated memory of what the proxy keeps for clients under a limit.", []string{"limit"}, func(s scrape) {
			for name, bytes := range s.refusals.Memory.Used {
				s.Add(float64(bytes), string(name))
			}
		}),
	telemetry.GaugeOf("rocketmq_proxy_memory_size_bytes", "The memory that those limits share.", nil,
		func(s scrape) { s.Add(float64(s.refusals.Memory.Size())) }),
	telemetry.CounterOf("rocketmq_proxy_limit_waits_total", "Times that a request has had to wait for its turn.",
		[]string{"protocol"}, func(s scrape) {
			s.Add(float64(s.messaging.Waits()), "grpc")
			s.Add(float64(s.room.Usage().Waits+s.window.Usage().Waits), "remoting")
		}),
	telemetry.CounterOf("rocketmq_proxy_auth_refusals_total", "Requests that failed authentication or authorization.",
		[]string{"check"}, func(s scrape) {
			s.Add(float64(s.guard.Audit.Unauthenticated.Load()), "authentication")
			s.Add(float64(s.guard.Audit.Unauthorized.Load()), "authorization")
		}),
}

// Metrics lists the metrics that are specific to a proxy.
func Metrics() []telemetry.Family { return metricTable.Families() }

// counters holds the metrics of finished requests.
type counters struct {
	registry       *prometheus.Registry
	calls, relayed *prometheus.CounterVec
	latency        *prometheus.HistogramVec
}

func newCounters() *counters {
	c := &counters{
		registry: prometheus.NewRegistry(), calls: callsMetric.NewCounterVec(), relayed: relayedMetric.NewCounterVec(),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: latencyMetric.Name, Help: latencyMetric.Help, Buckets: prometheus.ExponentialBuckets(0.0005, 3, 11),
		}, latencyMetric.Labels),
	}
	c.registry.MustRegister(c.calls, c.relayed, c.latency)
	return c
}

func (c *counters) observeCall(method string, result mqv2.Code, took time.Duration) {
	c.calls.WithLabelValues(method, mqv2.Code_name[int32(result)]).Inc()
	c.latency.WithLabelValues(method).Observe(took.Seconds())
}

func (c *counters) observeAnswer(a remoting.Answer) {
	c.relayed.WithLabelValues(a.Code.String(), a.Result.String()).Inc()
}

func openEndpoint(cfg *conf.Proxy, log *zap.Logger) (*telemetry.Endpoint, error) {
	return telemetry.Open(telemetry.Options{
		Keys: cfg.Metrics, BindAddress: cfg.BindAddress, Log: log,
		Service: "proxy", Instance: strconv.Itoa(int(cfg.GrpcServerPort)),
		Labels: map[string]string{
			"cluster": cfg.ProxyClusterName, "node_type": "proxy", "node_id": cfg.ProxyName,
			"proxy_mode": strings.ToLower(cfg.ProxyMode),
		},
	})
}

func (s *Server) collect(x *telemetry.Export) {
	read := scrape{Export: x, Server: s}
	read.grpcConns, read.partialBytes = s.messaging.Transport.Usage()
	metricTable.Write(x, x.Labels, read)
	x.Gather(s.counters.registry, x.Labels)
}
