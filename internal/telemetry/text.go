package telemetry

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// appendSamples appends the lines of a batch of gauges or counters as package expfmt would, at a fraction of the
// cost. It returns false if the batch needs anything that it does not write.
func appendSamples(dst []byte, batch *dto.MetricFamily, openMetrics bool) (_ []byte, ok bool) {
	isCounter := batch.GetType() == dto.MetricType_COUNTER
	hasOneValue := isCounter || batch.GetType() == dto.MetricType_GAUGE
	if !hasOneValue || len(batch.Metric) == 0 || !isPlainName(batch.GetName()) {
		return dst, false
	}
	for _, l := range batch.Metric[0].Label { // The series of a family have the same names of labels.
		if !isPlainName(l.GetName()) {
			return dst, false
		}
	}
	for _, m := range batch.Metric {
		value := m.GetGauge().GetValue()
		if isCounter {
			value = m.GetCounter().GetValue()
		}
		if math.IsNaN(value) || math.IsInf(value, 0) || len(m.Label) == 0 {
			return dst, false
		}
		dst = append(dst, batch.GetName()...)
		separator := byte('{')
		for _, l := range m.Label {
			dst = append(dst, separator)
			dst = append(dst, l.GetName()...)
			dst = append(dst, '=', '"')
			dst = appendEscaped(dst, l.GetValue())
			dst = append(dst, '"')
			separator = ','
		}
		dst = append(dst, '}', ' ')
		if value == 0 {
			value = 0 // A negative zero loses its sign.
		}
		start := len(dst)
		dst = strconv.AppendFloat(dst, value, 'g', -1, 64)
		if openMetrics && !bytes.ContainsAny(dst[start:], "e.") {
			dst = append(dst, ".0"...)
		}
		dst = append(dst, '\n')
	}
	return dst, true
}

// isPlainName reports whether a name needs no quotes.
func isPlainName(name string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_"
	return name != "" && strings.Contains(letters, name[:1]) && strings.Trim(name, letters+"0123456789") == ""
}

func appendEscaped(dst []byte, text string) []byte {
	copied := 0
	for i := range len(text) {
		switch c := text[i]; c {
		case '\n':
			dst, copied = append(append(dst, text[copied:i]...), '\\', 'n'), i+1
		case '\\', '"':
			dst, copied = append(append(dst, text[copied:i]...), '\\', c), i+1
		}
	}
	return append(dst, text[copied:]...)
}
