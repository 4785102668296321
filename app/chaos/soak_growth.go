package chaos

import (
	"slices"
	"time"
)

const (
	growthWindows = 6
	// leastWindowSamples keeps a single outlier from deciding a window.
	leastWindowSamples = 3
	// shortSeriesFactor widens the allowance where a window does not cover a cycle of retention.
	shortSeriesFactor = 10
)

// sample is one reading of a resource.
type sample struct {
	at    time.Duration // Since the start of the run.
	life  int64         // It changes when the resource starts afresh, as memory does at a restart.
	value float64
}

// growthRule tells a leak from warm-up, cycles, bursts and single steps.
//
// It judges each life of a series separately. It drops the warm-up, divides the rest into six
// windows and takes the median of each. The slope is the median of the five differences, so that
// neither one step nor two make a slope. A series grows if its slope adds more than the allowance
// over those windows, and the last two windows are above the first two by half the allowance.
type growthRule struct {
	warmUp time.Duration
	cycle  time.Duration // The period with which a healthy series rises and falls.
}

// trend is the verdict on one life.
type trend struct {
	span    time.Duration // The time that was judged. Zero means that no life was long enough.
	level   float64       // The median of the last window.
	perHour float64
	limit   float64 // The allowance as a slope per hour.
	grows   bool
}

// judge returns the trend of a life that grows, or else that of the longest.
func (r growthRule) judge(series []sample, allowance float64) (result trend) {
	for len(series) > 0 {
		end := slices.IndexFunc(series, func(s sample) bool { return s.life != series[0].life })
		if end < 0 {
			end = len(series)
		}
		if t := r.judgeLife(series[:end], allowance); t.grows {
			return t
		} else if t.span > result.span {
			result = t
		}
		series = series[end:]
	}
	return result
}

func (r growthRule) judgeLife(life []sample, allowance float64) trend {
	begin := life[0].at + r.warmUp
	span := life[len(life)-1].at - begin
	width := span / growthWindows
	if width <= 0 {
		return trend{}
	}
	var windows [growthWindows][]float64
	for _, s := range life {
		if s.at >= begin {
			i := min(int((s.at-begin)/width), growthWindows-1)
			windows[i] = append(windows[i], s.value)
		}
	}
	var levels, rises []float64
	for i, window := range windows {
		if len(window) < leastWindowSamples {
			return trend{}
		}
		if levels = append(levels, median(window)); i > 0 {
			rises = append(rises, levels[i]-levels[i-1])
		}
	}
	if width < r.cycle {
		allowance *= shortSeriesFactor
	}
	t := trend{
		span: span, level: levels[growthWindows-1],
		perHour: median(rises) / width.Hours(), limit: allowance / span.Hours(),
	}
	t.grows = t.perHour > t.limit && slices.Min(levels[growthWindows-2:])-slices.Max(levels[:2]) > allowance/2
	return t
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
