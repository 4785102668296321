package metrics

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
)

var verdictSection = section{metrics: []Metric{
	{
		Name: "rocketmq_go_consumer_overdue_seconds", Type: gauge,
		Labels: []string{"consumer_group", "topic", "offline"},
		Help: "Age of the oldest message that a consumer group should have consumed. It leaves out what connected " +
			"pull consumers have read, messages within their invisible time, queues that no member asks for, " +
			"and groups that are catching up or exempt.",
		Collect: perJudgedTopic(collectOverdue),
	},
	{
		Name: "rocketmq_go_consumer_retention_used_ratio", Type: gauge, Labels: []string{"consumer_group", "topic"},
		Help: "Age of the oldest message that a consumer group has not consumed, as a share of its topic's " +
			"retention. It leaves out what connected pull consumers have read, queues that no member asks for, " +
			"and queues in which that age falls. An open dead letter counts as not consumed.",
		Collect: perJudgedTopic(collectRetentionUsed),
	},
	{
		Name: "rocketmq_go_consumer_pending_ages", Type: gauge,
		Help: "Unconsumed messages whose age is still being read from the disk. Their consumer groups have no " +
			"series of ages, and no alerts about them, until then.",
		Collect: onMaster(func(s *scrape) {
			s.judged()
			s.add(float64(s.ages().Pending))
		}),
	},
	{
		Name: "rocketmq_go_consumer_unread_messages", Type: gauge, Labels: []string{"consumer_group", "topic"},
		Help:    "Messages in late queues that no member of an online consumer group reads.",
		Collect: perJudgedTopic(func(s *scrape, t *judgedTopic) { s.addCount(t.Unread, t.group, t.topic) }),
	},
	{
		Name: "rocketmq_go_consumer_missed_messages", Type: gauge,
		Labels: []string{"consumer_group", "topic", "reason"},
		Help: "Messages that a consumer group has missed, until an operator dismisses them. " +
			"It leaves out topics and queues that the group's application has dropped.",
		Collect: perJudgedTopic(collectMissed),
	},
	{
		Name: alertrule.QuietMetric, Type: gauge, Labels: []string{"consumer_group", "topic", "state"},
		Help: "Messages that raise no alert, although they are waiting without a reader or were missed.",
		Collect: perJudgedTopic(func(s *scrape, t *judgedTopic) {
			s.addCount(t.QuietLag, t.group, t.topic, adminext.QuietLag)
			s.addCount(t.QuietMisses, t.group, t.topic, adminext.QuietMisses)
		}),
	},
	{
		Name: alertrule.ExemptMetric, Type: gauge, Labels: []string{"consumer_group", "reason"},
		Help: "1 for each consumer group that raises no alerts about lag and missed messages. " +
			"The reason is attribute or thrown-away.",
		Collect: perJudgedGroup(func(s *scrape, group string, v verdict.Verdict) {
			if v.Exempt != "" {
				s.add(1, group, v.Exempt)
			}
		}),
	},
	{
		Name: alertrule.DeclinedMetric, Type: gauge, Labels: []string{"consumer_group", "alert"},
		Help: "1 for each further alert that an attribute of a consumer group declines.",
		Collect: perJudgedGroup(func(s *scrape, group string, v verdict.Verdict) {
			for _, alert := range v.Declined {
				if v.Exempt == "" || !alertrule.Named(alert).Exempts {
					s.add(1, group, alert)
				}
			}
		}),
	},
}}

// perJudgedGroup runs on every replica, because each counts the failures of filters in its own reads.
func perJudgedGroup(collect func(s *scrape, group string, v verdict.Verdict)) func(*scrape) {
	return func(s *scrape) {
		for _, g := range s.declining() {
			collect(s, g.name, g.Verdict)
		}
	}
}

type judgedGroup struct {
	verdict.Verdict
	name string
}

// decliningGroups returns the consumer groups that decline an alert, which includes the exempt ones.
func (s *scrape) decliningGroups() (list []judgedGroup) {
	for _, config := range s.groups() {
		facts := s.Backlog.Facts(config, nil, nil)
		facts.Automatic = facts.Automatic && s.Journal.Active() != nil // Only a master hears from all members.
		if v := verdict.Judge(facts); len(v.Declined) > 0 {
			list = append(list, judgedGroup{v, config.GroupName})
		}
	}
	return list
}

