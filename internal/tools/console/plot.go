package console

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-analyze/charts/chartdraw"

	"github.com/castor-mq/castor/internal/lifecycle"
	"github.com/castor-mq/castor/internal/tools/adminclient"
)

const (
	sampleInterval = 2 * time.Second
	// historyLength is the width of the plots. Sampling ends once a session has been idle this long.
	historyLength = 15 * time.Minute
)

// series lists the plots with their keys in a broker's runtime table.
var series = [...]struct {
	title label
	key   string
	worst bool // The plot shows the maximum over the brokers instead of the sum.
}{
	{"Messages in per second", "putTps", false},
	{"Messages out per second", "getTransferredTps", false},
	{"Store latency, 99th percentile (ms)", "putLatency99", true},
}

type sample struct {
	at     time.Time
	values [len(series)]float64
}

// history holds the samples that were taken with one session's rights.
type history struct {
	wanted atomic.Bool // The session has seen the cluster page, and may read the brokers.

	mu      sync.Mutex
	samples []sample
}

type plot struct {
	Title  label
	Latest string
	SVG    template.HTML // It contains only numbers and times.
}

// sample fills the histories and expires sessions until ctx ends.
func (s *Server) sample(ctx context.Context) {
	for range lifecycle.Ticks(ctx, s.clock, sampleInterval, nil) {
		now := s.clock.Now()
		var wg sync.WaitGroup
		for _, owner := range s.sessions.expire(now) {
			if now.Sub(time.UnixMilli(owner.usedMs.Load())) < historyLength && owner.history.wanted.Load() {
				r := &request{ctx: ctx, admin: s.client(owner.credentials, s.cfg.Admin.Transport)}
				wg.Go(func() { owner.history.record(r, now) })
			}
		}
		wg.Wait()
	}
}

func (h *history) record(r *request, now time.Time) {
	brokers, _ := r.admin.Brokers(r.ctx, "") // The cluster page reports failures.
	next, answered := sample{at: now}, false
	for _, info := range gather(r, brokers, func(b adminclient.Broker) (map[string]string, error) {
		return r.admin.RuntimeInfo(r.ctx, b.Addr)
	}) {
		answered = true
		for i, s := range series {
			first, _, _ := strings.Cut(info[s.key], " ")
			if value, _ := strconv.ParseFloat(first, 64); s.worst {
				next.values[i] = max(next.values[i], value)
			} else {
				next.values[i] += value
			}
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.samples = slices.DeleteFunc(h.samples, func(s sample) bool { return now.Sub(s.at) > historyLength })
	if answered {
		h.samples = append(h.samples, next)
	}
}

func (h *history) plots() (plots []plot, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, s := range series {
		p := plot{Title: s.title, Latest: "–"}
		if len(h.samples) >= 2 {
			p.Latest = toCell(h.samples[len(h.samples)-1].values[i]).Text
			if p.SVG, err = drawPlot(h.samples, i); err != nil {
				return nil, err
			}
		}
		plots = append(plots, p)
	}
	return plots, nil
}

// drawPlot renders one series. Every element has a class, since the page allows no inline style.
func drawPlot(samples []sample, index int) (template.HTML, error) {
	line := chartdraw.ContinuousSeries{Style: chartdraw.Style{ClassName: "line"}}
	for _, s := range samples {
		line.XValues = append(line.XValues, float64(s.at.UnixMilli()))
		line.YValues = append(line.YValues, s.values[index])
	}
	axis, canvas := chartdraw.Style{ClassName: "axis"}, chartdraw.Style{ClassName: "canvas"}
	chart := chartdraw.Chart{
		Width: 340, Height: 120, Series: []chartdraw.Series{line}, Background: canvas, Canvas: canvas,
		XAxis: chartdraw.XAxis{Style: axis}, YAxis: chartdraw.YAxis{Style: axis},
		YAxisSecondary: chartdraw.YAxis{Style: chartdraw.Style{Hidden: true}},
	}
	chart.XAxis.GridMajorStyle.Hidden, chart.XAxis.GridMinorStyle.Hidden = true, true
	chart.YAxis.GridMajorStyle.Hidden, chart.YAxis.GridMinorStyle.Hidden = true, true
	chart.YAxis.Zero.Style.Hidden = true
	top := max(slices.Max(line.YValues), 1)
	magnitude := math.Pow(10, math.Floor(math.Log10(top)))
	top = math.Ceil(top/magnitude) * magnitude
	first, last := slices.Min(line.XValues), slices.Max(line.XValues)
	for _, share := range []float64{0, 0.5, 1} {
		x, y := first+share*(last-first), share*top
		clockTime := time.UnixMilli(int64(x)).UTC().Format(time.TimeOnly)
		chart.XAxis.Ticks = append(chart.XAxis.Ticks, chartdraw.Tick{Value: x, Label: clockTime})
		chart.YAxis.Ticks = append(chart.YAxis.Ticks, chartdraw.Tick{Value: y, Label: fmt.Sprintf("%.9g", y)})
	}
	var svg strings.Builder
	err := chart.Render(chartdraw.SVG, &svg)
	return template.HTML(svg.String()), err
}

// sparkline shows a trend from zero to its highest value. NaN is a gap.
func sparkline(values []float64) cell {
	const width, height = 80, 20
	top := 0.0
	for _, v := range values {
		if v > top {
			top = v
		}
	}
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
