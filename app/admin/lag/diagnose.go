package lag

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// Severity orders findings from the best to the worst.
type Severity int

const (
	// Idle groups have neither consumers nor work.
	Idle Severity = iota
	// Well is given only if every figure is known.
	Well
	// Uncertain means that a figure is missing.
	Uncertain
	// Warning is for what can pass by itself.
	Warning
	// Critical is for what needs a person.
	Critical
)

// Reason is a kind of finding, in English. Format has only the verb %s.
type Reason struct {
	Severity      Severity
	State, Format string
}

// Reasons lists all reasons, for translations.
var Reasons []*Reason

func reason(severity Severity, state, format string) *Reason {
	Reasons = append(Reasons, &Reason{severity, state, format})
	return Reasons[len(Reasons)-1]
}

var (
	disabled   = reason(Critical, "Disabled", "The consumer group's settings forbid consuming.")
	unreadable = reason(Critical, "Blocked",
		"The permission of %s, brokerPermission, or a read ban keeps the consumer group from reading it.")
	noConsumer  = reason(Critical, "No consumer", "No consumer is online.")
	unowned     = reason(Critical, "No consumer", "Queues with lag and without a consumer: %s, such as %s.")
	failing     = reason(Critical, "Failing", "Most messages fail: %s a second, while %s succeed.")
	allFail     = reason(Critical, "Failing", "Nearly every message fails, %s so far.")
	slowClient  = reason(Critical, "Slow client", "The client %s holds %s of the lag.")
	slowHandler = reason(Critical, "Slow client", "The client %s takes %s for a message, and the others at most %s.")
	stalled     = reason(Critical, "Stalled", "Consumers are online, but have completed nothing for %s.")
	stuckQueue  = reason(Critical, "Stuck", "The queue %s has stayed at offset %s for %s.")
	stuckQueues = reason(Critical, "Stuck", "Queues that do not move: %s of %s, such as %s.")
	stuckKeys   = reason(Critical, "Stuck", "Stuck keys: %s, with %s messages behind them. Among them: %s.")
	slower      = reason(Critical, "Too slow", "It completes %s messages a second, while %s are produced.")
	growing     = reason(Critical, "Too slow", "The lag has grown by %s in the last %s.")
	deadLetters = reason(Critical, "Dead letters", "Dead letters to resend or dismiss: %s.")
	missed      = reason(Critical, "Missed", "Missed messages to look into and dismiss: %s.")
	disagree    = reason(Critical, "Mismatch", "The clients have different filters for a topic. "+
		"One gets no queues while another takes all its messages. Otherwise messages can be missed.")

	criticalAlert = reason(Critical, "Alert", "An alert fires: %s")

	resetting = reason(Warning, "Resetting", "A reset waits for the consumers of %s. "+
		"If they have not followed within two minutes, restart them; the reset stays.")
	throttled  = reason(Warning, "Throttled", "The quota of %s limits its reads.")
	coldReads  = reason(Warning, "Throttled", "The limit on cold reads delays it.")
	fullQueues = reason(Warning, "Behind", "Queues that deliver no further keys, because too many messages "+
		"wait for an earlier one of their key: %s. Keys with the most messages: %s.")
	holds      = reason(Warning, "Behind", "Kept messages that no member asks for: %s.")
	catchingUp = reason(Warning, "Catching up", "At this rate it catches up in %s.")
	behind     = reason(Warning, "Behind", "Messages have waited for more than %s.")
	uneven     = reason(Warning, "Behind", "Only %s of %s queues are behind.")
	someFail   = reason(Warning, "Retrying", "Messages fail at a rate of %s a second.")
	retries    = reason(Warning, "Retrying", "Failed messages that wait for a retry: %s.")
	postponed  = reason(Warning, "Retrying", "Unacknowledged messages, of which clients have put some off: %s.")
	alert      = reason(Warning, "Alert", "An alert fires: %s")

	denied = reason(Uncertain, "Unknown",
		"You may not read this consumer group's figures, or it has been deleted.")
	silent      = reason(Uncertain, "Unknown", "No figures from %s.")
	broadcast   = reason(Uncertain, "Unknown", "Broadcasting clients keep their own offsets.")
	coarse      = reason(Uncertain, "Unknown", "A broker of another release reports no retries and no rates.")
	moreRetries = reason(Uncertain, "Unknown", "A broker is still counting the waiting retries.")
	noDeadCount = reason(Uncertain, "Unknown", "The dead letters could not be counted.")
	noMissCount = reason(Uncertain, "Unknown", "The missed messages could not be counted.")
	noAge       = reason(Uncertain, "Unknown", "The age of the oldest message could not be read.")

	well = reason(Well, "Keeping up", "")
	idle = reason(Idle, "Idle", "")

	// These only qualify the other findings, so they come last.
	uncommitted  = reason(Idle, "Note", "Messages that are read but not committed: %s.")
	untaken      = reason(Idle, "Note", "Messages in queues that no member asks for: %s.")
	enableHint   = reason(Idle, "Note", "To let it consume again: %s")
	resetIgnored = reason(Idle, "Note", IgnoredReset)
	resetKept    = reason(Idle, "Note", "A reset of %s applies when a consumer starts.")
	skipHint     = reason(Idle, "Note", "To make a dead letter of the message at which a queue is stuck, and go on: %s")
	batchHint    = reason(Idle, "Note", BatchWarning)
	unmatched    = reason(Idle, "Note", "On a broker group, the filter has matched none of the last %s messages of %s.")
	absent       = reason(Idle, "Note", "The figures leave out %s, which is down or has been removed.")
	beside       = reason(Idle, "Note", "Rates, scheduled retries and missed messages are not counted on %s.")
	noAlerts     = reason(Idle, "Note", "This state leaves out the alerts, which you may not read.")
	remedy       = reason(Idle, "Note", "To end the alert: %s")
	giveUpHint   = reason(Idle, "Note",
		"If the consumer group will not read the topic again, give its messages up: %s")
)

