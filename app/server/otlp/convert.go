package otlp

import (
	dto "github.com/prometheus/client_model/go"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"google.golang.org/protobuf/proto"
)

// convert copies a batch. The times are in Unix nanoseconds.
func convert(batch *dto.MetricFamily, t metricspb.AggregationTemporality, start, end uint64) *metricspb.Metric {
	var numbers []*metricspb.NumberDataPoint
	var histograms []*metricspb.HistogramDataPoint
	for _, m := range batch.Metric {
		var labels []*commonpb.KeyValue
		for _, l := range m.Label {
			labels = append(labels, attribute(l.GetName(), l.GetValue()))
		}
		if m.Histogram != nil {
			point := histogramPoint(m.Histogram)
			point.Attributes = labels
			point.StartTimeUnixNano = start
			point.TimeUnixNano = end
			histograms = append(histograms, point)
			continue
		}
		value := m.Gauge.GetValue()
		if m.Counter != nil {
			value = m.Counter.GetValue()
		}
		numbers = append(numbers, &metricspb.NumberDataPoint{
			Attributes: labels, StartTimeUnixNano: start, TimeUnixNano: end,
			Value: &metricspb.NumberDataPoint_AsDouble{AsDouble: value},
		})
	}
	out := &metricspb.Metric{Name: batch.GetName(), Description: batch.GetHelp(), Unit: batch.GetUnit()}
	switch batch.GetType() {
	case dto.MetricType_HISTOGRAM:
		out.Data = &metricspb.Metric_Histogram{
			Histogram: &metricspb.Histogram{DataPoints: histograms, AggregationTemporality: t},
		}
	case dto.MetricType_COUNTER:
		out.Data = &metricspb.Metric_Sum{
			Sum: &metricspb.Sum{DataPoints: numbers, AggregationTemporality: t, IsMonotonic: true},
		}
	default:
		out.Data = &metricspb.Metric_Gauge{Gauge: &metricspb.Gauge{DataPoints: numbers}}
	}
	return out
}

// histogramPoint turns cumulative buckets into disjoint ones, and adds the overflow bucket.
func histogramPoint(h *dto.Histogram) *metricspb.HistogramDataPoint {
	point := &metricspb.HistogramDataPoint{Count: h.GetSampleCount(), Sum: proto.Float64(h.GetSampleSum())}
	var below uint64
	for _, b := range h.Bucket {
		// The deltas across an unnoticed reset need not be cumulative.
		upTo := min(max(b.GetCumulativeCount(), below), point.Count)
		point.ExplicitBounds = append(point.ExplicitBounds, b.GetUpperBound())
		point.BucketCounts = append(point.BucketCounts, upTo-below)
		below = upTo
	}
	point.BucketCounts = append(point.BucketCounts, point.Count-below)
	return point
}

func attribute(key, value string) *commonpb.KeyValue {
	text := &commonpb.AnyValue_StringValue{StringValue: value}
	return &commonpb.KeyValue{Key: key, Value: &commonpb.AnyValue{Value: text}}
}
