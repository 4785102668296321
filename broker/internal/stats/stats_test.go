package stats

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

func TestHistory(t *testing.T) {
	var h history
	c := count{}
	at := int64(1_000_000_000)
	sums := func() [3]int64 {
		g := h.growth(at, c, messagesOf)
		return [3]int64{g[0].Sum, g[1].Sum, g[2].Sum}
	}
	// Ten messages in five requests at once: seen before any sample, in every span.
	c = count{messages: 10, bytes: 1000, calls: 5}
	if got := h.growth(at, c, bytesOf)[0]; got != (body.BrokerStatsItem{Sum: 1000, Tps: 100, Avgpt: 200}) {
		t.Fatalf("before the first sample: %+v", got)
	}
	for range 3 * 360 { // three hours, one message every ten seconds
		h.add(at, c)
		at += 10_000
		c.messages, c.calls = c.messages+1, c.calls+1
	}
	if diff := cmp.Diff([3]int64{7, 420, 1090}, sums()); diff != "" {
		t.Fatalf("sums of minute, hour and day: %s", diff)
	}
	g := h.growth(at, c, messagesOf)
	for i := range 2 { // the day's first sample is of an hour before the first message
		if g[i].Tps < 0.09 || g[i].Tps > 0.11 {
			t.Errorf("span %d: %+v", i, g[i])
		}
	}
	for range 26 * 360 { // a day and more of silence
		h.add(at, c)
		at += 10_000
	}
	if diff := cmp.Diff([3]int64{}, sums()); diff != "" {
		t.Fatalf("after a silent day: %s", diff)
	}
}

func TestHistoryOfNothing(t *testing.T) {
	var h history
	for at := int64(1); at < 1e6; at += 10_000 {
		h.add(at, count{})
	}
	if len(h.spans[0])+len(h.spans[1])+len(h.spans[2]) > 0 {
		t.Fatal("a count that never grew has samples")
	}
}

func TestRates(t *testing.T) {
	var r rates
	put := func(s *rateSample) int64 { return s.put }
	r.add(rateSample{at: 1000})
	if got := r.perSecond(put); got != [3]float64{} {
		t.Fatalf("of one sample: %v", got)
	}
	for i := int64(1); i <= 2000; i++ {
		n := min(i, 1000) * 10 // ten a second, then none
		r.add(rateSample{at: 1000 + 1000*i, put: n})
		switch want := [3]float64{10, 10, 10}; {
		case i <= 1000 && !cmp.Equal(r.perSecond(put), want):
			t.Fatalf("after %d s: %v", i, r.perSecond(put))
		case i == 1030 && !cmp.Equal(r.perSecond(put), [3]float64{0, 5, 9.5}):
			t.Fatalf("thirty seconds after the last: %v", r.perSecond(put))
		}
	}
}

func TestMidnights(t *testing.T) {
	var m midnights
	day := time.Date(2026, 3, 1, 22, 0, 0, 0, time.Local)
	m.roll(day, Totals{1, 1})
	m.roll(day.Add(time.Hour), Totals{5, 2})
	if m.today != (Totals{}) {
		t.Fatalf("before midnight: %+v", m)
	}
	m.roll(day.Add(3*time.Hour), Totals{10, 3})
	m.roll(day.Add(4*time.Hour), Totals{11, 3})
	m.roll(day.Add(30*time.Hour), Totals{20, 9})
	if m.yesterday != (Totals{10, 3}) || m.today != (Totals{20, 9}) {
		t.Fatalf("after two midnights: %+v", m)
	}
}

