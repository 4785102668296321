package controller

import (
	"cmp"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/castor-mq/castor/internal/telemetry"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// The names without a prefix are those of Java's ControllerMetricsManager.
var (
	requestsMetric = metric{
		Name: "request_total", Type: telemetry.Counter, Labels: []string{"request_type", "request_handle_status"},
		Help: "Requests.",
	}
	requestLatencyMetric = metric{
		Name: "request_latency", Type: telemetry.Histogram, Unit: "microseconds", Labels: []string{"request_type"},
		Help: "Time to answer a request that needs the quorum, in microseconds.",
	}
	appendsMetric = metric{
		Name: "dledger_op_total", Type: telemetry.Counter,
		Labels: []string{"dledger_operation", "dLedger_operation_status"}, Help: "Commands proposed to the quorum.",
	}
	appendLatencyMetric = metric{
		Name: "dledger_op_latency", Type: telemetry.Histogram, Unit: "microseconds",
		Labels: []string{"dledger_operation"}, Help: "Time to commit a command, in microseconds.",
	}
	electionsMetric = metric{
		Name: "election_total", Type: telemetry.Counter, Labels: []string{"cluster", "broker_set", "election_result"},
		Help: "Elections of masters.",
	}
	refusedMetric = metric{
		Name: "rocketmq_controller_refused_messages_total", Type: telemetry.Counter,
		Help: "Messages between controllers that were refused.",
	}
)

// Metrics lists the metrics that are specific to a controller.
func Metrics() []telemetry.Family { return metricTable.Families() }

// metrics holds the controller's counters and the endpoint that exports them.
type metrics struct {
	requests  *prometheus.CounterVec
	latencies []*prometheus.HistogramVec
	appends   *prometheus.CounterVec
	appended  []*prometheus.HistogramVec
	elections *prometheus.CounterVec
	strangers prometheus.Counter

	endpoint *telemetry.Endpoint
}

// latencyBuckets are Java's, in µs: 1, 3 and 5 times each power of ten up to 10 s.
var latencyBuckets = []float64{
	1, 3, 5, 10, 30, 50, 100, 300, 500, 1e3, 3e3, 5e3, 1e4, 3e4, 5e4, 1e5, 3e5, 5e5, 1e6, 3e6, 5e6, 1e7,
}

func newMetrics(s *Server, self Member, guest *telemetry.Guest) (*metrics, error) {
	cfg := s.cfg.Load()
	endpoint, err := telemetry.Open(telemetry.Options{
		Keys: cfg.Metrics, BindAddress: cfg.BindAddress, Log: s.log, Guest: guest,
		Service: "controller", Instance: self.ID,
		Labels: map[string]string{"address": self.Addr, "group": s.group, "peer_id": self.ID},
	})
	if err != nil {
		return nil, err
	}
	registry := prometheus.NewRegistry()
	m := &metrics{
		requests: requestsMetric.NewCounterVec(), latencies: registerLatency(registry, requestLatencyMetric),
		appends: appendsMetric.NewCounterVec(), appended: registerLatency(registry, appendLatencyMetric),
		elections: electionsMetric.NewCounterVec(), strangers: refusedMetric.NewCounterVec().WithLabelValues(),
		endpoint: endpoint,
	}
	registry.MustRegister(m.requests, m.appends, m.elections, m.strangers)
	endpoint.Attach(telemetry.Source{Ready: s.ready, TLS: s.tls.Server, Collect: func(x *telemetry.Export) {
		x.Gather(registry, x.Labels)
		metricTable.Write(x, x.Labels, s.newScrape(x))
	}, Reload: s.tls.Reload})
	return m, nil
}

// registerLatency returns two histograms, because some Java versions append the unit to the name.
func registerLatency(registry *prometheus.Registry, f metric) (both []*prometheus.HistogramVec) {
	for _, name := range f.Names() {
		options := prometheus.HistogramOpts{Name: name, Help: f.Help, Buckets: latencyBuckets}
		h := prometheus.NewHistogramVec(options, f.Labels)
		registry.MustRegister(h)
		both = append(both, h)
	}
	return both
}

// ready implements /readyz.
func (s *Server) ready() error {
	if status := s.Status(); status.Leader == (Member{}) {
		return errors.New(cmp.Or(status.trouble, "no leader of the quorum is known"))
	}
	return nil
}

// answered counts an answer to a request of a client.
func (m *metrics) answered(a remoting.Answer) {
	if a.Code != quorumCode && a.Code != remoting.NoRoute {
		m.requests.WithLabelValues(a.Code.String(), handleStatus(a.Result)).Inc()
	}
}

// served measures a request that was answered by the quorum.
func (m *metrics) served(c code.Request, took time.Duration) { observe(m.latencies, took, c.String()) }

func observe(hs []*prometheus.HistogramVec, took time.Duration, label string) {
	for _, h := range hs {
		h.WithLabelValues(label).Observe(float64(took.Microseconds()))
	}
}

func handleStatus(rc code.Response) string {
	if rc == code.Success || rc == code.ControllerMasterStillExist {
		return "success"
	}
	return "failed"
}

// append counts a command that was given to the quorum.
func (m *metrics) append(took time.Duration, err error) {
	status := "success"
	switch {
	case errors.Is(err, errTimeout):
		status = "timeout"
	case err != nil:
		status = "failed"
	}
	m.appends.WithLabelValues("append", status).Inc()
	observe(m.appended, took, "append")
}
