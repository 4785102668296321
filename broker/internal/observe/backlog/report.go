package backlog

import (
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
)

// readBudget bounds the wait for ages in a report on named groups.
const readBudget = 300 * time.Millisecond

// manyUnmatched is the number of rejected messages in a row from which a filter is mentioned.
const manyUnmatched = 20

// report builds one response.
type report struct {
	*Service
	run         session.Run // That of the group which is being described.
	ages        *Ages
	retries     map[string]int64 // By retry topic.
	moreRetries bool
	usedUp      map[string]bool // By subject.
	checked     [2]string       // The group and the topic whose permissions were checked last.
}

// Report describes the groups that a query selects, if they are allowed.
func (s *Service) Report(query adminext.BacklogQuery, allowed func(group string) bool) (list []adminext.Backlog) {
	clk := s.Inspect.Clock
	r := &report{Service: s, usedUp: map[string]bool{}}
	r.retries, r.moreRetries = s.Delays.WaitingRetries()
	for _, u := range s.Quotas.Report("", func(string, quota.Kind) int64 { return 0 }) {
		onReads := u.Kind == "messagesOut" || u.Kind == "bytesOut"
		if onReads && u.Throttled > 0 && u.Use >= adminext.QuotaUsedUp*float64(u.Limit) {
			r.usedUp[u.Subject] = true
		}
	}
	s.measure(query.Groups, allowed, func(p *pass, c *body.SubscriptionGroupConfig, g *group, positions []position) {
		if r.ages == nil {
			list = slices.Grow(list, len(p.survey.Groups))
			r.ages = NewAges(clk, readBudget)
			if len(query.Groups) > 0 {
				r.ages.read = s.readTime
			}
		}
		b := r.describe(c, positions)
		r.run = g.run
		b.Excused = s.Facts(c, nil, nil).Excuses()
		b.Automatic = len(query.Groups) > 0 && !s.Inspect.Meta.IsDefinedGroup(c.GroupName)
		b.Lag = g.lag
		b.Rates = g.history.rates(p.nowMs, g.activity.start, g.totals)
		b.Unlisted = p.nowMs < g.activity.unlistedUntilMs
		b.Trend = g.history.trend(p.nowMs, g.lag)
		b.Failing = g.streak.failing(p.nowMs)
		if query.Queues {
			b.TracksResets = s.Inspect.Config().UseServerSideResetOffset && !b.Broadcast
			b.Unmatched = r.unmatched(&b)
		}
		firstAwaiting := slices.IndexFunc(positions, func(p position) bool { return p.AwaitsReset && b.Clients > 0 })
		for i := range positions {
			stuckBefore := b.StuckQueues
			r.addQueue(&b, &positions[i], p)
			isFirstStuck := stuckBefore == 0 && b.StuckQueues == 1
			if query.Queues || isFirstStuck || i == firstAwaiting {
				b.Queues = append(b.Queues, positions[i].QueueBacklog)
			}
		}
		list = append(list, b)
	})
	return list
}

// unmatched returns adminext.Backlog.Unmatched.
func (r *report) unmatched(b *adminext.Backlog) map[string]int64 {
	counts := map[string]int64{}
	for _, topic := range b.Topics {
		if n := r.Inspect.Stats.Unmatched(b.Group, topic); n >= manyUnmatched {
			counts[topic] = n
		}
	}
	return counts
}

// readTime is KnownTimeAt for a caller that may wait for the disk.
func (s *Service) readTime(q *queue.Queue, offset int64) int64 {
	if ms := s.Inspect.Store.EstimateTimeAt(q, offset); ms > 0 {
		return ms
	}
	s.Inspect.Store.SettleMin(q)
	return s.Inspect.Store.KnownTimeAt(q, offset)
}

