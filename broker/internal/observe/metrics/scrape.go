package metrics

import (
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/observe/backlog"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/telemetry"
)

// scrape streams the series of one export. Adding a series can block on the network, so a collect
// function must not do it under a service's lock.
type scrape struct {
	*figures
	exporter *Exporter
	out      *telemetry.Export
	sink     sink // Is out, unless the series are read within the process.

	// Each of these is computed once per scrape.
	survey    func() *inspect.Survey
	lags      func() []lag
	ages      func() *backlog.Ages
	judged    func() []*judgedTopic
	declining func() []judgedGroup
	parents   func() map[string]string

	compat    *compatView // Nil unless the metrics of rocketmq-exporter are served.
	omitsIdle bool        // Idle topics and groups get no series.
	maxSeries int         // Series allowed for one name.
	series    int         // Series offered for the current name.
	unknown   int         // Series of the current name whose value could not be found in time.
}

type sink interface {
	Add(value float64, labels ...string)
	AddHistogram(count uint64, sum float64, buckets map[float64]uint64, labels ...string)
}

func (x *Exporter) newScrape(to sink) *scrape {
	s := &scrape{figures: newFigures(x.sources), exporter: x, sink: to, maxSeries: int(x.MaxSeries.Load())}
	s.survey = sync.OnceValue(func() *inspect.Survey { return s.Surveys.Recent(time.Time{}) })
	s.ages = sync.OnceValue(func() *backlog.Ages { return backlog.NewAges(s.Clock, ageBudget) })
	s.judged = sync.OnceValue(s.judge)
	s.declining = sync.OnceValue(s.decliningGroups)
	s.parents = sync.OnceValue(s.liteParents)
	s.lags = sync.OnceValue(s.consumerLags)
	return s
}

// omitted returns the number of series of the current name that were left out.
func (s *scrape) omitted() int { return max(s.series-s.maxSeries, 0) + s.unknown }

// write collects a metric under each of its names.
func (s *scrape) write(m Metric, constant map[string]string) {
	lacksReplicas := m.Grouped && !s.HA.Replicated()
	if s.out.Failed() || lacksReplicas {
		return
	}
	names := m.Names()
	if s.out.Pushed {
		names = names[:1]
	}
	for _, m.Name = range names {
		s.series = 0
		s.unknown = 0
		s.out.Begin(m.Family(), constant)
		m.Collect(s)
	}
	s.exporter.dropped.Add(int64(s.omitted()))
}

// add emits one series of a gauge or counter. It panics if the labels do not fit the metric.
func (s *scrape) add(value float64, labels ...string) {
	if s.admit() {
		s.sink.Add(value, labels...)
	}
}

// addBool emits 1 or 0.
func (s *scrape) addBool(value bool, labels ...string) {
	if value {
		s.add(1, labels...)
	} else {
		s.add(0, labels...)
	}
}

func (s *scrape) addHistogram(h stats.Histogram, labels ...string) {
	if s.admit() {
		s.sink.AddHistogram(h.Count, h.Sum, h.Buckets, labels...)
	}
}

// admit counts a series, and reports whether the metric has room for it.
func (s *scrape) admit() bool {
	s.series++
	return s.series <= s.maxSeries
}

// isSystem returns the label is_system. Either name may be empty.
func (s *scrape) isSystem(topic, group string) string {
	prefix := group[:min(len(group), len(rocketmq.SystemGroupPrefix))]
	systemGroup := strings.EqualFold(prefix, rocketmq.SystemGroupPrefix)
	return strconv.FormatBool(s.Meta.IsSystemTopic(topic) || systemGroup)
}
