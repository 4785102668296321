package telemetry

import (
	"bufio"
	"bytes"
	"io"
	"math"
	"testing"

	dto "github.com/prometheus/client_model/go"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSamplesAreThoseOfTheLibrary(t *testing.T) {
	values := []float64{0, math.Copysign(0, -1), 1, -1, 8, 0.25, 1e6, 123456789, 1e-7, 1e21}
	for _, openMetrics := range []bool{false, true} {
		x := &Export{write: func(batch *dto.MetricFamily) error {
			var want bytes.Buffer
			text := textEncoder{out: bufio.NewWriter(&want), openMetrics: openMetrics}
			check.NoError(t, text.encode(batch)) // The library writes the first batch, after two lines of comments.
			check.NoError(t, text.out.Flush())
			got, ok := appendSamples(nil, batch, openMetrics)
			check.Equal(t, "written", ok, true)
			check.Equal(t, "samples", string(got), string(bytes.SplitN(want.Bytes(), []byte("\n"), 3)[2]))
			return nil
		}}
		for name, kind := range map[string]string{"lag": Gauge, "sends": Counter, "sends_total": Counter} {
			family := Family{Name: name, Help: "Help.", Type: kind, Labels: []string{"topic"}}
			x.Begin(family, map[string]string{"z": ""})
			for i, value := range append(values, 999_999, -999_999, 1e6, -1e6, 1e19) {
				x.Add(value, "a\"}\n# \\é\xff"[:10-i/2%3])
			}
		}
		x.flush()
	}
}

// The library writes the first batch of a family, and appendSamples the others.
func BenchmarkTextOfOneBatch(b *testing.B) {
	for name, previous := range map[string]string{"library": "", "appendSamples": "lag"} {
		x := &Export{write: func(batch *dto.MetricFamily) error {
			b.Run(name, func(b *testing.B) {
				text := textEncoder{out: bufio.NewWriter(io.Discard)}
				for b.Loop() {
					text.family = previous
					check.NoError(b, text.encode(batch))
				}
			})
			return nil
		}}
		constant := map[string]string{"cluster": "DefaultCluster", "node_type": "broker", "node_id": "broker-a"}
		x.Begin(Family{Name: "lag", Type: Gauge, Labels: []string{"consumer_group", "topic"}}, constant)
		for i := range batchSize {
			x.Add(float64(i), "billing", "Orders")
		}
		x.flush()
	}
}

func TestUnusualSamplesAreLeftToTheLibrary(t *testing.T) {
	for label, value := range map[string]float64{"a.b": 1, "1a": 1, "nan": math.NaN(), "inf": math.Inf(1)} {
		x := &Export{write: func(batch *dto.MetricFamily) error {
			_, ok := appendSamples(nil, batch, false)
			check.Equal(t, label, ok, false)
			return nil
		}}
		x.Begin(Family{Name: "lag", Type: Gauge, Labels: []string{label}}, nil)
		x.Add(value, "")
		x.flush()
	}
}