func TestLatencies(t *testing.T) {
	for ms := int64(0); ms < 12_000; ms++ {
		b := latencyBucket(ms)
		if floor := latencyFloor(b); floor > ms || ms < 10_000 && latencyFloor(b+1) <= ms {
			t.Fatalf("%d ms is in the bucket from %d to %d", ms, floor, latencyFloor(b+1))
		}
	}
	var l latencies
	for range 98 {
		l.add(0)
	}
	l.add(15)
	l.add(70_000)
	counts := l.recent()
	if a, b := quantile(&counts, 0.99), quantile(&counts, 0.999); a != 15 || b != 10_000 {
		t.Errorf("quantiles %v %v", a, b)
	}
	want := "[<=0ms]:98 [0~10ms]:0 [10~50ms]:1 [50~100ms]:0 [100~200ms]:0 [200~500ms]:0 [500ms~1s]:0 " +
		"[1~2s]:0 [2~3s]:0 [3~4s]:0 [4~5s]:0 [5~10s]:0 [10s~]:1 "
	if diff := cmp.Diff(want, distribution(&counts)); diff != "" {
		t.Error(diff)
	}
	l.mark()
	if counts = l.recent(); counts[0] != 98 {
		t.Error("a mark ends the minute before the last at once")
	}
	l.mark()
	if counts = l.recent(); counts[0] != 0 {
		t.Error("two marks did not end what was before")
	}
}

func TestRowsAreBounded(t *testing.T) {
	s := New(clock.Real{}, nil)
	const limit = 50
	s.groups.limit = limit
	for i := range limit + 100 {
		s.Pulled("g", fmt.Sprint("t", i), 1, 1)
	}
	if n := len(maps.Collect(s.groups.snapshot())); n != limit {
		t.Errorf("%d rows, want %d", n, limit)
	}
	if n := s.groups.dropped.Load(); n != 100 {
		t.Errorf("%d counts without a row, want 100", n)
	}
	if c := s.out.count(); c.messages != limit+100 {
		t.Errorf("%d messages altogether", c.messages)
	}
	s.ForgetTopic("t0")
	s.ForgetGroup("g")
	if n := len(maps.Collect(s.groups.snapshot())); n != 0 {
		t.Errorf("%d rows of a forgotten group", n)
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	s := New(clock.Real{}, nil)
	d := []message.Draft{{Topic: "T", Body: make([]byte, 100)}}
	if err := d[0].Prepare(); err != nil {
		t.Fatal(err)
	}
	run := func() {
		s.Stored(d, Normal, 1)
		s.Pulled("G", "T", 3, 300)
		s.BatchEnd()
	}
	run()
	if n := testing.AllocsPerRun(100, run); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkCounting measures the cost of counting a send and a pull.
func BenchmarkCounting(b *testing.B) {
	s := New(clock.Real{}, nil)
	d := []message.Draft{{Topic: "T", Body: make([]byte, 1024)}}
	if err := d[0].Prepare(); err != nil {
		b.Fatal(err)
	}
	b.Run("send", func(b *testing.B) {
		for b.Loop() {
			s.Stored(d, Normal, 1)
		}
	})
	b.Run("pull", func(b *testing.B) {
		for b.Loop() {
			s.Pulled("G", "T", 32, 32<<10)
		}
	})
}

func TestATopicIsIdleAfterAnHour(t *testing.T) {
	s, at := New(clock.Real{}, nil), int64(1_000_000_000)
	idleAfter := func(minutes int) [2]bool {
		for range 6 * minutes {
			at += 10_000
			s.sampleHistory(at)
		}
		return [2]bool{s.IsTopicIdle("T"), s.IsGroupIdle("G", "T")}
	}
	for range 2 {
		s.Delivered("T", Normal, 10)
		s.Pulled("G", "T", 1, 10)
		got := [...][2]bool{idleAfter(0), idleAfter(49), idleAfter(22)}
		if got != [...][2]bool{{}, {}, {true, true}} {
			t.Fatalf("idle at once, after 49 minutes and after 71: %v", got)
		}
	}
}

func TestARateCoversOnlyTheTimeSinceATakeover(t *testing.T) {
	var fresh, former history
	check.Equal(t, "before the first sample", fresh.rateSince(100_000, 104_000, count{messages: 20}), 5.0)
	fresh.add(104_000, count{messages: 20})
	check.Equal(t, "after it", fresh.rateSince(100_000, 112_000, count{messages: 60}), 5.0)
	for ms := int64(0); ms <= 100_000; ms += 10_000 {
		former.add(ms, count{messages: min(ms, 70_000)})
	}
	check.Equal(t, "a former master", former.rateSince(105_000, 109_000, count{messages: 70_020}), 5.0)
}