// describe returns the facts about a group that do not come from its offsets.
func (r *report) describe(config *body.SubscriptionGroupConfig, positions []position) adminext.Backlog {
	name := config.GroupName
	sessions := r.Inspect.Sessions
	b := adminext.Backlog{
		Group: name, Disabled: !config.ConsumeEnable, Broadcast: sessions.Broadcasts(name),
		Retries: r.retries[message.RetryPrefix+name], MoreRetries: r.moreRetries,
	}
	for _, p := range positions {
		isListed := len(b.Topics) > 0 && b.Topics[len(b.Topics)-1] == p.Topic
		if !p.Retry && !isListed {
			b.Topics = append(b.Topics, p.Topic)
		}
	}
	if online := sessions.Group(name); online.Broadcasting() {
		for topic := range online.Settings().Subscriptions {
			b.Topics = append(b.Topics, topic)
		}
	}
	if sessions.Group(name) == nil {
		return b
	}
	members := sessions.Consumers(name)
	conflicts := sessions.Conflicts(name)
	b.Clients = conflicts.Clients
	b.Disagree = len(conflicts.Narrower) > 0
	subjects := []string{"Group:" + name}
	for _, topic := range b.Topics {
		subjects = append(subjects, "Topic:"+topic)
	}
	for _, m := range members {
		subjects = append(subjects, "User:"+m.User())
	}
	if i := slices.IndexFunc(subjects, func(subject string) bool { return r.usedUp[subject] }); i >= 0 {
		b.Quota = subjects[i]
	}
	return b
}

// addQueue sets the age of a position and adds it to the group's figures.
func (r *report) addQueue(b *adminext.Backlog, p *position, pass *pass) {
	if p.head != nil {
		p.AgeMs = r.ages.Ms(&p.Position, p.Offset)
		if p.AgeMs == verdict.UnknownAge {
			p.AgeMs = adminext.UnknownAge
		}
	}
	if p.Retry {
		b.Retries += p.Lag
		return
	}
	b.QueueCount++
	if p.head == nil {
		return
	}
	if b.AgeMs == adminext.UnknownAge || p.AgeMs == adminext.UnknownAge {
		b.AgeMs = adminext.UnknownAge
	} else {
		b.AgeMs = max(b.AgeMs, p.AgeMs)
	}
	if at := pass.extendedMs[[2]string{b.Group, p.Topic}]; at > 0 && at >= p.StoredMs(p.Queue, p.Offset) {
		b.Postponed += p.Leased
	}
	r.addLateness(b, p)
	if pair := [2]string{b.Group, p.Topic}; pair != r.checked {
		r.checked = pair
		if !r.isReadable(b.Group, p.Topic) {
			b.Unreadable = p.Topic
		}
	}
	if b.Clients > 0 && !b.ColdReads {
		b.ColdReads, _ = r.ColdReads.Throttled(b.Group, p.Queue, p.Offset+p.InFlight, true)
	}
}

// isReadable reports whether the permissions of the broker, the topic and the group allow a read.
func (r *report) isReadable(group, topic string) bool {
	config := r.Inspect.Meta.Topic(topic)
	topicForbidsReads := config != nil && config.Perm&rocketmq.PermRead == 0
	brokerForbidsReads := r.Inspect.Config().BrokerPermission&rocketmq.PermRead == 0
	return !topicForbidsReads && !brokerForbidsReads && r.Inspect.Meta.Readable(group, topic)
}

// addLateness judges a queue that has lag. If the group is not behind with its oldest message, the first
// message that is due decides. Stuck keys are reported by name, so only the other keys make a queue late.
func (r *report) addLateness(b *adminext.Backlog, p *position) {
	due := verdict.Due(r.run, &p.Position)
	if p.Leased > 0 && due < p.Popped {
		queue := brokerapi.GroupQueue{Group: b.Group, Topic: p.Topic, QueueID: p.ID}
		if others, hasStuck := r.Pop.AddKeys(b, queue); hasStuck {
			if others < p.End && r.mayBeLate(p, others) {
				b.LateQueues++
			}
			return
		}
	}
	switch {
	case p.AwaitsReset && b.Clients > 0: // The reset explains the lag.
	case p.Unsubscribed:
		b.Untaken += p.Lag
		if r.Inspect.KeepsFor(b.Group, p.Topic) {
			b.Holds += p.Lag
		}
	case due > p.Offset:
		b.Uncommitted += min(due-p.Offset, p.InFlight)
		if due < p.End && r.mayBeLate(p, due) {
			b.LateQueues++
		}
	case p.StillMs >= adminext.StuckMs:
		b.StuckQueues++
		b.LateQueues++
	case p.AgeMs >= adminext.LateMs || p.StillMs >= adminext.LateMs:
		b.LateQueues++
	}
}

// mayBeLate is also true if the age of the message is unknown.
func (r *report) mayBeLate(p *position, offset int64) bool {
	return r.ages.Ms(&p.Position, offset) >= adminext.LateMs
}
