// Package alerts evaluates on a broker the rules of package alertrule that concern it, so
// that `castor status` needs no Prometheus. The rules in rules.go read the broker's own metrics.
// The package also keeps the reports of mirrors and proxies, which the tools cannot reach.
//
// All state is in memory. Watch.Run is the only goroutine.
package alerts

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// sampleInterval is the precision of the windows and waits of the rules.
const sampleInterval = 15 * time.Second

// Series is the present value of a metric for the values of its labels.
type Series struct {
	Labels []string
	Value  float64
}

// Reader returns the series of a metric, and reports whether none is left out.
type Reader func(metric string) (series []Series, complete bool)

// Watch evaluates the rules. It is safe for concurrent use.
type Watch struct {
	clock clock.Clock
	begin func() Reader

	mu    sync.Mutex
	past  map[string]map[string][]point // By metric and labels. Each belongs to one window.
	since map[string]time.Time          // By rule, when its condition began.
}

// point is the value that a series has had from a time on.
type point struct {
	at    time.Time
	value float64
}

// NewWatch returns a Watch that remembers nothing yet. It calls begin once for each evaluation.
func NewWatch(clk clock.Clock, begin func() Reader) *Watch {
	return &Watch{clock: clk, begin: begin, past: map[string]map[string][]point{}, since: map[string]time.Time{}}
}

// Run samples the rules that depend on the past, until ctx ends.
func (w *Watch) Run(ctx context.Context) error {
	w.evaluate(w.newView(), rulesOverTime)
	for range lifecycle.Ticks(ctx, w.clock, sampleInterval, nil) {
		w.evaluate(w.newView(), rulesOverTime)
	}
	return nil
}

// Report returns the present cases of all rules, and the remarks.
func (w *Watch) Report() adminext.Conditions {
	overTime := w.evaluate(w.newView(), rulesOverTime)
	v := w.newView()
	return adminext.Conditions{Remarks: remarks(v), Conditions: append(overTime, w.evaluate(v, rulesOfNow)...)}
}

func (w *Watch) newView() *view { return &view{Watch: w, read: w.begin(), now: w.clock.Now()} }

func (w *Watch) evaluate(v *view, rules []rule) (all []adminext.Condition) {
	for _, r := range rules {
		found := withoutDeclined(v, r.Rule, r.find(v, r.Rule))
		if !w.hasLasted(r, len(found) > 0, v.now) {
			continue
		}
		for _, c := range found {
			c.Name = r.Name
			all = append(all, c)
		}
	}
	if v.incomplete {
		all = append(all, adminext.Condition{Name: adminext.MetricsIncomplete})
	}
	return all
}

// hasLasted reports whether a rule's condition has held for the rule's wait.
func (w *Watch) hasLasted(r rule, holds bool, now time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !holds {
		delete(w.since, r.Name)
		return false
	}
	if w.since[r.Name].IsZero() {
		w.since[r.Name] = now
	}
	return !r.Waits || now.Sub(w.since[r.Name]) >= r.For
}

// view is what the rules of one evaluation read.
type view struct {
	*Watch
	read       Reader
	now        time.Time
	incomplete bool
}

func (v *view) series(metric string) []Series {
	list, complete := v.read(metric)
	v.incomplete = v.incomplete || !complete
	return list
}

// increase returns the growth of each series of a counter, which was 0 before its first sample.
func (v *view) increase(metric string, window time.Duration) []Series {
	return v.change(metric, window, true)
}

// delta returns the change of each series of a gauge, at most since its first sample.
func (v *view) delta(metric string, window time.Duration) []Series {
	return v.change(metric, window, false)
}

func (v *view) change(metric string, window time.Duration, isCounter bool) []Series {
	v.mu.Lock() // Samples must be recorded in their order, or a counter would seem to begin anew.
	defer v.mu.Unlock()
	list := v.series(metric)
	previous := v.past[metric]
	next := make(map[string][]point, len(list))
	for i, s := range list {
		key := strings.Join(s.Labels, "\x00")
		points := previous[key]
		beginsAnew := len(points) == 0 || s.Value < points[len(points)-1].value
		if isCounter && beginsAnew {
			points = []point{{}}
		}
		points = record(points, point{v.now, s.Value}, window)
		next[key] = points
		list[i].Value = s.Value - points[0].value
	}
	v.past[metric] = next
	return list
}

// record adds a sample. The first point of the result is the value at the start of the window.
func record(points []point, p point, window time.Duration) []point {
	switch last := len(points) - 1; {
	case last >= 0 && points[last].value == p.value:
	case last > 0 && points[last].at.Truncate(sampleInterval).Equal(p.at.Truncate(sampleInterval)):
		points[last] = p // Frequent requests must not lengthen the list.
	default:
		points = append(points, p)
	}
	for len(points) > 1 && p.at.Sub(points[1].at) > window {
		points = points[1:]
	}
	return points
}
