// Package otlp pushes metrics to an OpenTelemetry collector over gRPC.
package otlp

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"regexp"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	metricspb "go.opentelemetry.io/proto/slim/otlp/metrics/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/telemetry"
)

const (
	exportMethod = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"
	// requestBytes is the size at which a request is sent. Collectors accept 4 MiB by default.
	requestBytes   = 256 << 10
	defaultTimeout = 3 * time.Second
)

type pusher struct {
	conn        *grpc.ClientConn
	headers     metadata.MD
	timeout     time.Duration
	temporality metricspb.AggregationTemporality
	resource    *resourcepb.Resource

	pending      []*metricspb.Metric
	pendingBytes int
	rejected     error // Reported by the next Flush.
}

// NewPusher checks the configuration. It connects at the first push.
func NewPusher(o telemetry.Options) (telemetry.Pusher, error) {
	addr, transport, err := parseTarget(o.Keys.MetricsGrpcExporterTarget)
	if err != nil {
		return nil, err
	}
	host, _ := os.Hostname() // Without it, the instance is only less specific.
	p := &pusher{
		timeout:     time.Duration(o.Keys.MetricGrpcExporterTimeOutInMills) * time.Millisecond,
		temporality: metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_CUMULATIVE,
		resource: &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
			attribute("service.name", "castor-"+o.Service), attribute("service.instance.id", host+":"+o.Instance),
		}},
	}
	if p.timeout <= 0 {
		p.timeout = defaultTimeout
	}
	if o.Keys.MetricsInDelta {
		p.temporality = metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	}
	p.headers, err = parseHeaders(o.Keys.MetricsGrpcExporterHeader)
	if err != nil {
		o.Log.Warn(err.Error()) // Apache RocketMQ also skips such items.
	}
	p.conn, err = grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(transport))
	if err != nil {
		return nil, fmt.Errorf("export to metricsGrpcExporterTarget: %w", err)
	}
	return p, nil
}

// parseTarget selects TLS unless the scheme is http, as Apache RocketMQ does.
func parseTarget(target string) (string, credentials.TransportCredentials, error) {
	if target = strings.TrimSpace(target); !strings.Contains(target, "://") {
		target = "https://" + target
	}
	if u, err := url.Parse(target); err == nil && u.Hostname() != "" {
		switch u.Scheme {
		case "http":
			return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")), insecure.NewCredentials(), nil
		case "https":
			return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")), credentials.NewTLS(&tls.Config{}), nil
		}
	}
	return "", nil, errors.New("metricsGrpcExporterTarget must be host:port, http://host:port or https://host:port")
}

var headerItem = regexp.MustCompile(`^([\w.-]+) *: *([ -~]*)$`)

// parseHeaders returns the valid items in any case. Its error does not quote the secret text.
func parseHeaders(text string) (headers metadata.MD, err error) {
	headers = metadata.MD{}
	for i, item := range strings.Split(text, ",") {
		item = strings.TrimSpace(item)
		if match := headerItem.FindStringSubmatch(item); match != nil {
			headers.Append(match[1], match[2])
		} else if item != "" {
			err = fmt.Errorf("item %d of metricsGrpcExporterHeader is ignored: want name:value in ASCII", i+1)
		}
	}
	return headers, err
}

func (p *pusher) Write(ctx context.Context, batch *dto.MetricFamily, start, end time.Time) error {
	metric := convert(batch, p.temporality, uint64(start.UnixNano()), uint64(end.UnixNano()))
	p.pendingBytes += proto.Size(metric)
	if n := len(p.pending); n > 0 && p.pending[n-1].Name == metric.Name {
		proto.Merge(p.pending[n-1], metric) // A request names each metric once.
	} else {
		p.pending = append(p.pending, metric)
	}
	if p.pendingBytes < requestBytes {
		return nil
	}
	return p.send(ctx)
}

func (p *pusher) Flush(ctx context.Context) error {
	err := p.send(ctx)
	err = cmp.Or(err, p.rejected)
	p.rejected = nil
	return err
}

func (p *pusher) send(ctx context.Context) error {
	if len(p.pending) == 0 {
		return nil
	}
	scope := &metricspb.ScopeMetrics{Scope: &commonpb.InstrumentationScope{Name: "castor"}, Metrics: p.pending}
	request := &collectorpb.ExportMetricsServiceRequest{ResourceMetrics: []*metricspb.ResourceMetrics{
		{Resource: p.resource, ScopeMetrics: []*metricspb.ScopeMetrics{scope}},
	}}
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(ctx, p.headers), p.timeout)
	defer cancel()
	var response collectorpb.ExportMetricsServiceResponse
	err := p.conn.Invoke(ctx, exportMethod, request, &response)
	if !p.repeats(err) {
		p.pending = nil
		p.pendingBytes = 0
	}
	if err != nil {
		return fmt.Errorf("export to metricsGrpcExporterTarget: %w", err)
	}
	if partial := response.GetPartialSuccess(); partial.GetRejectedDataPoints() > 0 {
		p.rejected = fmt.Errorf("the collector rejected %d points: %q",
			partial.RejectedDataPoints, partial.ErrorMessage)
	}
	return nil
}

// repeats reports whether a request stays for the next Flush. Only increases need that, because the next
// totals include what has failed. The codes are those that OTLP allows a client to retry.
func (p *pusher) repeats(err error) bool {
	switch status.Code(err) {
	case codes.Canceled, codes.DeadlineExceeded, codes.Aborted, codes.OutOfRange, codes.Unavailable, codes.DataLoss:
		return p.temporality == metricspb.AggregationTemporality_AGGREGATION_TEMPORALITY_DELTA
	}
	return false
}

func (p *pusher) Close() { _ = p.conn.Close() }
