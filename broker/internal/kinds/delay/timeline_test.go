package delay

import (
	"testing"
	"time"

	"pgregory.net/rapid"
)

const epochMs = 1_700_000_000_000

func TestInheritedMessagesFollowTheWallClock(t *testing.T) {
	var line timeline
	line.observe(sample{logEnd: 1, skew: epochMs * time.Millisecond}, time.Hour)
	for dueIn, want := range map[int64]time.Duration{
		-epochMs: 0, -5: 0, 0: 0, 1: time.Millisecond, 1000: time.Second,
		60_000: time.Second, // Stored by a clock that was ahead.
	} {
		if got := line.remaining(0, epochMs+dueIn, time.Second); got != want {
			t.Errorf("due in %d ms: waits %v, want %v", dueIn, got, want)
		}
	}
}

// Whatever steps the wall clock makes, a message is never early and at most one sample late.
func TestTimelineWithClockSteps(t *testing.T) {
	const delay, interval = 3 * time.Second, 500 * time.Millisecond
	steps := rapid.SampledFrom([]time.Duration{0, 0, 0, 0, time.Hour, -time.Hour, 2 * time.Second, -2 * time.Second})
	pauses := rapid.SampledFrom([]time.Duration{0, 10 * time.Millisecond, interval / 2})
	rapid.Check(t, func(t *rapid.T) {
		var line timeline
		var now, storeTime time.Duration
		var sent, stamped []time.Duration
		skew := epochMs * time.Millisecond
		maybeSend := func() {
			if rapid.Bool().Draw(t, "send") {
				storeTime = max(storeTime, now+skew)
				sent, stamped = append(sent, now), append(stamped, storeTime)
			}
			now += pauses.Draw(t, "pause")
		}
		coarsenAt := rapid.IntRange(0, 120).Draw(t, "coarsenAt")
		for round := range 60 {
			line.observe(sample{int64(len(sent)), now, skew, storeTime > now+skew}, delay)
			if round == coarsenAt {
				line.coarsen()
			}
			for i, at := range sent {
				want := max(at+delay-now, 0)
				got := line.remaining(int64(i), (stamped[i] + delay).Milliseconds(), delay)
				if got < want || round < coarsenAt && got > want+interval+spanResolution {
					t.Fatalf("message %d waits %v, want %v", i, got, want)
				}
			}
			maybeSend()
			skew += steps.Draw(t, "step")
			maybeSend()
		}
	})
}

func TestSteadyClockNeedsOneSpan(t *testing.T) {
	var line timeline
	for i := range time.Duration(1000) {
		line.observe(sample{logEnd: int64(i), at: i * time.Second, skew: i % 2 * time.Millisecond}, time.Hour)
	}
	if len(line.spans) != 2 {
		t.Errorf("%d spans, want the inherited one and one more", len(line.spans))
	}
}
