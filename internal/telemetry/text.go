package telemetry

import (
	"bytes"
	"math"
	"strconv"
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// minExponential is the least whole number that expfmt writes with an exponent.
const minExponential = 1e6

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
	written := make([]writtenLabel, len(batch.Metric[0].Label))
	for _, m := range batch.Metric {
		value := m.GetGauge().GetValue()
		if isCounter {
			value = m.GetCounter().GetValue()
		}
		isFinite := !math.IsNaN(value) && !math.IsInf(value, 0)
		if !isFinite || len(m.Label) == 0 || len(m.Label) != len(written) {
			return dst, false
		}
		dst = append(dst, batch.GetName()...)
		dst = appendLabels(dst, m.Label, written)
		start := len(dst)
		if whole := int64(value); float64(whole) == value && math.Abs(value) < minExponential {
			dst = strconv.AppendInt(dst, whole, 10) // A negative zero loses its sign, as in expfmt.
		} else {
			dst = strconv.AppendFloat(dst, value, 'g', -1, 64)
		}
		if openMetrics && !bytes.ContainsAny(dst[start:], "e.") {
			dst = append(dst, ".0"...)
		}
		dst = append(dst, '\n')
	}
	return dst, true
}

// writtenLabel is a label of the previous series, and where its text is in the output.
type writtenLabel struct {
	value    string
	from, to int
}

// appendLabels copies the text of each label whose value is that of the previous series, as most are.
func appendLabels(dst []byte, labels []*dto.LabelPair, written []writtenLabel) []byte {
	separator := byte('{')
	for i, l := range labels {
		w := &written[i]
		value := l.GetValue()
		if w.to > 0 && w.value == value {
			dst = append(dst, dst[w.from:w.to]...)
		} else {
			from := len(dst)
			dst = append(dst, separator)
			dst = append(dst, l.GetName()...)
			dst = append(dst, '=', '"')
			dst = appendEscaped(dst, value)
			dst = append(dst, '"')
			*w = writtenLabel{value, from, len(dst)}
		}
		separator = ','
	}
	return append(dst, '}', ' ')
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
			dst = append(append(dst, text[copied:i]...), '\\', 'n')
			copied = i + 1
		case '\\', '"':
			dst = append(append(dst, text[copied:i]...), '\\', c)
			copied = i + 1
		}
	}
	return append(dst, text[copied:]...)
}
