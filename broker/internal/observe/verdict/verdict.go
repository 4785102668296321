// Package verdict decides the alerts about a consumer group. It does no I/O and reads no clock.
//
// The account and the positions state facts. Judge is the only place that weighs them. The metrics
// export its result, which the rules of package alertrule compare with their limits.
//
// Invariant: a miss that no person has ordered either raises an alert or is counted in QuietMisses.
package verdict

import (
	"math"
	"slices"
	"strings"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// UnknownAge exceeds every age, so it prevails in a maximum.
const UnknownAge = math.MaxInt64

// ThrownAway is Verdict.Exempt for a group that one client has created and used briefly.
const ThrownAway = "thrown-away"

// timeoutMs is the age from which a message is late. A shorter run of consumers counts as brief.
var timeoutMs = adminext.MaxLag.Milliseconds()

// firstCommitMs is the time in which new members usually commit.
const firstCommitMs = 90_000

// Group holds the facts about a consumer group.
type Group struct {
	session.Run
	Attributes map[string]string
	// Automatic means that no operator has created, changed or named the group.
	Automatic bool
	// IsImplied means that the group exists by its name alone, as those of LMQs do. Only EachOwed needs it.
	IsImplied bool
	Topics    []Topic
	NowMs     int64
	// Letters is the result of deadletter.Service.Expiring.
	Letters []kind.Position
	// AgeMs returns the age of a message, 0 at the end of its queue, or UnknownAge.
	AgeMs func(p *kind.Position, offset int64) int64
	// Earlier returns where the group was in a queue up to ten minutes ago, if it has had lag there since.
	Earlier func(topic string, queueID int32) (Mark, bool)
	// ResetMs returns the time of the last reset in a topic, or 0.
	ResetMs func(topic string) int64
}

// Topic holds the facts about a group in one topic.
type Topic struct {
	state.Subscription
	Name      string
	Positions []kind.Position
	Misses    []adminext.Miss
}

// Mark is an earlier position: the result of Due, and the messages from there on.
type Mark struct{ Due, Behind, AgoMs int64 }

// Verdict is the result of Judge.
type Verdict struct {
	// Declined names the alerts that the group does not raise. Exempt is the reason, if they include
	// all rules with Exempts.
	Declined []string
	Exempt   string
	// Topics is in the order of Group.Topics.
	Topics []Figures
	// LettersMs is like Figures.ExpiringMs for the open dead letters.
	LettersMs int64
}

// Figures describes a group in one topic.
type Figures struct {
	// OverdueMs is the age of the oldest message that should be consumed, and ExpiringMs that of the
	// oldest one that could be lost. Each is 0 while the group makes progress, and can be UnknownAge.
	OverdueMs, ExpiringMs int64
	// Unread counts the messages in late queues that no member reads.
	Unread int64
	// Missed has the misses of messages that the group wants.
	Missed []adminext.Miss
	// These count the messages that wait for no reader, and those that were missed, without an alert.
	QuietLag, QuietMisses int64
}

// Raises reports whether an alert is not declined.
func (v *Verdict) Raises(alert string) bool { return !slices.Contains(v.Declined, alert) }

// Judge decides the alerts about a group.
func Judge(g *Group) (v Verdict) {
	exempt := true
	for i := range alertrule.Declinable {
		r := &alertrule.Declinable[i]
		if !g.raises(r) {
			v.Declined = append(v.Declined, r.Name)
		} else if r.Exempts {
			exempt = false
		}
	}
	if exempt && g.isThrownAway() {
		v.Exempt = ThrownAway
	} else if exempt {
		v.Exempt = "attribute"
	}
	for i := 0; i < len(g.Letters) && v.Raises(adminext.DeadLetters); i++ {
		v.LettersMs = max(v.LettersMs, g.AgeMs(&g.Letters[i], g.Letters[i].Owed))
	}
	v.Topics = slices.Grow(v.Topics, len(g.Topics))
	for i := range g.Topics {
		v.Topics = append(v.Topics, g.judgeTopic(&v, &g.Topics[i]))
	}
	return v
}

// raises reports whether an alert is on. Its own attribute outranks lag.alerts.
func (g *Group) raises(r *alertrule.Rule) bool {
	switch {
	case g.Attributes[r.Attribute] != "":
		return g.demands(r.Attribute)
	case r.Exempts && g.Attributes[schema.LagAlerts] != "":
		return g.demands(schema.LagAlerts)
	}
	return !r.Exempts || !g.isThrownAway()
}

var lagging = alertrule.Named(adminext.ConsumerLagging)

// Excuses reports whether the group's lag raises no alert until it is about to expire.
func (g *Group) Excuses() bool { return !g.raises(&lagging) }

// isThrownAway reports whether a client has created the group, and has used it alone and briefly.
func (g *Group) isThrownAway() bool {
	return g.Automatic && g.Single && !g.Online && g.UntilMs-g.SinceMs < timeoutMs
}

func (g *Group) demands(attribute string) bool {
	return strings.EqualFold(g.Attributes[attribute], "true")
}

// Due returns the offset of the oldest message that a group should have consumed by now, or End.
func Due(run session.Run, p *kind.Position) int64 {
	oldest, next, _ := p.Unconsumed()
	switch {
	case p.Leased > 0:
		return min(max(p.AskedBelow, oldest), next)
	case run.ReadsAhead:
		oldest = next
	}
	hasNotBegun := !p.Started && p.Pulled < 0
	neverCommitted := !run.Online && p.Committed == 0 // It may keep its offsets elsewhere, so its pulls count.
	if lacksOffset := hasNotBegun || neverCommitted; lacksOffset && p.Owed <= p.End {
		return max(oldest, p.Owed)
	}
	return oldest
}

// wantsAll reports whether the queues that no member asks for raise alerts. A release may drop a topic,
// and a reader may choose its queues. But a topic has lost its readers if only another application remains.
func (g *Group) wantsAll(t *Topic) bool {
	mustChooseAll := t.Assigned && g.demands(schema.LagAlerts)
	return t.Separate || mustChooseAll || g.demands(schema.AlertsUnread)
}

func (g *Group) judgeTopic(v *Verdict, t *Topic) (f Figures) {
	wantsAll := g.wantsAll(t)
	var late trend
	for i := range t.Positions {
		switch p := &t.Positions[i]; {
		case p.Unlisted || p.Remaining() == 0:
		case p.Unsubscribed && !wantsAll:
			if g.Attributes[schema.AlertsUnread] == "" {
				f.QuietLag += p.End - Due(g.Run, p)
			}
		default:
			g.judgeQueue(&f, &late, t.Name, p)
			if g.Excuses() && !g.Online {
				f.QuietLag += p.End - Due(g.Run, p)
			}
		}
	}
	if g.Online && f.OverdueMs > timeoutMs && f.OverdueMs != UnknownAge {
		f.allowForProgress(late, g.NowMs-max(g.SinceMs, g.ResetMs(t.Name)), g.ReadsAhead)
	}
	if g.Excuses() {
		f.OverdueMs = 0
	}
	for _, m := range t.Misses {
		isWanted := m.Reason != adminext.Unsubscribed || wantsAll
		if m.Topic == message.DLQPrefix+m.Group {
			isWanted = v.Raises(adminext.DeadLetters)
		}
		if isWanted {
			f.Missed = append(f.Missed, m)
		}
		isQuiet := !isWanted || !v.Raises(adminext.MessagesMissed)
		if isQuiet && m.Reason != adminext.Reset {
			f.QuietMisses += m.Count
		}
	}
	return f
}

// trend sums up the late queues of a topic.
type trend struct {
	gained int64 // By so many messages the members have shrunk their lag.
	stuck  bool  // One has not moved, although a member works on it.
}

// allowForProgress clears the figures of members that catch up, or that have worked too briefly to show it.
// A pull consumer may take its queues one after the other.
func (f *Figures) allowForProgress(late trend, workedMs int64, takesTurns bool) {
	catchesUp := late.gained > 0 && !late.stuck
	willGetToAll := catchesUp && takesTurns
	if workedMs < timeoutMs || catchesUp {
		f.OverdueMs = 0
	}
	if workedMs < timeoutMs || willGetToAll {
		f.Unread = 0
	}
	if workedMs < firstCommitMs {
		f.ExpiringMs = 0
	}
}

// judgeQueue adds a queue to the figures and, if it is late, to the trend.
func (g *Group) judgeQueue(f *Figures, late *trend, topic string, p *kind.Position) {
	due := Due(g.Run, p)
	ageMs := g.AgeMs(p, due)
	f.OverdueMs = max(f.OverdueMs, ageMs)
	// Retention does not wait for the time that a consumer has asked for.
	expiringMs := ageMs
	if p.Leased > 0 && p.Min <= p.OldestLease {
		expiringMs = g.AgeMs(p, p.OldestLease)
	}
	if g.Online && ageMs > timeoutMs && ageMs != UnknownAge {
		behind := p.End - due
		then, known := g.Earlier(topic, p.QueueID)
		if !known {
			then = Mark{Due: due, Behind: behind}
		}
		if from := max(then.Due, p.Min); from < due {
			late.gained += then.Behind - behind
			if thenMs := g.AgeMs(p, from); thenMs != UnknownAge && expiringMs < thenMs-then.AgoMs {
				expiringMs = 0 // The oldest message is younger than the oldest one was.
			}
		} else {
			late.gained += min(then.Behind-behind, 0) // Expiry also shrinks a lag.
			_, next, _ := p.Unconsumed()
			late.stuck = late.stuck || next > due
			// Members that pop share all queues.
			if isIdle := !g.Pops && next <= due && p.Pulled <= then.Due; isIdle || p.Unsubscribed {
				f.Unread += behind
			}
		}
	}
	f.ExpiringMs = max(f.ExpiringMs, expiringMs)
}
