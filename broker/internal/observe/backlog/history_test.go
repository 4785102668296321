package backlog

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRatesCoverTheLastMinute(t *testing.T) {
	var h history
	var now totals
	h.add(0, now)
	check.Equal(t, "rates after one sample", h.rates(sampleMs-1, sample{}, now), nil)
	nowMs := int64(0)
	run := func(seconds, produced, passed, failed int64) adminext.Rates {
		for range seconds {
			nowMs += 1000
			now.lag, now.produced = now.lag+produced-passed, now.produced+produced
			now.completed, now.failed = now.completed+passed-failed, now.failed+failed
			h.add(nowMs, now)
		}
		return *h.rates(nowMs, sample{}, now)
	}
	check.Equal(t, "idle", run(3600, 0, 0, 0), adminext.Rates{})
	check.Equal(t, "samples of an idle group", len(h), 1)
	check.Equal(t, "trend of an idle group", len(h.trend(nowMs, now.lag)), 0)
	check.Equal(t, "half a minute of work", run(30, 10, 4, 0), adminext.Rates{Produced: 5, Completed: 2})
	check.Equal(t, "failures", run(600, 10, 4, 3), adminext.Rates{Produced: 10, Completed: 1, Failed: 3})
	if len(h) > historyMs/minSpacingMs+2 {
		t.Errorf("the history has grown to %d samples", len(h))
	}
	trend := h.trend(nowMs, now.lag)
	check.Equal(t, "points", len(trend), historyMs/adminext.TrendStepMs+1)
	if first := now.lag - 6*historyMs/1000; trend[0] > first || trend[0] < first-6*sampleMs/1000 {
		t.Errorf("the trend begins with %d instead of about %d", trend[0], first)
	}
	check.Equal(t, "idle again", run(70, 0, 0, 0), adminext.Rates{})
}

func TestOnlyMovesForwardInKnownTopicsCount(t *testing.T) {
	at := func(topic string, offset, end int64) position {
		q := adminext.QueueBacklog{Topic: topic, Offset: offset, Lag: end - offset, Retry: topic == "%RETRY%g"}
		return position{QueueBacklog: q, Position: kind.Position{End: end}}
	}
	g := &group{}
	for i, step := range []struct {
		what      string
		positions []position
		want      totals
		stillMs   int64
	}{
		{"the first look", []position{at("a", 100, 110)}, totals{lag: 10}, 0},
		{"a new topic", []position{at("a", 100, 112), at("b", 900, 900)}, totals{lag: 12, produced: 2}, 1000},
		{"progress", []position{at("a", 105, 112), at("b", 900, 900)}, totals{lag: 7, produced: 2, completed: 5}, 0},
		{"a reset", []position{at("%RETRY%g", 0, 0), at("a", 0, 112)}, totals{lag: 112, produced: 2, completed: 5}, 0},
		{"retries", []position{at("%RETRY%g", 1, 3), at("a", 112, 112)}, totals{produced: 2, completed: 118}, 0},
	} {
		g.locate(int64(i)*1000, step.positions)
		g.update(int64(i)*1000, step.positions, outcomes{}, func(*position, int64) int64 { return 0 })
		check.Equal(t, step.what, g.totals, step.want)
		check.Equal(t, fmt.Sprint("time without a move after ", step.what), step.positions[0].StillMs, step.stillMs)
	}
	check.Equal(t, "queues with lag", len(g.waiting), 1)
}

// A client sends a failed message back at once, and commits its offset some seconds later.
func TestAnOffsetThatPassesFailedMessagesCompletesNothing(t *testing.T) {
	g := &group{}
	for _, step := range []struct{ end, passed, failures, completed int64 }{
		{10, 0, 0, 0}, {10, 0, 8, 0}, {10, 10, 8, 2},
		{10, 10, 9, 2}, {20, 20, 9, 12}, // A message can also be sent back after its offset.
	} {
		g.count(0, []topicEnds{{name: "T", end: step.end, passed: step.passed}}, outcomes{failed: step.failures})
		check.Equal(t, fmt.Sprint("completed at ", step), g.completed, step.completed)
	}
}

// A follower reports what a filter has rejected up to a second after the group's offset has passed it.
func TestALateReportOfRejectedMessagesEndsNoStreak(t *testing.T) {
	g := &group{}
	for _, step := range []struct {
		nowMs, passed, rejected int64
		lasts                   bool
	}{
		{0, 0, 0, true}, {10_000, 20, 0, true},
		{20_000, 25, 0, true}, {20_500, 25, 0, true}, {30_000, 25, 5, true}, // These five were rejected.
		{40_000, 30, 5, true}, {50_000, 30, 5, false}, // These five have succeeded.
	} {
		ends := []topicEnds{{name: "T", end: 30, passed: step.passed}}
		g.count(step.nowMs, ends, outcomes{failed: 20, first: 20, rejected: step.rejected})
		check.Equal(t, fmt.Sprint("the streak at ", step.nowMs), g.streak.began, step.lasts)
	}
}

func TestStreakOfFailures(t *testing.T) {
	for name, c := range map[string]struct {
		failed, succeeded, idleMinutes int64
		hasWork, want                  bool
	}{
		"one message in a minute":  {failed: 1, want: true},
		"nineteen in twenty":       {failed: 1900, succeeded: 100, want: true},
		"four in five":             {failed: 400, succeeded: 100},
		"retries that wait":        {failed: 5, idleMinutes: 120, hasWork: true, want: true},
		"nothing is left to retry": {failed: 5, idleMinutes: 11},
	} {
		var s streak
		const minute, minutes = 60_000, 13
		for i := range int64(minutes) {
			s.add(i*minute, outcomes{failed: c.failed, first: c.failed}, c.succeeded, true)
		}
		nowMs := (minutes + c.idleMinutes) * minute
		s.add(nowMs, outcomes{}, 0, c.hasWork)
		check.Equal(t, name, s.failing(nowMs) > 0, c.want)
	}
}

func TestSkippedAndExpiredMessagesAreNotCompleted(t *testing.T) {
	g := &group{}
	for _, step := range []struct {
		what                               string
		low, committed, skipped, completed int64
	}{
		{"the first look", 0, 0, 0, 0},
		{"a start behind 100 messages", 0, 110, 100, 10},
		{"a reset", 0, 615, 600, 15},
		{"an expiry", 700, 615, 600, 15},
		{"a commit after it", 700, 705, 685, 20},
	} {
		offset := max(step.low, step.committed)
		positions := []position{{
			QueueBacklog: adminext.QueueBacklog{Topic: "T", Offset: offset, Lag: 1000 - offset},
			Position:     kind.Position{Min: step.low, Committed: step.committed, End: 1000},
		}}
		g.update(0, positions, outcomes{}, func(*position, int64) int64 { return step.skipped })
		check.Equal(t, "completed after "+step.what, g.completed, step.completed)
	}
}

func TestTheLastCommitOfAMemberIsNoUnlistedConsumer(t *testing.T) {
	var a activity
	a.add(0, true, true, true)
	a.add(sampleMs, false, true, true)
	check.Equal(t, "after the member has left", a.unlistedUntilMs, 0)
	a.add(2*sampleMs, false, true, true)
	check.Equal(t, "after a further commit", a.unlistedUntilMs, 2*sampleMs+adminext.LateMs)
}