func perJudgedTopic(collect func(*scrape, *judgedTopic)) func(*scrape) {
	return onMaster(func(s *scrape) {
		for _, t := range s.judged() {
			collect(s, t)
		}
	})
}

// judgedTopic sums up the figures that have the same labels.
type judgedTopic struct {
	verdict.Figures
	group, topic string
	offline      bool
}

// judge counts the retries of a topic with that topic, except for their misses.
func (s *scrape) judge() (list []*judgedTopic) {
	index := map[[2]string]*judgedTopic{}
	row := func(group, topic string) *judgedTopic {
		k := [2]string{s.Meta.StatsName(group), s.Meta.StatsName(topic)}
		if index[k] == nil {
			index[k] = &judgedTopic{group: k[0], topic: k[1], offline: s.Sessions.Group(group) == nil}
			list = append(list, index[k])
		}
		return index[k]
	}
	misses := map[string][]adminext.Miss{}
	for _, m := range s.Account.MissedAmong(s.survey().Each) {
		misses[m.Group] = append(misses[m.Group], m)
	}
	groups := slices.AppendSeq(slices.Clone(s.survey().Groups), maps.Keys(misses))
	slices.Sort(groups)
	for _, group := range slices.Compact(groups) {
		config := s.Meta.Group(group)
		if config == nil || rocketmq.IsSystemGroup(group) {
			continue
		}
		facts := s.Backlog.Facts(config, s.usedTopics(group), misses[group])
		facts.AgeMs = s.ages().Ms
		facts.NowMs = s.Clock.NowMs()
		facts.Letters = s.DeadLetters.Expiring(group)
		v := verdict.Judge(facts)
		if v.LettersMs > 0 {
			t := row(group, message.DLQPrefix+group)
			t.ExpiringMs = max(t.ExpiringMs, v.LettersMs)
		}
		for i, f := range v.Topics {
			name := facts.Topics[i].Name
			if len(facts.Topics[i].Misses) > 0 {
				t := row(group, name)
				t.Missed = append(t.Missed, f.Missed...)
				t.QuietMisses += f.QuietMisses
			}
			if _, original := receipt.SplitTopic(group, name); max(f.OverdueMs, f.ExpiringMs, f.QuietLag) > 0 {
				t := row(group, original)
				t.OverdueMs = max(t.OverdueMs, f.OverdueMs)
				t.ExpiringMs = max(t.ExpiringMs, f.ExpiringMs)
				t.Unread += f.Unread
				t.QuietLag += f.QuietLag
			}
		}
	}
	return list
}

// addCount emits a series unless its value is 0.
func (s *scrape) addCount(n int64, labels ...string) {
	if n > 0 {
		s.add(float64(n), labels...)
	}
}

func collectOverdue(s *scrape, t *judgedTopic) {
	switch {
	case t.OverdueMs == 0 || s.isSystem(t.topic, t.group) == "true":
	case t.OverdueMs == unknownAge:
		s.omitAge()
	default:
		s.add(float64(t.OverdueMs)/1000, t.group, t.topic, strconv.FormatBool(t.offline))
	}
}

func collectRetentionUsed(s *scrape, t *judgedTopic) {
	topic := s.Meta.Topic(t.topic)
	if s.Backlog.Inspect.KeepsFor(t.group, t.topic) && s.kept()[t.topic].Unprotected == 0 {
		return
	}
	hours := meta.ReserveHours(topic)
	if c := s.Config(); hours == 0 {
		hours = int64(c.FileReservedTime)
		if c.ColdStorePath != "" {
			hours = max(hours, s.ColdSettings.ReservedHours())
		}
	} else if c.ColdStorePath == "" {
		hours = min(hours, int64(c.FileReservedTime))
	}
	isCompacted := topic != nil && rocketmq.IsCompacted(topic.Attributes)
	if hours > 0 && !isCompacted && t.ExpiringMs > 0 && t.ExpiringMs != unknownAge {
		s.add(float64(t.ExpiringMs)/float64(hours*time.Hour.Milliseconds()), t.group, t.topic)
	}
}

func collectMissed(s *scrape, t *judgedTopic) {
	if len(t.Missed) == 0 {
		return
	}
	counts := map[adminext.Reason]int64{}
	for _, m := range t.Missed {
		counts[m.Reason] += m.Count
	}
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		s.addCount(counts[reason], t.group, t.topic, string(reason))
	}
}