// sameAsAlert has the reasons that say what an alert says, by its name.
var sameAsAlert = map[string]*Reason{
	adminext.DeadLetters: deadLetters, adminext.MessagesMissed: missed, adminext.ConsumerFailing: allFail,
	adminext.SubscriptionsDiffer: disagree,
}

// Finding is a reason with the figures and names of one group.
type Finding struct {
	*Reason
	Args []any // Each is a string, a Duration, a cmdline.Line, or a part of an Alert.
}

// String returns the English sentence.
func (f Finding) String() string { return fmt.Sprintf(f.Format, f.Args...) }

type findings []Finding

func (list *findings) addIf(holds bool, r *Reason, args ...any) {
	if !holds {
		return
	}
	f := Finding{Reason: r}
	for _, arg := range args {
		switch v := arg.(type) {
		case float64:
			format := "%.1f"
			if 0 < v && v < 0.1 { // A low rate must not read as none.
				format = "%.1g"
			}
			f.Args = append(f.Args, fmt.Sprintf(format, v))
		case time.Duration:
			f.Args = append(f.Args, Duration(v))
		case fmt.Stringer:
			f.Args = append(f.Args, v)
		default:
			f.Args = append(f.Args, fmt.Sprint(v))
		}
	}
	*list = append(*list, f)
}

// Verdict returns the finding that gives the group its state. Every tool prints this one first.
func (g *Group) Verdict() Finding { return g.Diagnose()[0] }

