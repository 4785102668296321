package backlog

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	sampleMs = 5_000
	// minSpacingMs allows for a late sample that is followed by a punctual one.
	minSpacingMs = sampleMs * 4 / 5
	rateMs       = 60_000
	historyMs    = 300_000
)

// totals holds a group's lag, and counts its messages since the broker first saw it.
type totals struct{ lag, produced, completed, failed int64 }

// sample says that the totals were the same in all samples from fromMs to untilMs.
type sample struct {
	fromMs, untilMs int64
	totals
}

// history holds samples, oldest first. That of an idle group has one.
type history []sample

// add takes a sample if one is due.
func (h *history) add(nowMs int64, t totals) {
	switch n := len(*h); {
	case n > 0 && nowMs-(*h)[n-1].untilMs < minSpacingMs:
	case n > 0 && (*h)[n-1].totals == t:
		(*h)[n-1].untilMs = nowMs
	default:
		*h = append(*h, sample{nowMs, nowMs, t})
	}
	*h = slices.Delete(*h, 0, h.indexAt(nowMs-historyMs))
}

// indexAt returns the last sample that began by a time, or else the first.
func (h history) indexAt(ms int64) (i int) {
	for i+1 < len(h) && h[i+1].fromMs <= ms {
		i++
	}
	return i
}

// rates covers the last minute, but not the time before start. It returns nil if that is too short.
func (h history) rates(nowMs int64, start sample, now totals) *adminext.Rates {
	if len(h) == 0 {
		return nil
	}
	base := h[h.indexAt(nowMs-rateMs)]
	if start.fromMs > nowMs-rateMs {
		base = start
	}
	elapsedMs := nowMs - min(max(nowMs-rateMs, base.fromMs), base.untilMs)
	if elapsedMs < sampleMs {
		return nil
	}
	perSecond := func(n int64) float64 { return float64(n*100_000/elapsedMs) / 100 }
	return &adminext.Rates{
		Produced:  perSecond(now.produced - base.produced),
		Completed: perSecond(now.completed - base.completed),
		Failed:    perSecond(now.failed - base.failed),
		Early:     elapsedMs < adminext.LateMs,
	}
}

// trend returns the lag at regular times up to the present, or nil if it has not changed.
func (h history) trend(nowMs, lag int64) (points []int64) {
	if !slices.ContainsFunc(h, func(s sample) bool { return s.lag != lag }) {
		return nil
	}
	for steps := min(nowMs-h[0].fromMs, historyMs) / adminext.TrendStepMs; steps > 0; steps-- {
		points = append(points, h[h.indexAt(nowMs-steps*adminext.TrendStepMs)].lag)
	}
	return append(points, lag)
}
