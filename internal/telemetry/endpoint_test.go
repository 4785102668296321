package telemetry

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.uber.org/goleak"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	client   = &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DisableCompression: true}}
	messages = Family{Name: "messages_total", Type: Counter, Labels: []string{"topic"}}
	sizes    = Family{Name: "size", Type: Histogram, Labels: []string{"topic"}}
	promKeys = conf.Metrics{MetricsExporterType: "PROM", MetricsLabel: "zone:a,topic:constant"}
)

func open(t *testing.T, keys conf.Metrics, log *zap.Logger) *Endpoint {
	e, err := Open(Options{Keys: keys, BindAddress: "127.0.0.1", Log: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(e.Close)
	return e
}

func run(t *testing.T, e *Endpoint) {
	g := lifecycle.New(t.Context())
	g.Go("endpoint", e.Run)
	t.Cleanup(func() { _ = g.Stop() })
	check.Eventually(t, "the endpoint runs", e.running.Load)
}

func expect(t *testing.T, addr net.Addr, path string, status int, part string) string {
	t.Helper()
	response, err := client.Get("http://" + addr.String() + path)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(response.Body)
	err = errors.Join(err, response.Body.Close())
	if err != nil || response.StatusCode != status || !strings.Contains(string(text), part) {
		t.Fatalf("%s: %s, %v, %s", path, response.Status, err, text)
	}
	return string(text)
}

func TestProbesFollowTheLifeCycle(t *testing.T) {
	previous := open(t, promKeys, zap.NewNop())
	addr := previous.MetricsAddr().(*net.TCPAddr)
	keys := conf.Metrics{HealthPort: int32(addr.Port)}
	_, err := Open(Options{Keys: keys, BindAddress: "127.0.0.1", Log: zap.NewNop()})
	if err == nil || !strings.Contains(err.Error(), "healthPort") {
		t.Fatalf("a port in use: %v", err)
	}
	previous.Close()

	e := open(t, keys, zap.NewNop())
	expect(t, addr, "/livez", 200, "ok")
	expect(t, addr, "/readyz", 503, "starting")
	expect(t, addr, "/metrics", 404, "")
	var asked atomic.Bool
	e.Attach(Source{Ready: func() error {
		if !asked.Swap(true) {
			return errors.New("catching up")
		}
		return nil
	}})
	run(t, e)
	expect(t, addr, "/readyz", 503, "catching up")
	expect(t, addr, "/readyz", 200, "ok")
	e.Stopping()
	expect(t, addr, "/readyz", 503, "stopping")
	expect(t, addr, "/livez", 200, "ok")
}

func TestBatchesFormOneFamily(t *testing.T) {
	const count, name = 3*batchSize + 1, "a\"}\n# \\"
	e := open(t, promKeys, zap.NewNop())
	e.Attach(Source{Collect: func(x *Export) {
		x.Begin(sizes, x.Labels)
		for i := range count {
			x.AddHistogram(count, 1, map[float64]uint64{1: 0, 2: uint64(i)}, name+"\xff"+strconv.Itoa(i))
		}
	}})
	expect(t, e.MetricsAddr(), "/metrics?compat=other", 400, "exporter")
	expect(t, e.MetricsAddr(), "/metrics?idle=other", 400, "omit")
	text := expect(t, e.MetricsAddr(), "/metrics", 200, `zone="a"`)
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	if err != nil || len(families["size"].GetMetric()) != count {
		t.Fatal(err, text)
	}
	for i, m := range families["size"].Metric {
		if m.Label[0].GetValue() != name+"\uFFFD"+strconv.Itoa(i) ||
			m.Histogram.Bucket[1].GetCumulativeCount() != uint64(i) {
			t.Fatalf("series %d is %v", i, m)
		}
	}
}

// The source never ends, so any answer proves that scrapes are streamed.
func TestStalledScrapesBlockNeitherProbesNorClose(t *testing.T) {
	e := open(t, promKeys, zap.NewNop())
	var active atomic.Int32
	e.Attach(Source{Collect: func(x *Export) {
		active.Add(1)
		defer active.Add(-1)
		x.Begin(messages, nil)
		for !x.Failed() {
			x.Add(1, "orders")
		}
	}})
	for range maxScrapes {
		response, err := client.Get("http://" + e.MetricsAddr().String() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if _, err := io.Copy(io.Discard, response.Body); err == nil {
				t.Error("an interrupted scrape looks complete")
			}
			_ = response.Body.Close()
		}()
	}
	expect(t, e.MetricsAddr(), "/metrics", 503, "too many")
	expect(t, e.MetricsAddr(), "/readyz", 503, "starting")
	e.Close()
	if active.Load() != 0 {
		t.Error("the source is in use after Close")
	}
}

func TestSeriesAreNotAllocated(t *testing.T) {
	x := &Export{write: func(*dto.MetricFamily) error { return nil }}
	x.Begin(messages, map[string]string{"zone": "a"})
	if n := testing.AllocsPerRun(3, func() {
		for range 1000 {
			x.Add(1, "orders")
		}
	}); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestOpenMetricsHasOneHeaderPerFamily(t *testing.T) {
	var out strings.Builder
	text := textEncoder{out: bufio.NewWriter(&out), openMetrics: true}
	x := &Export{write: text.encode}
	x.Begin(messages, nil)
	for i := range batchSize + 1 {
		x.Add(1, strconv.Itoa(i))
	}
	x.flush()
	if err := text.out.Flush(); err != nil || strings.Count(out.String(), "# TYPE messages counter") != 1 {
		t.Error(err, out.String())
	}
}

func TestLogReportsTotalsOrDeltasDespiteSampling(t *testing.T) {
	totals := []float64{5, 7, 3, 3} // The counter is reset before the third report.
	for delta, want := range map[bool][]float64{false: totals, true: {5, 2, 3, 0}} {
		core, logs := observer.New(zap.InfoLevel)
		keys := conf.Metrics{MetricsExporterType: "LOG", MetricLoggingExporterIntervalInMills: 1, MetricsInDelta: delta}
		// The observer keeps fields, which real cores encode at once.
		sampled := zapcore.NewSamplerWithOptions(encodingCore{core}, time.Hour, 1, 0)
		e, round := open(t, keys, zap.New(sampled)), 0
		e.Attach(Source{Ready: func() error { return nil }, Collect: func(x *Export) {
			x.Begin(messages, nil)
			x.Add(totals[min(round, len(totals)-1)], "orders")
			round++
		}})
		run(t, e)
		check.Eventually(t, "the warnings are logged", func() bool {
			return logs.FilterMessage(messages.Name).Len() >= len(want)
		})
		var got []float64
		for _, line := range logs.FilterMessage(messages.Name).All()[:len(want)] {
			got = append(got, line.ContextMap()["series"].([]any)[0].(map[string]any)["value"].(float64))
		}
		if !slices.Equal(got, want) {
			t.Errorf("delta %t: got %v, want %v", delta, got, want)
		}
	}
}

// encodingCore logs the encoded series of a metric, with its name as the message.
type encodingCore struct{ zapcore.Core }

func (c encodingCore) Write(entry zapcore.Entry, fields []zap.Field) error {
	encoder := zapcore.NewMapObjectEncoder()
	for _, f := range fields {
		f.AddTo(encoder)
	}
	entry.Message = encoder.Fields["name"].(string)
	return c.Core.Write(entry, []zap.Field{zap.Reflect("series", encoder.Fields["series"])})
}

func TestAContainedPanicIsCounted(t *testing.T) {
	defer panics.Expect()()
	e := open(t, conf.Metrics{MetricsExporterType: "PROM"}, zap.NewNop())
	run(t, e)
	before := panics.Count()
	_ = panics.Contain(zap.NewNop(), func() { panic("fault") })
	expect(t, e.MetricsAddr(), "/metrics", http.StatusOK, fmt.Sprintf("\nrocketmq_go_panics_total %d\n", before+1))
}
