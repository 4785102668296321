package mirror

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/telemetry"
)

const metricPrefix = "rocketmq_go_mirror_"

func copiedMessages(h *shard) int64 { return h.counts.copied.Load() }
func lagMessages(h *shard) int64    { return h.gauges.Load().lag }
func stalledQueues(h *shard) int64  { return h.gauges.Load().stalled }
func lostMessages(h *shard) int64   { return h.gauges.Load().lost }
func locksHeld(h *shard) int64      { return h.gauges.Load().active }

func lagSeconds(h *shard) int64 { return int64(age(h.gauges.Load().oldestMs).Seconds()) }

// age returns the whole seconds since a store time, or 0 if that is unknown.
func age(storedMs int64) time.Duration {
	if storedMs <= 0 {
		return 0
	}
	return max(0, time.Since(time.UnixMilli(storedMs))).Truncate(time.Second)
}

// scrape is what one export reads.
type scrape struct {
	*telemetry.Export
	mirror *mirror
}

var metricTable = telemetry.Table[scrape]{
	perShard("lag_messages", "Source messages that the mirror has not passed yet.", lagMessages),
	perShard("lag_seconds", "Age of the oldest message that is known to be waiting.", lagSeconds),
	perShard("stalled_queues", "Queues whose last attempt failed.", stalledQueues),
	perShard("lost_messages", "Expired and skipped messages according to the checkpoints, over all runs.",
		lostMessages),
	perShard("active", "Whether this instance holds the lock.", locksHeld),
	perShard("copied_messages_total", "Copies that the target has acknowledged.", copiedMessages),
	perShard("copied_bytes_total", "Body bytes of the acknowledged copies.",
		func(h *shard) int64 { return h.counts.bytes.Load() }),
	perShard("filtered_messages_total", "Messages left out for their tag, their origin or -skip.",
		func(h *shard) int64 { return h.counts.filtered.Load() }),
	perShard("expired_messages_total", "Messages that the source deleted before they were copied.", expiredMessages),
	perShard("truncations_total", "Queues of either side that lost their tail or were recreated.",
		func(h *shard) int64 { return h.counts.truncations.Load() }),
	perShard("failures_total", "Failed attempts to copy from a queue.",
		func(h *shard) int64 { return h.counts.failures.Load() }),
	telemetry.GaugeOf(metricPrefix+"missing_topics", "Topics without a usable route at the source.", nil,
		func(s scrape) { s.Add(float64(s.mirror.missingTopics.Load())) }),
}

// perShard returns a counter if the name ends in _total, and otherwise a gauge.
func perShard(name, help string, read func(*shard) int64) telemetry.Metric[scrape] {
	m := telemetry.GaugeOf(metricPrefix+name, help, []string{"topic", "broker_name"}, func(s scrape) {
		for _, h := range *s.mirror.shards.Load() {
			s.Add(float64(read(h)), h.topic, h.broker)
		}
	})
	if strings.HasSuffix(name, "_total") {
		m.Type = telemetry.Counter
	}
	return m
}

// expiredMessages reports 0 the first time. A mirror finds them as soon as it starts, and
// increase() would miss a series that begins with that count.
func expiredMessages(h *shard) int64 {
	if !h.scraped.Swap(true) {
		return 0
	}
	return h.counts.expired.Load()
}

// Families lists the metrics of a mirror.
func Families() []telemetry.Family { return metricTable.Families() }

func (m *mirror) total(read func(*shard) int64) (sum int64) {
	for _, h := range *m.shards.Load() {
		sum += read(h)
	}
	return sum
}

func (m *mirror) collect(x *telemetry.Export) { metricTable.Write(x, x.Labels, scrape{x, m}) }

// openMetrics serves /metrics and the probes at the address of -metrics.
func (m *mirror) openMetrics() (*telemetry.Endpoint, error) {
	host, portText, err := net.SplitHostPort(m.metricsAddr)
	port, portErr := strconv.ParseUint(portText, 10, 16)
	if err != nil || portErr != nil {
		return nil, fmt.Errorf("%q is not HOST:PORT", m.metricsAddr)
	}
	endpoint, err := telemetry.Open(telemetry.Options{
		Keys:        conf.Metrics{MetricsExporterType: "PROM", MetricsPromExporterPort: int32(port)},
		BindAddress: host, Service: "mirror", Log: m.log,
		Labels: map[string]string{"source": m.source.id, "target": m.target.id},
	})
	if err == nil {
		endpoint.Attach(telemetry.Source{Ready: func() error { return nil }, Collect: m.collect})
	}
	return endpoint, err
}
