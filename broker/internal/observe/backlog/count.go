package backlog

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// topicEnds holds sums over the queues of a topic.
type topicEnds struct {
	name                 string
	retry                bool
	end, passed, delayed int64
	// skipped is the part of passed that has expired, or that a reset, a seek or the group's start has left out.
	skipped int64
}

// skipCounter is Skips.SkippedBelow for the queue of a position.
type skipCounter func(p *position, offset int64) int64

// update adds the movement since the last measurement. It must follow locate. A topic that is new to the
// group, a move backwards and a skip add nothing.
func (g *group) update(nowMs int64, positions []position, counters outcomes, skippedBelow skipCounter) {
	topics := make([]topicEnds, 0, len(g.topics))
	hasNewTopic := false
	for len(positions) > 0 {
		var t topicEnds
		var own []position
		t, own, positions = sumFirstTopic(positions)
		old, known := g.topic(t.name)
		t.skipped = old.skipped
		if !known || t.passed != old.passed { // An idle topic needs no look at the account.
			t.skipped = countSkipped(own, skippedBelow)
		}
		isNew := !known && !t.retry
		hasNewTopic = hasNewTopic || isNew
		topics = append(topics, t)
	}
	completedBefore := g.completed
	g.count(nowMs, topics, counters)
	hasOldLag := g.lag > 0 && !hasNewTopic // The next measurement shows whether a new topic is being consumed.
	hasResumed := g.activity.add(nowMs, g.run.Online, g.completed > completedBefore, hasOldLag)
	if hasNewTopic || hasResumed || len(g.history) == 0 {
		g.activity.start = sample{nowMs, nowMs, g.totals}
	}
	g.history.add(nowMs, g.totals)
}

// sumFirstTopic sums up the positions that have the topic of the first, and splits them from the rest.
func sumFirstTopic(positions []position) (t topicEnds, own, rest []position) {
	t = topicEnds{name: positions[0].Topic, retry: positions[0].Retry}
	n := 0
	for ; n < len(positions) && positions[n].Topic == t.name; n++ {
		p := &positions[n]
		t.end += p.End
		t.delayed += p.Delayed
		t.passed += p.End - p.Lag
	}
	return t, positions[:n], positions[n:]
}

func countSkipped(positions []position, skippedBelow skipCounter) (n int64) {
	for i := range positions {
		switch p := &positions[i]; {
		case p.ID < 0: // Lite topics have no account.
		case p.Leased > 0:
			n += skippedBelow(p, p.Popped)
		default: // What has expired ahead of the group enters the account only when the group passes it.
			n += skippedBelow(p, p.Committed) + max(p.Min-p.Committed, 0)
		}
	}
	return n
}

// topic returns the sums of the last measurement.
func (g *group) topic(name string) (_ topicEnds, known bool) {
	i, known := slices.BinarySearchFunc(g.topics, name, func(t topicEnds, name string) int {
		return cmp.Compare(t.name, name)
	})
	if !known {
		return topicEnds{}, false
	}
	return g.topics[i], true
}

func (g *group) count(nowMs int64, topics []topicEnds, counters outcomes) {
	var passed, left, delayed int64
	for _, t := range topics {
		left += t.end - t.passed
		delayed += t.delayed
		old, known := g.topic(t.name)
		if !known {
			continue
		}
		skipped := max(t.skipped-old.skipped, 0)
		passed += max(t.passed-old.passed-skipped, 0)
		if !t.retry {
			g.produced += max(t.end-old.end, 0)
		}
	}
	added := counters.since(g.outcomes)
	g.failed += added.failed
	g.completed += g.uncompleted.deduct(added.failed, passed, left)
	if g.isLite { // Its position also passes the lite topics to which it does not subscribe.
		passed = added.liteAcks
	}
	// The counters can be newer than a shared survey, so their messages may show only in the next one.
	unsuccessful := added.failed + added.rejected
	seeming := g.unsuccessful.deduct(unsuccessful, passed+g.unsettled.messages, left+unsuccessful)
	g.streak.add(nowMs, added, g.unsettled.settle(nowMs, seeming), left+delayed > 0)
	g.topics = topics
	g.outcomes = counters
}

// activity describes since when a group has been at work.
type activity struct {
	// start is the measurement at which the group has got a topic, or has returned to a backlog. Rates that
	// included the time before would say nothing about its present consumers.
	start sample
	// completingUntilMs is rateMs after the last measurement at which it had completed a message.
	completingUntilMs int64
	// unlistedUntilMs is adminext.LateMs after the last one at which it had done so without a member.
	unlistedUntilMs int64
	// These are as of the last measurement. A group is absent if it has lag, and neither members nor rates.
	wasOnline, wasAbsent bool
}

// add takes a measurement, and reports whether an absent group has returned.
func (a *activity) add(nowMs int64, isOnline, hasCompleted, hasLag bool) (hasResumed bool) {
	if hasCompleted {
		a.completingUntilMs = nowMs + rateMs
	}
	if isOnline || a.wasOnline { // A member commits when it leaves.
		a.unlistedUntilMs = 0
	} else if hasCompleted {
		a.unlistedUntilMs = nowMs + adminext.LateMs
	}
	isActive := isOnline || nowMs < a.completingUntilMs
	hasResumed = a.wasAbsent && isActive
	a.wasOnline = isOnline
	a.wasAbsent = !isActive && hasLag
	return hasResumed
}
