package metrics

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/observe/alerts"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/telemetry"
)

// defaultMaxSeries is the default of Java's metricsOtelCardinalityLimit.
const defaultMaxSeries = 50_000

var exporterSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_metrics_dropped_series_total", Type: counter,
		Help: "Series omitted because their metric has too many or takes too long, " +
			"and events that no table had room for.",
		Collect: func(s *scrape) { s.add(float64(s.exporter.dropped.Load() + s.Stats.Dropped())) },
	},
}}

// Exporter is a broker's endpoint for probes and metrics.
type Exporter struct {
	*telemetry.Endpoint
	// MaxSeries bounds the series of one metric, from the next scrape on.
	MaxSeries atomic.Int64

	sources    *Sources
	brokerAddr string
	clients    clientReports
	dropped    atomic.Int64
}

// Open starts to answer probes on the configured ports. The caller must call Close.
// A nil network is the machine's.
func Open(c *conf.Broker, network netw.Network, log *zap.Logger) (*Exporter, error) {
	endpoint, err := telemetry.Open(telemetry.Options{
		Keys: c.Metrics, BindAddress: c.BindAddress, Net: network, Log: log,
		Service: "broker", Instance: strconv.Itoa(int(c.ListenPort)),
		Labels: map[string]string{"cluster": c.BrokerClusterName, "node_type": "broker", "node_id": c.BrokerName},
	})
	if err != nil {
		return nil, err
	}
	if err := checkLabels(c.MetricsLabel); err != nil && endpoint.Exports() {
		endpoint.Close()
		return nil, fmt.Errorf("metricsLabel=%s: %w", c.MetricsLabel, err)
	}
	x := &Exporter{Endpoint: endpoint}
	x.MaxSeries.Store(defaultMaxSeries)
	return x, nil
}

// checkLabels refuses a constant label that a metric has already.
func checkLabels(text string) error {
	labels, err := conf.Labels(text)
	for _, m := range All() {
		for _, l := range labels {
			if slices.Contains(m.Labels, l.Name) {
				return fmt.Errorf("%s is already a label of %s", l.Name, m.Name)
			}
		}
	}
	return err
}

// Connect starts to report on the sources.
func (x *Exporter) Connect(sources *Sources, brokerAddr string) {
	x.sources = sources
	x.brokerAddr = brokerAddr
	x.Attach(telemetry.Source{
		Ready: sources.Readiness.Ready, Starting: sources.checkTail, Collect: x.collect, TLS: sources.TLS,
		Reload: sources.Reload,
	})
}

// Addr returns the address of /metrics, or "" if it is not served.
func (x *Exporter) Addr() string {
	if addr := x.MetricsAddr(); addr != nil {
		return addr.String()
	}
	return ""
}

func (x *Exporter) collect(out *telemetry.Export) {
	s := x.newScrape(out)
	s.out, s.omitsIdle = out, out.OmitsIdle
	wantsCompat := out.ExporterNames || s.Config().MetricsExporterCompat
	if wantsCompat && s.Journal.Active() != nil {
		s.compat = newCompatView(s.figures, &x.clients)
		for _, m := range Compat() {
			s.write(m, out.UserLabels)
		}
	}
	stored := maps.Clone(out.Labels)
	maps.Copy(stored, StoredLabels)
	for _, m := range All() {
		if m.Stored {
			s.write(m, stored)
		} else {
			s.write(m, out.Labels)
		}
	}
}

// Reader returns a reader of the metrics, whatever metricsExporterType is. Its calls share what they compute,
// as the metrics of one scrape do. It must follow Connect.
func (x *Exporter) Reader() alerts.Reader {
	s := x.newScrape(nil)
	return func(name string) (series []alerts.Series, complete bool) {
		m, ok := byName()[name]
		if !ok {
			panic("no metric is named " + name)
		}
		var list seriesList
		s.sink = &list
		s.series = 0
		s.unknown = 0
		if !m.Grouped || s.HA.Replicated() {
			m.Collect(s)
		}
		return list, s.omitted() == 0
	}
}

var byName = sync.OnceValue(func() map[string]Metric {
	table := map[string]Metric{}
	for _, m := range All() {
		for _, name := range m.Names() {
			table[name] = m
		}
	}
	return table
})

type seriesList []alerts.Series

func (l *seriesList) Add(value float64, labels ...string) {
	*l = append(*l, alerts.Series{Labels: slices.Clone(labels), Value: value})
}

// AddHistogram adds a series for each bucket, whose upper bound is the last label.
func (l *seriesList) AddHistogram(count uint64, _ float64, buckets map[float64]uint64, labels ...string) {
	l.Add(float64(count), append(slices.Clip(labels), "+Inf")...)
	for bound, n := range buckets {
		l.Add(float64(n), append(slices.Clip(labels), strconv.FormatFloat(bound, 'g', -1, 64))...)
	}
}
