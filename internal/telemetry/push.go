package telemetry

import (
	"context"
	"time"

	dto "github.com/prometheus/client_model/go"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
)

// Pusher sends gauges, counters and histograms to a destination. It has one caller at a time.
type Pusher interface {
	// Write takes a batch whose counts cover the time from start to end. It must not keep the batch.
	Write(ctx context.Context, batch *dto.MetricFamily, start, end time.Time) error
	// Flush sends the batches that Write has buffered. It may keep those of a failed request, and then
	// sends them at its next call.
	Flush(ctx context.Context) error
	Close()
}

// NewOTLPPusher implements OTLP_GRPC. A main package sets it before the first Open, so that other
// programs need not link gRPC.
var NewOTLPPusher func(Options) (Pusher, error)

// newPusher returns nil if metrics are not pushed.
func newPusher(o Options) (Pusher, error) {
	switch {
	case o.Keys.MetricsExporterType == "LOG":
		return logPusher{o.Log.Core()}, nil
	case o.Keys.MetricsExporterType != "OTLP_GRPC":
	case o.Keys.MetricsGrpcExporterTarget == "": // Apache RocketMQ starts too.
		o.Log.Warn("no metrics are exported: metricsExporterType=OTLP_GRPC needs metricsGrpcExporterTarget")
	case NewOTLPPusher == nil:
		o.Log.Warn("no metrics are exported: metricsExporterType=OTLP_GRPC needs the castor command; " +
			"this program embeds Castor as a Go library, which lacks that exporter")
	default:
		return NewOTLPPusher(o)
	}
	return nil, nil
}

// defaultPushInterval applies to a configuration that was built without defaults.
const defaultPushInterval = time.Minute

func (e *Endpoint) pushInterval() time.Duration {
	ms := e.opts.Keys.MetricGrpcExporterIntervalInMills
	if e.opts.Keys.MetricsExporterType == "LOG" {
		ms = e.opts.Keys.MetricLoggingExporterIntervalInMills
	}
	if interval := time.Duration(ms) * time.Millisecond; interval > 0 {
		return interval
	}
	return defaultPushInterval
}

// pushPeriodically logs only the first of a run of failures.
func (e *Endpoint) pushPeriodically(ctx context.Context) {
	var increases deltas
	start := time.Now()
	failing := false
	for range lifecycle.Ticks(ctx, clock.Real{}, e.pushInterval(), nil) {
		end := time.Now()
		// Nothing is collected until an earlier request has been repeated, so the next increases cover the outage.
		err := e.pusher.Flush(ctx)
		if err == nil {
			err = e.push(ctx, &increases, start, end)
			if e.opts.Keys.MetricsInDelta {
				increases.endRound(err == nil)
				start = end
			}
		}
		switch {
		case err != nil && !failing && ctx.Err() == nil:
			e.opts.Log.Warn("cannot push metrics; retrying at each interval", zap.Error(err))
		case err == nil && failing:
			e.opts.Log.Info("metrics are pushed again")
		}
		failing = err != nil
	}
}

func (e *Endpoint) push(ctx context.Context, increases *deltas, start, end time.Time) error {
	err := e.export(&Export{Pushed: true, write: func(batch *dto.MetricFamily) error {
		if batch.GetType() == dto.MetricType_SUMMARY {
			return nil
		}
		if e.opts.Keys.MetricsInDelta {
			increases.apply(batch)
		}
		return e.pusher.Write(ctx, batch, start, end)
	}})
	if err != nil {
		return err
	}
	return e.pusher.Flush(ctx)
}

// logPusher writes one log line per batch.
type logPusher struct{ core zapcore.Core }

func (p logPusher) Write(_ context.Context, batch *dto.MetricFamily, _, end time.Time) error {
	if !p.core.Enabled(zap.InfoLevel) {
		return nil
	}
	series := make([]loggedSeries, len(batch.Metric))
	for i, m := range batch.Metric {
		series[i] = loggedSeries{m}
	}
	// Writing to the core avoids the logger's sampling, which would drop most of these lines.
	return p.core.Write(zapcore.Entry{Level: zap.InfoLevel, Time: end, Message: "metric"},
		[]zap.Field{zap.String("name", batch.GetName()), zap.Objects("series", series)})
}

func (logPusher) Flush(context.Context) error { return nil }
func (logPusher) Close()                      {}

type loggedSeries struct{ metric *dto.Metric }

func (s loggedSeries) MarshalLogObject(out zapcore.ObjectEncoder) error {
	switch m := s.metric; {
	case m.Histogram != nil:
		var bounds []float64
		var counts []uint64
		for _, b := range m.Histogram.Bucket {
			bounds = append(bounds, b.GetUpperBound())
			counts = append(counts, b.GetCumulativeCount())
		}
		out.AddUint64("count", m.Histogram.GetSampleCount())
		out.AddFloat64("sum", m.Histogram.GetSampleSum())
		zap.Float64s("le", bounds).AddTo(out)
		zap.Uint64s("buckets", counts).AddTo(out)
	case m.Counter != nil:
		out.AddFloat64("value", m.Counter.GetValue())
	default:
		out.AddFloat64("value", m.Gauge.GetValue())
	}
	out.OpenNamespace("labels")
	for _, l := range s.metric.Label {
		out.AddString(l.GetName(), l.GetValue())
	}
	return nil
}
