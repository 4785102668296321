package stats

import (
	"sync"
	"time"

	"github.com/castor-mq/castor/remoting/body"
)

// history keeps samples of a count over the last minute, hour and day (Java: StatsItem). It stays
// empty while the count is zero.
type history struct {
	mu    sync.Mutex
	spans [3][]sample
}

type sample struct {
	at int64 // ms
	count
}

// spans gives the sampling interval and the number of samples for the minute, hour and day.
var spans = [3]struct {
	step int64 // ms
	n    int
}{{10_000, 7}, {600_000, 7}, {3_600_000, 25}}

// add takes a sample in each span where one is due. As in Java, a zero sample precedes the first
// one, so that earlier events count as growth.
func (h *history) add(nowMs int64, c count) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, s := range spans {
		list := h.spans[i]
		switch n := len(list); {
		case n == 0 && c == count{}:
			continue
		case n == 0:
			list = append(list, sample{at: nowMs - s.step})
		case nowMs-list[n-1].at < s.step-sampleSlack:
			continue
		case n == s.n:
			list = append(list[:0], list[1:]...)
		}
		h.spans[i] = append(list, sample{nowMs, c})
	}
}

// sampleSlack is how many ms early a sample may be taken, to allow for ticker jitter.
const sampleSlack = 2_000

// growth returns the increase up to c over the last minute, hour and day. value selects messages or
// bytes.
func (h *history) growth(nowMs int64, c count, value func(count) int64) (out [3]body.BrokerStatsItem) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, s := range spans {
		first := sample{at: nowMs - s.step}
		if len(h.spans[i]) > 0 {
			first = h.spans[i][0]
		}
		elapsed := max(nowMs-first.at, s.step)
		o := &out[i]
		o.Sum = value(c) - value(first.count)
		o.Tps = float64(o.Sum) * 1000 / float64(elapsed)
		if calls := c.calls - first.calls; calls > 0 {
			o.Avgpt = float64(o.Sum) / float64(calls)
		}
	}
	return out
}

// rateSince returns the messages per second up to c, in the part of the last minute that follows sinceMs. Nothing may
// have been counted between sinceMs and the sample before it.
func (h *history) rateSince(sinceMs, nowMs int64, c count) float64 {
	const minElapsedMs = 1000
	h.mu.Lock()
	defer h.mu.Unlock()
	first := sample{at: nowMs - spans[0].step}
	for i, s := range h.spans[0] {
		if i == 0 || s.at <= sinceMs {
			first = s
		}
	}
	elapsedMs := max(nowMs-max(first.at, sinceMs), minElapsedMs)
	return float64(c.messages-first.messages) * 1000 / float64(elapsedMs)
}

// isIdle reports whether a count has not grown for about an hour.
func (h *history) isIdle(c count) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	hour := h.spans[1]
	return len(hour) > 0 && hour[0].messages == c.messages
}

func messagesOf(c count) int64 { return c.messages }
func bytesOf(c count) int64    { return c.bytes }

// rates is a ring of per-second samples of the broker's totals.
type rates struct {
	samples []rateSample
	next    int
	in, out history
}

type rateSample struct {
	at                               int64 // ms
	put, found, missed, messagesSent int64
}

// rateSamples covers ten minutes, including both ends.
const rateSamples = 601

func (r *rates) add(s rateSample) {
	if len(r.samples) < rateSamples {
		r.samples = append(r.samples, s)
		return
	}
	r.samples[r.next] = s
	r.next = (r.next + 1) % rateSamples
}

// perSecond averages a total over the last 10, 60 and 600 seconds, as far as samples exist.
func (r *rates) perSecond(value func(*rateSample) int64) (out [3]float64) {
	n := len(r.samples)
	at := func(i int) *rateSample { return &r.samples[(r.next+i)%n] } // oldest first
	last := at(n - 1)
	for i, seconds := range [3]int{10, 60, 600} {
		first := at(max(0, n-1-seconds))
		if elapsed := last.at - first.at; elapsed > 0 {
			out[i] = float64(value(last)-value(first)) * 1000 / float64(elapsed)
		}
	}
	return out
}

// Totals counts the messages stored and pulled since the broker started.
type Totals struct{ Put, Get int64 }

// midnights holds the totals at the last two local midnights.
type midnights struct {
	day              int // of the year
	yesterday, today Totals
}

func (m *midnights) roll(now time.Time, c Totals) {
	switch day := now.YearDay(); {
	case m.day == 0:
		m.day = day
	case m.day != day:
		m.day, m.yesterday, m.today = day, m.today, c
	}
}
