package otlp

import (
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/telemetry"
)

const seriesCount = 20_000 // More than fits in one request.

// startCollector returns its URL and the received metrics. It leaves its first calls unanswered.
func startCollector(t *testing.T, unanswered int32) (string, <-chan *metricspb.Metric) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	received := make(chan *metricspb.Metric)
	var calls atomic.Int32
	export := func(_ any, stream grpc.ServerStream) error {
		ctx := stream.Context()
		if calls.Add(1) <= unanswered {
			<-ctx.Done()
			return ctx.Err()
		}
		if got := metadata.ValueFromIncomingContext(ctx, "token"); !slices.Equal(got, []string{"a:b"}) {
			t.Errorf("the header is %q", got)
		}
		var request collectorpb.ExportMetricsServiceRequest
		if err := stream.RecvMsg(&request); err != nil {
			return err
		}
		for _, m := range request.ResourceMetrics[0].ScopeMetrics[0].Metrics {
			select {
			case received <- m:
			case <-ctx.Done():
			}
		}
		return stream.SendMsg(&collectorpb.ExportMetricsServiceResponse{})
	}
	server := grpc.NewServer(grpc.MaxRecvMsgSize(2*requestBytes), grpc.UnknownServiceHandler(export))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return "http://" + listener.Addr().String(), received
}

func startPushing(t *testing.T, series int, keys conf.Metrics) {
	telemetry.NewOTLPPusher = NewPusher
	keys.MetricsExporterType, keys.MetricGrpcExporterIntervalInMills = "OTLP_GRPC", 5
	keys.MetricsGrpcExporterHeader = "Token: a:b"
	e, err := telemetry.Open(telemetry.Options{Keys: keys, Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	e.Attach(telemetry.Source{Ready: func() error { return nil }, Collect: func(x *telemetry.Export) {
		x.Begin(telemetry.Family{Name: "size", Type: telemetry.Histogram, Unit: "bytes"}, nil)
		x.AddHistogram(6, 99, map[float64]uint64{1: 1, 10: 3})
		x.Begin(telemetry.Family{Name: "in_total", Type: telemetry.Counter, Labels: []string{"topic"}}, nil)
		for i := range series {
			x.Add(float64(i), strconv.Itoa(i))
		}
	}})
	g := lifecycle.New(t.Context())
	g.Go("push", e.Run)
	t.Cleanup(func() { _ = g.Stop(); e.Close() })
}

func await(t *testing.T, received <-chan *metricspb.Metric, name string) *metricspb.Metric {
	t.Helper()
	deadline := time.After(30 * time.Second)
	for {
		select {
		case m := <-received:
			if m.Name == name {
				return m
			}
		case <-deadline:
			t.Fatalf("%s was not pushed", name)
		}
	}
}

func TestEverySeriesArrives(t *testing.T) {
	target, received := startCollector(t, 0)
	startPushing(t, seriesCount, conf.Metrics{
		MetricsGrpcExporterTarget: target, MetricGrpcExporterTimeOutInMills: 60_000,
	})
	size := await(t, received, "size")
	if p := size.GetHistogram().DataPoints[0]; size.Unit != "bytes" || p.GetSum() != 99 ||
		!slices.Equal(p.BucketCounts, []uint64{1, 2, 3}) || !slices.Equal(p.ExplicitBounds, []float64{1, 10}) {
		t.Errorf("got %v", size)
	}
	for next := 0; next < seriesCount; {
		for _, p := range await(t, received, "in_total").GetSum().DataPoints {
			if p.GetAsDouble() != float64(next) || p.Attributes[0].Value.GetStringValue() != strconv.Itoa(next) {
				t.Fatalf("series %d is %v", next, p)
			}
			next++
		}
	}
}

func TestDeltasOutlastFailedPushes(t *testing.T) {
	target, received := startCollector(t, 2)
	startPushing(t, 1, conf.Metrics{
		MetricsGrpcExporterTarget: target, MetricGrpcExporterTimeOutInMills: 500, MetricsInDelta: true,
	})
	const delta = metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	for _, want := range []uint64{6, 0} {
		h := await(t, received, "size").GetHistogram()
		if h.AggregationTemporality != delta || len(h.DataPoints) != 1 || h.DataPoints[0].Count != want {
			t.Errorf("got %v, want the count %d", h, want)
		}
	}
}

func TestARequestThatTheCollectorRefusesIsNotRepeated(t *testing.T) {
	p := pusher{temporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA}
	if p.repeats(status.Error(codes.InvalidArgument, "")) {
		t.Error("it would block all later pushes")
	}
}

func TestParseTarget(t *testing.T) {
	for target, want := range map[string]string{
		"collector:4317": "collector:4317 tls", "https://collector": "collector:443 tls",
		"http://[::1]:4317/": "[::1]:4317 insecure", "ftp://collector": "", "http://": "", "collector:port": "",
	} {
		got, transport, err := parseTarget(target)
		if err == nil {
			got += " " + transport.Info().SecurityProtocol
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}

func FuzzParseHeaders(f *testing.F) {
	for _, seed := range []string{"", "a:b, c : d", "a:b\nc:d", ":path:x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		headers, err := parseHeaders(text + ",hunter2")
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Fatalf("got the error %v", err)
		}
		for name, values := range headers {
			if strings.ContainsAny(name, ": ") || strings.ContainsAny(strings.Join(values, ""), "\r\n") {
				t.Fatalf("accepted %q: %q", name, values)
			}
		}
	})
}
