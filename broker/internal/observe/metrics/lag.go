package metrics

import (
	"math"
	"slices"
	"strconv"

	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kinds/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/queue"
)

// ageLookupMs bounds the time that one scrape spends reading store times, which may be on disk.
const ageLookupMs = 2000

// unknownAge exceeds every age, so it prevails in the maximum over the queues.
const unknownAge = math.MaxInt64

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
	{
		Name: "rocketmq_go_consumer_overdue_seconds", Type: gauge,
		Labels: []string{"consumer_group", "topic", "offline"},
		Help: "Age of the oldest message that a consumer group should have consumed. It leaves out what connected " +
			"pull consumers have read, queues that the group has never read, and groups that are stopped or exempt.",
		Collect: collectOverdue,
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
	dueAgeMs                    int64     // See kind.Position.Due. It may be unknownAge too.
}

type lagKey struct {
	group, topic string
	retry        bool // The messages are in the POP retry topics of the topic, or it is a retry topic.
}

func perLag(value func(*lag) int64) func(*scrape) {
	return func(s *scrape) {
		lags := s.lags()
		for i := range lags {
			if v := value(&lags[i]); v == unknownAge {
				s.unknown++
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
	t := &lagTable{
		scrape: s, list: make([]lag, 0, size), index: make(map[lagKey]int, size),
		ages: messageAges{s.Clock, s.Clock.NowMs() + ageLookupMs, map[messagePlace]int64{}},
	}
	parents := map[string]string{}
	for _, k := range s.Lite.Table.Groups() { // These have had a client or an offset.
		parents[k.Group] = k.Parent
	}
	for _, group := range survey.Groups {
		parent := meta.LiteGroupOf(s.Meta.Group(group)).Parent
		for _, c := range survey.Of(group) {
			if parent != c.Topic || parents[group] == c.Topic {
				t.addTopic(group, c.Topic, c.Positions)
			}
		}
	}
	t.joinRetries()
	return t.list
}

// lagTable sums up positions.
type lagTable struct {
	*scrape
	list  []lag
	index map[lagKey]int
	ages  messageAges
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
	readsAhead := t.Sessions.Group(group).ReadsAhead()
	hasLeft := isBehind && t.Sessions.HasLeft(group, topic)
	isAtZero := func(p kind.Position) bool { return p.Committed == 0 && p.End > 0 }
	hasStopped := isBehind && slices.ContainsFunc(rows, isAtZero) && t.Sessions.Absence(group) == session.Stopped
	for i := range rows {
		p := &rows[i]
		if !p.Unlisted {
			keepsOffsetElsewhere := hasStopped && p.Committed == 0
			due := p.Due(readsAhead || keepsOffsetElsewhere)
			if hasLeft {
				due = p.End
			}
			l.add(&t.ages, p, due)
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

// joinRetries moves the due age of retries to the lag of their topic, if that has one.
func (t *lagTable) joinRetries() {
	for i := range t.list {
		retries := &t.list[i]
		if !retries.retry {
			continue
		}
		if j, listed := t.index[lagKey{retries.group, retries.topic, false}]; listed {
			t.list[j].dueAgeMs = max(t.list[j].dueAgeMs, retries.dueAgeMs)
			retries.dueAgeMs = 0
		}
	}
}

func hasLag(rows []kind.Position) bool {
	for i := range rows {
		if rows[i].Remaining() > 0 {
			return true
		}
	}
	return false
}

func (l *lag) add(ages *messageAges, p *kind.Position, due int64) {
	oldest, next, inFlight := p.Unconsumed()
	l.inflight += inFlight
	l.ready += p.End - next + p.Delayed
	oldestMs := ages.ms(p, oldest)
	nextMs := oldestMs
	if next != oldest {
		nextMs = ages.ms(p, next)
	}
	l.unconsumedAgeMs = max(l.unconsumedAgeMs, oldestMs)
	l.readyAgeMs = max(l.readyAgeMs, nextMs)
	switch due {
	case oldest:
		l.dueAgeMs = max(l.dueAgeMs, oldestMs)
	case next:
		l.dueAgeMs = max(l.dueAgeMs, nextMs)
	}
}

// eachDue calls f with the age of the oldest due message of each group and topic that has one. The retries
// of a topic count with it.
func (s *scrape) eachDue(f func(group, topic string, ageMs int64)) {
	for _, l := range s.lags() {
		if l.dueAgeMs != 0 {
			f(l.group, l.topic, l.dueAgeMs)
		}
	}
}

func collectOverdue(s *scrape) {
	var judged string // The lags are sorted by group.
	var mayLag bool
	s.eachDue(func(group, topic string, ageMs int64) {
		if group != judged {
			judged = group
			mayLag = s.Sessions.MayLag(group)
		}
		switch {
		case mayLag, s.isSystem(topic, group) == "true":
		case ageMs == unknownAge:
			s.unknown++
		default:
			s.add(float64(ageMs)/1000, group, topic, strconv.FormatBool(s.Sessions.Group(group) == nil))
		}
	})
}

// messageAges reads the age of a message once for all groups that stand at it.
type messageAges struct {
	clock      clock.Clock
	deadlineMs int64
	known      map[messagePlace]int64
}

type messagePlace struct {
	queue  *queue.Queue
	offset int64
}

// ms returns 0 at the end of a queue, and unknownAge if the message cannot be read or the deadline has passed.
func (a *messageAges) ms(p *kind.Position, offset int64) int64 {
	if offset >= p.End {
		return 0
	}
	place := messagePlace{p.Queue, offset}
	if ageMs, ok := a.known[place]; ok {
		return ageMs
	}
	nowMs := a.clock.NowMs()
	if nowMs > a.deadlineMs {
		return unknownAge
	}
	storedMs := p.StoredMs(p.Queue, offset)
	if storedMs <= 0 {
		return unknownAge
	}
	ageMs := max(nowMs-storedMs, 0) // Store times stay ahead after the clock is set back.
	if p.Queue != nil {
		a.known[place] = ageMs
	}
	return ageMs
}
