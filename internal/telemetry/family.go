package telemetry

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

var metricTypes = map[string]dto.MetricType{
	Gauge: dto.MetricType_GAUGE, Counter: dto.MetricType_COUNTER, Histogram: dto.MetricType_HISTOGRAM,
}

// batchSize is the number of series that an Export holds.
const batchSize = 64

// Export receives the metrics of one scrape or push. Each family is written once, by Gather or by
// Begin and the calls that follow it.
type Export struct {
	// Labels holds the daemon's labels, and UserLabels those of them that come from metricsLabel.
	// Neither may be modified.
	Labels, UserLabels map[string]string
	// Pushed means that units are sent separately, so names with a unit suffix are not needed.
	Pushed bool
	// ExporterNames means that the scrape asks for the metrics of rocketmq-exporter too.
	ExporterNames bool
	// OmitsIdle means that the scrape wants no series of idle topics and consumer groups.
	OmitsIdle bool

	write func(*dto.MetricFamily) error // May modify the values of a batch, but not keep it.
	err   error

	family   Family
	constant map[string]string
	batch    *dto.MetricFamily
	slots    []*slot // Reused by the batches of a family.
	bounds   []float64
}

// slot is the storage to which the fields of one series point.
type slot struct {
	metric dto.Metric
	labels []string
	value  float64 // The sum, in a histogram.
	count  uint64
}

// Failed reports whether the destination has failed, so that further series would be discarded.
func (x *Export) Failed() bool { return x.err != nil }

// Gather writes the families of a registry, with additional constant labels.
func (x *Export) Gather(g prometheus.Gatherer, constant map[string]string) {
	x.flush()
	families, err := g.Gather()
	x.err = cmp.Or(x.err, err)
	for _, f := range families {
		for _, m := range f.Metric {
			m.Label = withLabels(m.Label, constant)
		}
		if x.err == nil {
			x.err = x.write(f)
		}
	}
}

// Begin starts a family. Its own labels take precedence over constant labels of the same name.
func (x *Export) Begin(f Family, constant map[string]string) {
	x.flush()
	x.family = f
	x.constant = constant
	x.slots = x.slots[:0]
	x.batch = &dto.MetricFamily{Name: &f.Name, Help: &f.Help, Type: metricTypes[f.Type].Enum()}
	if x.Pushed {
		x.batch.Unit = &f.Unit
	}
}

// Add writes a series of a gauge or counter. It panics if the labels do not fit the family.
func (x *Export) Add(value float64, labels ...string) { x.next(labels).value = value }

// AddHistogram writes a series of a histogram, given its cumulative counts by upper bound.
func (x *Export) AddHistogram(count uint64, sum float64, buckets map[float64]uint64, labels ...string) {
	s := x.next(labels)
	s.count = count
	s.value = sum
	x.bounds = x.bounds[:0]
	for bound := range buckets {
		x.bounds = append(x.bounds, bound)
	}
	slices.Sort(x.bounds)
	h := s.metric.Histogram
	for len(h.Bucket) < len(buckets) {
		h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: new(float64), CumulativeCount: new(uint64)})
	}
	h.Bucket = h.Bucket[:len(buckets)]
	for i, bound := range x.bounds {
		*h.Bucket[i].UpperBound = bound
		*h.Bucket[i].CumulativeCount = buckets[bound]
	}
}

// next appends a series to the batch.
func (x *Export) next(labels []string) *slot {
	if len(labels) != len(x.family.Labels) {
		panic(fmt.Sprintf("%s has %d labels, not %d", x.family.Name, len(x.family.Labels), len(labels)))
	}
	if len(x.batch.Metric) == batchSize {
		x.flush()
	}
	if len(x.batch.Metric) == len(x.slots) {
		x.slots = append(x.slots, x.newSlot())
	}
	s := x.slots[len(x.batch.Metric)]
	for i, label := range labels {
		s.labels[i] = validText(label)
	}
	x.batch.Metric = append(x.batch.Metric, &s.metric)
	return s
}

func (x *Export) newSlot() *slot {
	s := &slot{labels: make([]string, len(x.family.Labels))}
	for i := range s.labels {
		s.metric.Label = append(s.metric.Label, &dto.LabelPair{Name: &x.family.Labels[i], Value: &s.labels[i]})
	}
	s.metric.Label = withLabels(s.metric.Label, x.constant)
	switch x.family.Type {
	case Gauge:
		s.metric.Gauge = &dto.Gauge{Value: &s.value}
	case Counter:
		s.metric.Counter = &dto.Counter{Value: &s.value}
	case Histogram:
		s.metric.Histogram = &dto.Histogram{SampleCount: &s.count, SampleSum: &s.value}
	}
	return s
}

func (x *Export) flush() {
	if len(x.batch.GetMetric()) == 0 {
		return
	}
	if x.err == nil {
		x.err = x.write(x.batch)
	}
	x.batch.Metric = x.batch.Metric[:0]
}

// withLabels returns a sorted copy of own, extended by the constant labels that it lacks.
func withLabels(own []*dto.LabelPair, constant map[string]string) []*dto.LabelPair {
	all := slices.Clone(own)
	for name, value := range constant {
		if !slices.ContainsFunc(own, func(p *dto.LabelPair) bool { return p.GetName() == name }) {
			value = validText(value)
			all = append(all, &dto.LabelPair{Name: &name, Value: &value})
		}
	}
	slices.SortFunc(all, func(a, b *dto.LabelPair) int { return cmp.Compare(a.GetName(), b.GetName()) })
	return all
}

func validText(s string) string {
	if utf8.ValidString(s) { // This is several times faster.
		return s
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}
