// Package lag says how far each consumer group is behind, and why.
//
//	group.go     a group's figures, summed over the brokers
//	diagnose.go  the reasons, which are a function of those figures
//	read.go      the requests to brokers and clients
package lag

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// Unknown stands for a count that could not be read.
const Unknown = -1

// Group is a consumer group on all brokers.
type Group struct {
	// Backlog holds the sums. Clients can be Unknown, and its Queues are not used.
	adminext.Backlog
	Queues []Queue
	// Brokers have the group. Silent names the brokers that did not say whether they have it.
	Brokers []adminclient.Broker
	Silent  []string
	// Coarse is set if a broker gives only offsets, as Apache's and earlier releases do.
	Coarse bool
	// Beside names the neighbors that give only offsets and dead letters. They do not make a group Coarse, and
	// the rates and misses leave them out.
	Beside []string
	// Absent names the broker groups that its topics have moved from or to, and that no name server lists.
	Absent []string
	// DeadLetters counts those that were neither resent nor dismissed, or is Unknown.
	DeadLetters int64
	// Misses lists the missed messages that nobody has dismissed. MoreMisses means that it may lack some.
	Misses     []adminclient.BrokerMiss
	MoreMisses bool

	// Package status sets these. AlertsWithheld means that a broker does not show its alerts to this user. GiveUps has
	// the commands with which the status advises to give up messages that raise no alert.
	Alerts         []Alert
	AlertsWithheld bool
	GiveUps        []cmdline.Line

	// ReadClients sets these. Assigned means that a queue without an owner has no consumer.
	Members  []Member
	Assigned bool

	knownAgeMs int64 // The greatest age that a broker has told.
	unsampled  bool  // A broker has no rates.
}

// Alert is an alert that fires for a consumer group.
type Alert struct {
	Name            string
	Critical        bool
	Summary, Remedy fmt.Stringer
}

// Queue is a group's position in a queue of one broker.
type Queue struct {
	adminext.QueueBacklog
	Broker string
	Owners []string // Client ids.
	// Logical is set for a static topic, whose clients name other queues than the brokers do.
	Logical bool
}

// Member is a consumer that is online.
type Member struct {
	ID, Addr, Language string
	// Reported is set if the client has given the rest.
	Reported      bool
	Subscriptions string
	// Queues and Lag cover the queues that the client pulls alone.
	Queues int
	Lag    int64
	// ConsumeMs is the mean time for a message in its slowest topic, or 0 if it has none.
	ConsumeMs float64
}

// Hidden returns a group of which the brokers have given only the name.
func Hidden(name string) *Group {
	return &Group{Backlog: adminext.Backlog{Group: name, Denied: true}, DeadLetters: Unknown}
}

// LagKnown reports whether Lag covers all brokers.
func (g *Group) LagKnown() bool { return !g.Denied && !g.Broadcast && len(g.Silent) == 0 }

// IsConsuming reports whether the group has consumers. Some commit offsets without sending heartbeats.
func (g *Group) IsConsuming() bool {
	keepsUp := g.Rates != nil && g.Rates.Completed > 0 && g.LateQueues == 0
	return g.Clients > 0 || g.Unlisted || keepsUp
}

// IsDetailed reports whether every broker has given more than offsets.
func (g *Group) IsDetailed() bool { return !g.Coarse && len(g.Beside) == 0 }

// add sums up the report of one more broker.
func (g *Group) add(broker adminclient.Broker, b *adminext.Backlog) {
	g.Group = b.Group
	g.Brokers = append(g.Brokers, broker)
	g.Denied = g.Denied || b.Denied
	g.Unlisted = g.Unlisted || b.Unlisted
	g.Disabled = g.Disabled || b.Disabled
	g.Broadcast = g.Broadcast || b.Broadcast
	g.Disagree = g.Disagree || b.Disagree
	g.ColdReads = g.ColdReads || b.ColdReads
	g.MoreRetries = g.MoreRetries || b.MoreRetries
	g.Unreadable = cmp.Or(g.Unreadable, b.Unreadable)
	g.Quota = cmp.Or(g.Quota, b.Quota)
	g.Topics = append(g.Topics, b.Topics...)
	slices.Sort(g.Topics)
	g.Topics = slices.Compact(g.Topics)
	becomesUnknown := b.Clients == Unknown && g.Clients == 0
	if len(g.Brokers) == 1 || b.Clients > 0 || becomesUnknown {
		g.Clients = max(cmp.Or(g.Clients, b.Clients), b.Clients)
	}
	g.Trend = sumTrends(g.Trend, g.Lag, b.Trend, b.Lag)
	g.Lag = g.Lag + b.Lag
	g.Retries = g.Retries + b.Retries
	g.Postponed = g.Postponed + b.Postponed
	g.Uncommitted = g.Uncommitted + b.Uncommitted
	g.Untaken = g.Untaken + b.Untaken
	g.Holds += b.Holds
	g.TracksResets = g.TracksResets || b.TracksResets
	g.Failing += b.Failing
	for topic, n := range b.Unmatched {
		if g.Unmatched == nil {
			g.Unmatched = map[string]int64{}
		}
		g.Unmatched[topic] = max(g.Unmatched[topic], n)
	}
	excusedSoFar := g.Excused || len(g.Brokers) == 1
	g.Excused = b.Excused && excusedSoFar
	g.AgeMs = older(g.AgeMs, b.AgeMs)
	g.knownAgeMs = max(g.knownAgeMs, b.AgeMs)
	g.QueueCount += b.QueueCount
	g.LateQueues += b.LateQueues
	g.StuckQueues += b.StuckQueues
	g.StuckKeyCount += b.StuckKeyCount
	g.BehindStuckKeys += b.BehindStuckKeys
	g.StuckKeys = append(g.StuckKeys, b.StuckKeys...)
	g.FullQueues += b.FullQueues
	g.LongestKeys = append(g.LongestKeys, b.LongestKeys...)
	for _, q := range b.Queues {
		g.Queues = append(g.Queues, Queue{QueueBacklog: q, Broker: broker.Name})
	}
	if slices.Contains(g.Beside, broker.Name) {
		return
	}
	g.unsampled = g.unsampled || b.Rates == nil
	if g.unsampled {
		g.Rates = nil
		return
	}
	sum := *b.Rates
	if r := g.Rates; r != nil {
		sum.Produced += r.Produced
		sum.Completed += r.Completed
		sum.Failed += r.Failed
		sum.Early = sum.Early || r.Early
	}
	g.Rates = &sum
}

// older returns the greater of two ages, which is unknown if either is.
func older(a, b int64) int64 {
	if a == adminext.UnknownAge || b == adminext.UnknownAge {
		return adminext.UnknownAge
	}
	return max(a, b)
}

// sumTrends adds two trends over the time that both cover. An empty one stands for a constant lag.
func sumTrends(a []int64, lagA int64, b []int64, lagB int64) []int64 {
	if len(a) == 0 {
		a = slices.Repeat([]int64{lagA}, len(b))
	} else if len(b) == 0 {
		b = slices.Repeat([]int64{lagB}, len(a))
	}
	sum := make([]int64, min(len(a), len(b)))
	for i := range sum {
		sum[i] = a[len(a)-len(sum)+i] + b[len(b)-len(sum)+i]
	}
	return sum
}
