package delay

import (
	"slices"
	"sort"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

const (
	// spanResolution is the length of a span whose store times are unreliable.
	spanResolution = 100 * time.Millisecond
	// maxSpans bounds a timeline. At the limit, its resolution is halved.
	maxSpans = 1 << 17
)

// timeline converts due times from the wall clock to the monotonic clock.
//
// A message's due time is its store time plus its delay. Store times follow the wall clock forward
// but never back, so a step in either direction makes them useless for measuring a delay. The
// timeline therefore records when each part of the log was first seen, and how the two clocks
// related at that time. Every approximation makes a message later, never earlier.
//
// Monotonic times are durations since the start of the term.
type timeline struct {
	spans []span // in log order; the first covers everything that the term inherited
	last  sample
}

// sample is one observation of the log and the clocks.
type sample struct {
	logEnd int64
	at     time.Duration // monotonic
	skew   time.Duration // wall time minus monotonic time
	ahead  bool          // the log's store time is ahead of the wall clock
}

// span describes the records between the end of the previous span and its own.
type span struct {
	end         int64
	first, last time.Duration // its first and last sample; all its records existed at last
	skew        time.Duration // the lowest while its records were stored
	steady      bool          // its store times are accurate, given skew
}

func (s span) join(next span) span {
	return span{next.end, s.first, next.last, min(s.skew, next.skew), s.steady && next.steady}
}

// observe adds a sample. Spans older than maxDelay are merged, as all their messages are due.
func (t *timeline) observe(now sample, maxDelay time.Duration) {
	before := t.last
	t.last = now
	next := span{end: now.logEnd, first: now.at, last: now.at, skew: now.skew}
	if len(t.spans) == 0 {
		t.spans = append(t.spans, next)
		return
	}
	tail := &t.spans[len(t.spans)-1]
	if now.logEnd <= tail.end {
		return
	}
	next.skew = min(before.skew, now.skew)
	next.steady = !before.ahead && !now.ahead && sameSkew(before.skew, now.skew)
	sameClocks := tail.steady == next.steady && sameSkew(tail.skew, next.skew)
	staysAccurate := next.steady || now.at-tail.first < spanResolution
	if sameClocks && staysAccurate {
		*tail = tail.join(next)
		return
	}
	t.spans = append(t.spans, next)
	for len(t.spans) > 1 && now.at-t.spans[1].last > maxDelay {
		t.spans = t.spans[1:]
	}
	if len(t.spans) >= maxSpans {
		t.coarsen()
	}
}

func sameSkew(a, b time.Duration) bool { return (a - b).Abs() <= clock.StepTolerance }

func (t *timeline) coarsen() {
	merged := t.spans[:0]
	for pair := range slices.Chunk(t.spans, 2) {
		s := pair[0].join(pair[len(pair)-1])
		s.steady = false
		merged = append(merged, s)
	}
	t.spans = merged
}

// remaining returns how long after the last sample the message at a log offset is due, or 0.
func (t *timeline) remaining(phy, dueMs int64, delay time.Duration) time.Duration {
	i := sort.Search(len(t.spans), func(i int) bool { return t.spans[i].end > phy })
	if i == len(t.spans) {
		return minSleep // It was stored after the last sample.
	}
	s := t.spans[i]
	due := min(time.Duration(dueMs)*time.Millisecond-s.skew, s.last+delay)
	return max(due-t.last.at, 0)
}
