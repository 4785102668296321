package metrics

import (
	"slices"
	"strconv"
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/observe/backlog"
	"github.com/castor-mq/castor/broker/internal/observe/inspect"
	"github.com/castor-mq/castor/broker/internal/observe/verdict"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
)

// ageBudget bounds the time that one scrape spends reading the store times of lite topics.
const ageBudget = 2 * time.Second

const unknownAge = verdict.UnknownAge

var lagLabels = []string{"consumer_group", "topic", "is_retry", "is_system"}

var lagSection = section{metrics: []Metric{
	{
		Name: "rocketmq_consumer_lag_messages", Type: gauge, Labels: lagLabels,
		Help:    "Messages that a consumer group can still consume, filtered ones included.",
		Collect: perLag(func(l *lag) int64 { return l.inflight + l.ready }),
	},
	{
		Name: "rocketmq_consumer_lag_latency", Type: gauge, Unit: "milliseconds", Labels: lagLabels,
		Help:    "Age of the oldest message that a consumer group has not consumed, 0 if there is none.",
		Collect: perLag(func(l *lag) int64 { return l.unconsumedAgeMs }),
	},
	{
		Name: "rocketmq_consumer_inflight_messages", Type: gauge, Labels: lagLabels,
		Help:    "Messages that a consumer group has pulled or popped but not consumed.",
		Collect: perLag(func(l *lag) int64 { return l.inflight }),
	},
	{
		Name: "rocketmq_consumer_queueing_latency", Type: gauge, Unit: "milliseconds", Labels: lagLabels,
		Help:    "Age of the oldest message that a consumer group has not pulled, 0 if there is none.",
		Collect: perLag(func(l *lag) int64 { return l.readyAgeMs }),
	},
	{
		Name: "rocketmq_consumer_ready_messages", Type: gauge, Labels: lagLabels,
		Help:    "Messages that a consumer group has not pulled.",
		Collect: perLag(func(l *lag) int64 { return l.ready }),
	},
}}

// lag is the backlog of one group in one topic.
type lag struct {
	lagKey
	labels                      [4]string // The values of lagLabels.
	inflight                    int64     // Pulled, but not consumed.
	ready                       int64     // Not pulled.
	unreadable                  int64     // In queues beyond the read queues. They are no lag.
	unconsumedAgeMs, readyAgeMs int64     // Either may be unknownAge.
}

type lagKey struct {
	group, topic string
	retry        bool // The messages are in the POP retry topics of the topic, or it is a retry topic.
}

// omitAge notes a series whose age is unknown. It does not count as dropped if the age is merely being read.
func (s *scrape) omitAge() {
	if s.ages().Failed > 0 {
		s.unknown++
	}
}

func perLag(value func(*lag) int64) func(*scrape) {
	return func(s *scrape) {
		lags := s.lags()
		for i := range lags {
			if v := value(&lags[i]); v == unknownAge {
				s.omitAge()
			} else {
				s.add(float64(v), lags[i].labels[:]...)
			}
		}
	}
}

// consumerLags returns at most one lag more than a metric has room for. Only a master reports them, so that
// a sum over all brokers counts each message once. Unlike in Java, offline groups are included, because their
// lag matters most.
func (s *scrape) consumerLags() []lag {
	if s.Journal.Active() == nil {
		return nil
	}
	survey := s.survey()
	size := min(survey.Pairs, s.maxSeries+1)
	t := &lagTable{scrape: s, list: make([]lag, 0, size), index: make(map[lagKey]int, size)}
	for _, group := range survey.Groups {
		for _, c := range s.usedTopics(group) {
			if s.Backlog.Inspect.IsLag(group, c) {
				t.addTopic(group, c.Topic, c.Positions)
			}
		}
	}
	return t.list
}

// usedTopics returns the surveyed topics of a group. The parent of its lite topics is among them only
// once it has had a client or an offset there.
func (s *scrape) usedTopics(group string) []inspect.Consumed {
	all := s.survey().Of(group)
	parent := meta.LiteGroupOf(s.Meta.Group(group)).Parent
	if parent == "" || s.parents()[group] == parent {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(c inspect.Consumed) bool { return c.Topic == parent })
}

func (s *scrape) liteParents() map[string]string {
	parents := map[string]string{}
	for _, k := range s.Lite.Table.Groups() {
		parents[k.Group] = k.Parent
	}
	return parents
}

// lagTable sums up positions.
type lagTable struct {
	*scrape
	list  []lag
	index map[lagKey]int
}

func (t *lagTable) addTopic(group, topic string, rows []kind.Position) {
	source, original := receipt.SplitTopic(group, topic)
	own := topic == message.RetryPrefix+group
	isBehind := hasLag(rows)
	// Java has no series for the retry topic of a group, so it has one only while it has lag.
	hasOwnRetries := own && isBehind
	isHiddenRetry := message.IsRetryTopic(original) && !hasOwnRetries
	isOmittedAsIdle := t.omitsIdle && !isBehind
	if len(rows) == 0 || isHiddenRetry || isOmittedAsIdle {
		return
	}
	l := t.row(lagKey{t.Meta.StatsName(group), t.Meta.StatsName(original), own || source != receipt.Original})
	if l == nil {
		return
	}
	for i := range rows {
		p := &rows[i]
		if !p.Unlisted {
			l.add(t.ages(), p)
		} else if !p.InTransit && t.Meta.QueueMapping(topic) == nil {
			owed := *p
			if !p.Started {
				owed.Committed = p.Owed
			}
			l.unreadable += owed.Remaining()
		}
	}
}

// row returns the lag of a key, or nil if the table is full.
func (t *lagTable) row(k lagKey) *lag {
	i, listed := t.index[k]
	if !listed {
		if i = len(t.list); i > t.maxSeries {
			return nil
		}
		t.index[k] = i
		labels := [...]string{k.group, k.topic, strconv.FormatBool(k.retry), t.isSystem(k.topic, k.group)}
		t.list = append(t.list, lag{lagKey: k, labels: labels})
	}
	return &t.list[i]
}

func hasLag(rows []kind.Position) bool {
	for i := range rows {
		if rows[i].Remaining() > 0 {
			return true
		}
	}
	return false
}

func (l *lag) add(ages *backlog.Ages, p *kind.Position) {
	oldest, next, inFlight := p.Unconsumed()
	l.inflight += inFlight
	l.ready += p.End - next + p.Delayed
	oldestMs := ages.Ms(p, oldest)
	nextMs := oldestMs
	if next != oldest {
		nextMs = ages.Ms(p, next)
	}
	l.unconsumedAgeMs = max(l.unconsumedAgeMs, oldestMs)
	l.readyAgeMs = max(l.readyAgeMs, nextMs)
}
