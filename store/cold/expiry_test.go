package cold

import (
	"testing"
	"time"
)

func TestOverdueSegmentsExpireGradually(t *testing.T) {
	const hourMs = 3_600_000
	var c Catalog
	for i := range int64(720) {
		c.Segments = append(c.Segments, Segment{End: i + 1, MinTimeMs: i * hourMs, MaxTimeMs: (i + 1) * hourMs})
	}
	var pacer expiryPacer
	for _, step := range []struct{ minute, cutoffHour, want int64 }{
		{0, 20, 19},
		{1000, 9000, 0}, // The clock jumps by a year.
		{1005, 9000, 0},
		{1060, 9000, 29},
		{1061, 31, 30}, // It is corrected.
		{5000, 9000, 0},
	} {
		p := Policy{Now: time.Unix(60*step.minute, 0), ExpiredBeforeMs: step.cutoffHour * hourMs}
		to := pacer.due(c.Segments, 720, p)
		if c.expire(to); to != step.want || pacer.waiting != (step.cutoffHour == 9000) {
			t.Fatalf("%+v: expired up to %d, waiting %t", step, to, pacer.waiting)
		}
	}
}
