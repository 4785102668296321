package mirror

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/telemetry"
)

const (
	metricPrefix = "rocketmq_go_mirror_"
	expiredTotal = "expired_messages_total"
)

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

var shardMetrics = []struct {
	name, kind, help string
	read             func(*shard) int64
}{
	{"lag_messages", telemetry.Gauge, "Source messages that the mirror has not passed yet.", lagMessages},
	{"lag_seconds", telemetry.Gauge, "Age of the oldest message that is known to be waiting.", lagSeconds},
	{"stalled_queues", telemetry.Gauge, "Queues whose last attempt failed.", stalledQueues},
	{"lost_messages", telemetry.Gauge, "Expired and skipped messages according to the checkpoints, over all runs.",
		lostMessages},
	{"active", telemetry.Gauge, "Whether this instance holds the lock.", locksHeld},
	{"copied_messages_total", telemetry.Counter, "Copies that the target has acknowledged.", copiedMessages},
	{"copied_bytes_total", telemetry.Counter, "Body bytes of the acknowledged copies.",
		func(h *shard) int64 { return h.counts.bytes.Load() }},
	{"filtered_messages_total", telemetry.Counter, "Messages left out for their tag, their origin or -skip.",
		func(h *shard) int64 { return h.counts.filtered.Load() }},
	{expiredTotal, telemetry.Counter, "Messages that the source deleted before they were copied.",
		func(h *shard) int64 { return h.counts.expired.Load() }},
	{"truncations_total", telemetry.Counter, "Queues of either side that lost their tail or were recreated.",
		func(h *shard) int64 { return h.counts.truncations.Load() }},
	{"failures_total", telemetry.Counter, "Failed attempts to copy from a queue.",
		func(h *shard) int64 { return h.counts.failures.Load() }},
}

var missingFamily = telemetry.Family{
	Name: metricPrefix + "missing_topics", Type: telemetry.Gauge, Help: "Topics without a usable route at the source.",
}

// Families lists the metrics of a mirror.
func Families() (list []telemetry.Family) {
	for _, m := range shardMetrics {
		list = append(list, telemetry.Family{
			Name: metricPrefix + m.name, Type: m.kind, Help: m.help, Labels: []string{"topic", "broker_name"},
		})
	}
	return append(list, missingFamily)
}

func (m *mirror) total(read func(*shard) int64) (sum int64) {
	for _, h := range *m.shards.Load() {
		sum += read(h)
	}
	return sum
}

// collect reports a shard's expired messages as 0 the first time. A mirror finds them as soon as
// it starts, and increase() would miss a series that begins with that count.
func (m *mirror) collect(x *telemetry.Export) {
	for i, family := range Families()[:len(shardMetrics)] {
		x.Begin(family, x.Labels)
		for _, h := range *m.shards.Load() {
			value := shardMetrics[i].read(h)
			if family.Name == metricPrefix+expiredTotal && !h.scraped.Swap(true) {
				value = 0
			}
			x.Add(float64(value), h.topic, h.broker)
		}
	}
	x.Begin(missingFamily, x.Labels)
	x.Add(float64(m.missingTopics.Load()))
}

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