// Diagnose returns at least one finding. The worst comes first, and among equals a cause precedes
// its effects.
func (g *Group) Diagnose() []Finding {
	var list findings
	list.addIf(g.Denied, denied)
	if g.Denied {
		return list
	}
	isInUse := g.Lag+g.Retries > 0 || g.Clients > 0
	list.addIf(g.Disabled && isInUse, disabled)
	list.addIf(g.Unreadable != "", unreadable, g.Unreadable)
	seesNoConsumer := g.Clients == 0 && g.Lag+g.Retries > 0 && !g.IsConsuming()
	list.addIf(seesNoConsumer && len(g.Silent) == 0, noConsumer) // A silent broker may have them.
	explained := len(list) > 0 || seesNoConsumer
	list.addIf(g.Disagree, disagree)
	list.addIf(g.Failing > 0, allFail, g.Failing)
	pending, ignoring := g.unfollowedResets()
	awaiting := NameQueues(pending)
	list.addIf(awaiting != "" && g.Clients > 0, resetting, awaiting)
	if r := g.Rates; r != nil && r.Failed > 0 && g.Failing == 0 {
		list.addIf(r.Failed > r.Completed, failing, r.Failed, r.Completed)
		list.addIf(r.Failed <= r.Completed, someFail, r.Failed)
	}
	list.addIf(g.FullQueues > 0, fullQueues, g.FullQueues, nameKeys(g.LongestKeys))
	list.addIf(!explained && g.StuckKeyCount > 0, stuckKeys, g.StuckKeyCount, g.BehindStuckKeys, nameKeys(g.StuckKeys))
	if !explained && g.LateQueues > 0 {
		g.explainLateness(&list)
		g.offerSkips(&list)
	}
	list.addIf(g.DeadLetters > 0, deadLetters, g.DeadLetters)
	isWanted := func(m adminclient.BrokerMiss) bool { return m.Reason != adminext.Unsubscribed }
	list.addIf(slices.ContainsFunc(g.Misses, isWanted), missed, adminclient.CountMissed(g.Misses))
	list.addIf(g.Retries > 0, retries, g.Retries)
	list.addIf(g.Postponed > 0, postponed, g.Postponed)
	list.addIf(g.Holds > 0, holds, g.Holds)
	remedies := g.addAlerts(&list)

	list.addIf(len(g.Silent) > 0, silent, strings.Join(g.Silent, ", "))
	list.addIf(g.Broadcast, broadcast)
	isOnlyBeside := len(g.Beside) > 0 && len(g.Beside) == len(g.Brokers)
	list.addIf(g.Coarse || isOnlyBeside || g.Clients == Unknown, coarse)
	list.addIf(g.MoreRetries, moreRetries)
	list.addIf(g.DeadLetters == Unknown && !g.Coarse && len(g.Silent) == 0, noDeadCount)
	list.addIf(g.MoreMisses && !g.Coarse && len(g.Silent) == 0, noMissCount)
	list.addIf(g.AgeMs == adminext.UnknownAge && !g.Coarse, noAge)

	list.addIf(len(list) == 0 && g.IsConsuming(), well)
	list.addIf(len(list) == 0, idle)
	list.addIf(g.Uncommitted > 0, uncommitted, g.Uncommitted)
	list.addIf(g.Untaken > g.Holds, untaken, g.Untaken-g.Holds)
	list.addIf(awaiting != "" && g.Clients == 0, resetKept, awaiting)
	if g.Disabled && isInUse { // Building a command costs more than all other findings of a group.
		list.addIf(true, enableHint, cmdline.Build("castor consumer update %s -enabled=true", g.Group))
	}
	list.addIf(ignoring != nil, resetIgnored, NameQueues(ignoring))
	for _, topic := range slices.Sorted(maps.Keys(g.Unmatched)) {
		list.addIf(true, unmatched, g.Unmatched[topic], topic)
	}
	list.addIf(len(g.Absent) > 0, absent, strings.Join(g.Absent, ", "))
	list.addIf(len(g.Beside) > 0 && !isOnlyBeside, beside, strings.Join(g.Beside, ", "))
	list.addIf(g.AlertsWithheld, noAlerts)
	list = append(list, remedies...)
	for _, command := range g.GiveUps {
		list.addIf(true, giveUpHint, command)
	}
	slices.SortStableFunc(list, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	return list
}

// addAlerts adds those that no finding states yet, and returns their remedies.
func (g *Group) addAlerts(list *findings) (remedies findings) {
	for _, a := range g.Alerts {
		isStated := slices.ContainsFunc(*list, func(f Finding) bool { return f.Reason == sameAsAlert[a.Name] })
		list.addIf(!isStated && a.Critical, criticalAlert, a.Summary)
		list.addIf(!isStated && !a.Critical, alert, a.Summary)
		remedies.addIf(!isStated, remedy, a.Remedy)
	}
	return remedies
}

// CatchUpTime returns how long the group needs for its lag, at its rates or at the faster pace of its newest trend.
// It returns false if the rates are unknown or early, or if the lag does not shrink.
func (g *Group) CatchUpTime() (time.Duration, bool) {
	const maxSeconds = 1e9
	r := g.Rates
	if r == nil || r.Early || g.isGrowing() {
		return 0, false
	}
	gain := max(r.Completed-r.Produced, g.recentGain())
	if gain <= 0 {
		return 0, false
	}
	seconds := min(float64(g.Lag)/gain, maxSeconds)
	return time.Duration(seconds+1) * time.Second, true
}

// recentGain returns by how many messages a second the lag has fallen in each of the last two steps of the trend. A
// reset lowers it in only one, and without completed messages only their expiry can.
func (g *Group) recentGain() float64 {
	n := len(g.Trend)
	if n <= 2 || g.Rates.Completed == 0 {
		return 0
	}
	return float64(min(g.Trend[n-2]-g.Trend[n-1], g.Trend[n-3]-g.Trend[n-2])) * 1000 / adminext.TrendStepMs
}

// isGrowing reports whether the lag has grown in the last two steps of the trend, which are newer than the rates.
func (g *Group) isGrowing() bool {
	n := len(g.Trend)
	return n > 2 && g.Trend[n-1] > g.Trend[n-2] && g.Trend[n-2] > g.Trend[n-3]
}

// IgnoredReset takes the names of some queues.
const IgnoredReset = "The consumers of %s have ignored a reset. They keep offsets of their own, so move those."

// maxNamedQueues bounds the queues that the findings of one kind name.
const maxNamedQueues = 8

// unfollowedResets names the queues whose consumers have not followed a reset yet, and those that have ignored one.
func (g *Group) unfollowedResets() (awaiting, ignoring []string) {
	awaiting = []string{}
	for _, q := range g.Queues {
		if q.AwaitsReset {
			awaiting = append(awaiting, q.name())
		} else if q.IgnoresReset {
			ignoring = append(ignoring, q.name())
		}
	}
	return awaiting, ignoring
}

// NameQueues joins the first names of a list, and counts the others.
func NameQueues(names []string) string {
	if more := len(names) - maxNamedQueues; more > 0 {
		return fmt.Sprintf("%s (+%d)", strings.Join(names[:maxNamedQueues], ", "), more)
	}
	return strings.Join(names, ", ")
}

// BatchWarning accompanies the skip of the first unconsumed message of a queue.
const BatchWarning = "If the consumer takes batches, the bad message may come after that offset. " +
	"Give -skip the offset of the bad one."

// offerSkips adds a command for each stuck queue, if the findings blame those queues.
func (g *Group) offerSkips(list *findings) {
	blamesQueues := func(f Finding) bool { return f.State == stuckQueue.State || f.Reason == stalled }
	if !g.TracksResets || g.StuckKeyCount > 0 || !slices.ContainsFunc(*list, blamesQueues) {
		return
	}
	stuck := slices.DeleteFunc(slices.Clone(g.Queues), func(q Queue) bool {
		return q.StillMs < adminext.StuckMs || q.Retry || q.Logical || q.ID < 0 || rocketmq.IsLMQ(q.Topic)
	})
	for _, q := range stuck[:min(len(stuck), maxNamedQueues)] {
		list.addIf(true, skipHint, cmdline.Build("castor consumer reset %s -topic %s -skip %s/%d@%d",
			g.Group, q.Topic, q.Broker, q.ID, q.Offset))
	}
	list.addIf(slices.ContainsFunc(stuck, func(q Queue) bool { return q.Lag > 1 }), batchHint)
}

// nameKeys quotes the keys, which are users' text.
func nameKeys(keys []adminext.StuckKey) string {
	var names []string
	for _, k := range keys[:min(len(keys), adminext.MaxStuckKeys)] {
		names = append(names, fmt.Sprintf("%.64q (%s/%d@%d, +%d)", k.Key, k.Topic, k.QueueID, k.Offset, k.Waiting))
	}
	return strings.Join(names, ", ")
}

// explainLateness adds at least one finding about a group whose consumers may read.
func (g *Group) explainLateness(list *findings) {
	if g.Quota != "" || g.ColdReads {
		list.addIf(g.Quota != "", throttled, g.Quota)
		list.addIf(g.ColdReads, coldReads)
		return
	}
	orphans := slices.DeleteFunc(slices.Clone(g.Queues), func(q Queue) bool { return !g.Orphaned(&q) || q.Lag == 0 })
	if len(orphans) > 0 {
		list.addIf(true, unowned, len(orphans), orphans[0].name())
		return
	}
	// A slow consumer works on one queue while the others wait. Those are not stuck.
	stuck := g.StuckQueues == g.LateQueues
	if stuck && g.StuckQueues == 1 {
		g.explainStuck(list)
		return
	}
	named := g.nameSlowClient(list)
	n := len(g.Trend)
	needed, shrinks := g.CatchUpTime()
	switch r := g.Rates; {
	case stuck:
		g.explainStuck(list)
		return
	case r == nil, r.Early, r.Completed == 0 && r.Produced == 0:
		list.addIf(true, behind, adminext.LateMs*time.Millisecond)
	case shrinks:
		list.addIf(true, catchingUp, needed)
	case r.Completed <= r.Produced:
		list.addIf(true, slower, r.Completed, r.Produced)
	default:
		list.addIf(true, growing, g.Trend[n-1]-g.Trend[n-3], 2*adminext.TrendStepMs*time.Millisecond)
	}
	list.addIf(!named && g.Uneven(), uneven, g.LateQueues, g.QueueCount)
}

func (g *Group) explainStuck(list *findings) {
	i := slices.IndexFunc(g.Queues, func(q Queue) bool { return !q.Retry && q.StillMs >= adminext.StuckMs })
	hasJustBegun := g.Rates != nil && g.Rates.Early && g.StuckQueues > 1
	if i < 0 || hasJustBegun {
		list.addIf(true, behind, adminext.StuckMs*time.Millisecond)
		return
	}
	q := &g.Queues[i]
	still := time.Duration(q.StillMs) * time.Millisecond
	switch {
	case g.StuckQueues == 1 && q.ID >= 0:
		list.addIf(true, stuckQueue, q.name(), q.Offset, still)
	case g.Rates != nil && g.Rates.Completed == 0:
		list.addIf(true, stalled, min(still, time.Minute)) // The rates cover no more.
	default:
		list.addIf(true, stuckQueues, g.StuckQueues, g.QueueCount, q.name())
	}
}

// nameSlowClient looks for a client that holds far more than its share of the lag or, where
// clients share their queues, takes far longer than all others.
func (g *Group) nameSlowClient(list *findings) bool {
	const mostOfTheLag, farLonger = 0.8, 5
	if len(g.Members) < 2 {
		return false
	}
	worst := slices.MaxFunc(g.Members, func(a, b Member) int { return cmp.Compare(a.Lag, b.Lag) })
	share := float64(worst.Lag) / float64(max(g.Lag, 1))
	if share >= mostOfTheLag && worst.Queues < g.QueueCount {
		list.addIf(true, slowClient, worst.ID, fmt.Sprintf("%.0f%%", 100*min(share, 1)))
		return true
	}
	byTime := slices.SortedFunc(slices.Values(g.Members), func(a, b Member) int {
		return cmp.Compare(b.ConsumeMs, a.ConsumeMs)
	})
	slowest := byTime[0].ConsumeMs
	next := byTime[1].ConsumeMs
	found := next > 0 && slowest >= farLonger*max(next, 1)
	list.addIf(found, slowHandler, byTime[0].ID, fmt.Sprintf("%.0f ms", slowest), fmt.Sprintf("%.0f ms", max(next, 1)))
	return found
}

// Uneven reports whether some queues are late and others are not. ReadClients may say why.
func (g *Group) Uneven() bool {
	return g.Clients > 0 && g.LateQueues > 0 && g.LateQueues < g.QueueCount
}

// Orphaned reports whether a queue is known to have no consumer.
func (g *Group) Orphaned(q *Queue) bool {
	return g.Assigned && len(q.Owners) == 0 && !q.Retry && !q.Logical && q.ID >= 0
}

func (q *Queue) name() string { return fmt.Sprintf("%s/%s/%d", q.Topic, q.Broker, q.ID) }

// Duration prints as its two largest units, down to seconds.
type Duration time.Duration

// String implements fmt.Stringer.
func (d Duration) String() string {
	const minute, hour, day = 60, 3600, 86400
	switch s := int64(time.Duration(d) / time.Second); {
	case s < minute:
		return fmt.Sprintf("%d s", s)
	case s < hour:
		return strings.TrimSuffix(fmt.Sprintf("%d min %d s", s/minute, s%minute), " 0 s")
	case s < day:
		return strings.TrimSuffix(fmt.Sprintf("%d h %d min", s/hour, s%hour/minute), " 0 min")
	default:
		return strings.TrimSuffix(fmt.Sprintf("%d d %d h", s/day, s%day/hour), " 0 h")
	}
}

// SortWorstFirst orders groups by the severity of their first finding, and then by their work.
func SortWorstFirst(groups []*Group) {
	severity := make(map[*Group]Severity, len(groups))
	for _, g := range groups {
		severity[g] = g.Verdict().Severity
	}
	work := func(g *Group) int64 { return g.Lag + g.Retries + max(g.DeadLetters, 0) }
	slices.SortFunc(groups, func(a, b *Group) int {
		return cmp.Or(cmp.Compare(severity[b], severity[a]), cmp.Compare(work(b), work(a)),
			cmp.Compare(a.Group, b.Group))
	})
}
