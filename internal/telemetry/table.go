package telemetry

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// The types of metrics.
const (
	Gauge     = "gauge"
	Counter   = "counter"
	Histogram = "histogram"
)

// Table lists the metrics of a daemon. S is what a row needs to read and add its series.
type Table[S any] []Metric[S]

// Metric is a row of a Table.
type Metric[S any] struct {
	Name, Type, Help string
	Unit             string   // The suffix that Java's exporter adds. Both spellings are exported.
	Labels           []string // The labels besides those of the daemon.
	Stored           bool     // On a broker, the series also have the labels of the store.
	Grouped          bool     // Only brokers with replicas export the metric.
	// Collect adds the series. It is nil if a registry holds them.
	Collect func(S)
}

// Family is the description of a Metric.
type Family struct {
	Name, Type, Help string
	Unit             string // Sent with pushed metrics.
	Labels           []string
}

// GaugeOf returns the row of a gauge.
func GaugeOf[S any](name, help string, labels []string, collect func(S)) Metric[S] {
	return Metric[S]{Name: name, Type: Gauge, Help: help, Labels: labels, Collect: collect}
}

// CounterOf returns the row of a counter.
func CounterOf[S any](name, help string, labels []string, collect func(S)) Metric[S] {
	return Metric[S]{Name: name, Type: Counter, Help: help, Labels: labels, Collect: collect}
}

// Write collects the rows that no registry holds, with additional constant labels.
func (t Table[S]) Write(x *Export, constant map[string]string, s S) {
	for _, m := range t {
		if m.Collect != nil {
			x.Begin(m.Family(), constant)
			m.Collect(s)
		}
	}
}

// Families describes the rows.
func (t Table[S]) Families() (list []Family) {
	for _, m := range t {
		list = append(list, m.Family())
	}
	return list
}

// Family describes the row.
func (m Metric[S]) Family() Family { return Family{m.Name, m.Type, m.Help, m.Unit, m.Labels} }

// Names returns the names under which the metric is exported.
func (m Metric[S]) Names() []string {
	if m.Unit == "" || strings.Contains(m.Name, m.Unit) {
		return []string{m.Name}
	}
	return []string{m.Name, m.Name + "_" + m.Unit}
}

// NewCounterVec returns unregistered counters for the metric.
func (m Metric[S]) NewCounterVec() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: m.Name, Help: m.Help}, m.Labels)
}

// NewGauge returns an unregistered gauge for a metric without labels.
func (m Metric[S]) NewGauge() prometheus.Gauge {
	return prometheus.NewGauge(prometheus.GaugeOpts{Name: m.Name, Help: m.Help})
}
