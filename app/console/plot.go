package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"
)

// plotSize is the width and the height of a plot's coordinates. The browser stretches them.
const plotSize = 1000

// plot is a line over time.
type plot struct {
	Title       label
	Latest      string
	Line        string // An SVG path, or empty while there are too few samples.
	Top, Middle string // Labels of the vertical axis.
	First, Last string // Labels of the time axis.
	Marks       []plotPoint
	Points      string // The JSON of a plotPoint for each sample, which the script shows on hover.
}

type plotPoint struct {
	X    int    `json:"x"`
	Time string `json:"time"`
	Text string `json:"text"`
}

// mark is an event that plots show as a vertical line.
type mark struct {
	at   time.Time
	text string
}

// newPlot draws values at ascending times. NaN is unknown, and leaves a gap.
func (p *page) newPlot(title label, times []time.Time, values []float64, marks []mark) plot {
	return p.drawPlot(title, times, values, marks, func(v float64) cell { return toCell(v) })
}

// newCountPlot is newPlot for whole numbers.
func (p *page) newCountPlot(title label, times []time.Time, values []float64, marks []mark) plot {
	return p.drawPlot(title, times, values, marks, func(v float64) cell { return toCell(int64(v)) })
}

func (p *page) drawPlot(title label, times []time.Time, values []float64, marks []mark, show func(float64) cell) plot {
	if len(times) < 2 || !times[0].Before(times[len(times)-1]) {
		return plot{Title: title, Latest: "–"}
	}
	first := times[0]
	last := times[len(times)-1]
	layout := time.TimeOnly
	if last.Sub(first) > 12*time.Hour {
		layout = "01-02 15:04"
	}
	point := func(at time.Time, text string) plotPoint {
		return plotPoint{int(at.Sub(first) * plotSize / last.Sub(first)), at.In(p.Zone).Format(layout), text}
	}
	points := make([]plotPoint, len(times))
	for i, v := range values {
		points[i] = point(times[i], show(v).Text)
		if math.IsNaN(v) {
			points[i].Text = p.T("Unknown")
		}
	}
	top := axisTop(highest(values))
	encoded, _ := json.Marshal(points) // Numbers and strings always encode.
	result := plot{
		Title: title, Latest: points[len(points)-1].Text, Top: axisLabel(top), Middle: axisLabel(top / 2),
		First: points[0].Time, Last: points[len(points)-1].Time, Points: string(encoded),
		Line: linePath(values, func(i int) (x, y float64) {
			return float64(points[i].X), (1 - values[i]/top) * plotSize
		}),
	}
	for _, m := range marks {
		if !m.at.Before(first) && !m.at.After(last) {
			result.Marks = append(result.Marks, point(m.at, m.text))
		}
	}
	return result
}

// highest returns the greatest value that is known, and at least 0.
func highest(values []float64) (top float64) {
	for _, v := range values {
		if v > top {
			top = v
		}
	}
	return top
}

// axisTop rounds up to a number with one significant digit.
func axisTop(value float64) float64 {
	value = max(value, 1)
	magnitude := math.Pow(10, math.Floor(math.Log10(value)))
	return math.Ceil(value/magnitude) * magnitude
}

func axisLabel(value float64) string {
	switch {
	case value >= 1e6:
		return fmt.Sprintf("%gM", value/1e6)
	case value >= 1e3:
		return fmt.Sprintf("%gk", value/1e3)
	}
	return fmt.Sprint(value)
}

// sparkline shows a trend from zero to its highest value, or to leastTop. NaN is a gap.
func sparkline(values []float64, leastTop float64) cell {
	const width, height = 80, 20
	top := max(highest(values), leastTop)
	if len(values) < 2 {
		return cell{}
	}
	return cell{Trend: linePath(values, func(i int) (x, y float64) {
		return float64(i) * width / float64(len(values)-1), (1 - values[i]/cmp.Or(top, 1)) * height
	})}
}

// linePath returns the SVG path through the values. A value between two gaps becomes a dot.
func linePath(values []float64, place func(i int) (x, y float64)) string {
	var path strings.Builder
	for i, v := range values {
		if math.IsNaN(v) {
			continue
		}
		if x, y := place(i); i == 0 || math.IsNaN(values[i-1]) {
			fmt.Fprintf(&path, "M%.1f %.1fh0", x, y)
		} else {
			fmt.Fprintf(&path, "L%.1f %.1f", x, y)
		}
	}
	return path.String()
}
