package unread

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind/waiting"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/retention/grace"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/storage/projection/pins"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Store is the part of store.Store that this package uses.
type Store interface {
	waiting.Store
	ColdStatus() store.ColdStatus
	KnownOffsetByPhy(q *queue.Queue, from, phy int64) (offset int64, isKnown bool)
	KnownOffsetByTime(q *queue.Queue, from, ms int64) (offset int64, isKnown bool)
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Store    Store
	Tables   *state.Tables
	Queues   *queue.Set
	Pins     *pins.Board
	Journal  *journal.Journal
	Meta     *meta.Catalog
	Copies   *waiting.Service
	Grace    *grace.Service
	Refusals *limits.Refusals
	Log      *zap.Logger

	// FirstUncommitted returns the offsets from which a group is owed the queues of a topic. See offset.Service.
	FirstUncommitted func(group, topic string) func(queueID int32) int64
	// OldestLease returns the oldest message that a group has popped and not acknowledged. See pop.State.
	OldestLease func(group, topic string, queueID int32) int64
	// FirstOpenLetter returns the first dead letter with which nobody has dealt. See deadletter.Service.FirstOpen.
	FirstOpenLetter func(group string, q *queue.Queue, workedBelow int64) int64
	// DeletesBelow returns the log offset below which the present settings delete at a time, and milder ones do not.
	DeletesBelow func(milder *conf.Broker, atMs int64) int64
	// TimerBytes estimates the size of the pending timer messages, by topic.
	TimerBytes func() map[string]int64
	// OtherPins returns the size of all other pinned messages. Only a master asks.
	OtherPins func() int64
}

// Service implements journal.MasterService. It is safe for concurrent use.
type Service struct {
	Deps
	topics atomic.Pointer[keptTopics]
	stale  lifecycle.Signal // It asks for a measurement.

	measuring longlock.Mutex // It is taken before mu.
	charges   map[*queue.Queue]*charge
	// measuredAt is the end of the log at this master's last measurement, or 0. Older retries and dead letters
	// that come to be kept are not charged.
	measuredAt int64

	mu sync.RWMutex
	// accounts is empty on a follower. total is the size of all that is owed, apart from sends under way.
	accounts     map[string]*account
	total, share atomic.Int64
	sizes        map[string]int64 // The charged bytes in the queues of each topic, at the last measurement.
	equalPart    atomic.Int64     // The share, divided among the kept topics.
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	return &Service{Deps: d, stale: lifecycle.NewSignal(), accounts: map[string]*account{}}
}

// keptTopics holds the sorted names of the topics with keep.unread, for one version of the topics.
type keptTopics struct {
	version body.DataVersion
	names   []string
}

func (s *Service) keptTopics() []string {
	if s.Store.Level() < format.Level6 {
		return nil
	}
	version := s.Meta.TopicsVersion()
	if known := s.topics.Load(); known != nil && known.version == version {
		return known.names
	}
	names := keptIn(s.Tables)
	s.topics.Store(&keptTopics{version, names})
	return names
}

func keptIn(tables *state.Tables) (names []string) {
	for _, t := range tables.Topics() {
		if schema.KeepsUnread(t.Attributes) {
			names = append(names, t.TopicName)
		}
	}
	slices.Sort(names)
	return names
}

// backlog says from where a queue is owed.
type backlog struct {
	*queue.Queue
	// from can lie below the first message. group is owed it, or is empty if the topic has no readers.
	from  int64
	group string
	// The rest is set by backlogs. The grace of a command keeps the messages from held on, which is at most from.
	// formerly is held without the holds. owner is the kept topic, whose retries or dead letters the queue may have.
	held, formerly int64
	hasHold        bool
	owner          string
}

func (s *Service) readers(topic string) []string { return readersIn(s.Tables, topic) }

// readersIn returns the consumer groups of a topic. Members that broadcast leave no offset and no subscription.
func readersIn(tables *state.Tables, topic string) []string {
	return slices.DeleteFunc(tables.Readers(topic), func(group string) bool {
		config, exists := tables.Group(group)
		return !exists || rocketmq.IsSystemGroup(group) || schema.Broadcasts(config.Attributes)
	})
}

// keepersIn returns the consumer groups for which a topic keeps messages, by a result of grace.Keeping.
func keepersIn(tables *state.Tables, topic, keeping string) []string {
	if keeping == grace.AnyReader {
		return readersIn(tables, topic)
	}
	return strings.Split(keeping, schema.GroupSeparator)
}

// owed returns the backlog of each queue of a topic. A queue that none of the groups has begun is owed whole,
// and so is one that any of them has not begun, if the topic names them.
func (s *Service) owed(topic string, groups []string, areNamed bool) (list []backlog) {
	for _, q := range queuesOf(s.Queues, topic) {
		list = append(list, backlog{Queue: q, from: math.MaxInt64})
	}
	for _, group := range groups {
		uncommitted := s.FirstUncommitted(group, topic)
		for i, b := range list {
			// The offset is read first, because it passes a message only after its lease.
			from := uncommitted(b.ID)
			if areNamed && from == math.MaxInt64 {
				from = 0
			}
			if from = min(from, s.OldestLease(group, topic, b.ID)); from < b.from {
				list[i] = backlog{Queue: b.Queue, from: max(from, 0), group: group}
			}
		}
	}
	for i := range list {
		if list[i].group == "" {
			list[i].from = 0
		}
	}
	return list
}

func queuesOf(set *queue.Set, topic string) []*queue.Queue {
	if t := set.Topic(topic); t != nil {
		return t.Queues()
	}
	return nil
}

// groupTopics returns the topics with a group's retries and dead letters of a topic.
func groupTopics(group, topic string) []string {
	return []string{
		message.RetryPrefix + group, receipt.RetryV1.Topic(group, topic), receipt.RetryV2.Topic(group, topic),
		message.DLQPrefix + group,
	}
}

// owedOfGroup is owed for one of groupTopics. A dead letter is done once an operator or a worker has dealt with it.
func (s *Service) owedOfGroup(topic, group string) []backlog {
	if !strings.HasPrefix(topic, message.DLQPrefix) {
		return s.owed(topic, append(s.readers(topic), group), false)
	}
	workers := slices.DeleteFunc(s.readers(topic), func(g string) bool { return !s.Meta.IsDefinedGroup(g) })
	list := s.owed(topic, workers, false)
	for i, b := range list {
		list[i] = backlog{Queue: b.Queue, from: s.FirstOpenLetter(group, b.Queue, b.from), group: group}
	}
	return list
}

// family returns the backlogs of a topic by a result of grace.Keeping, with those of its retries and dead letters.
// It leaves out the topics in seen, and adds the others to it.
func (s *Service) family(topic, keeping string, seen map[string]bool) []backlog {
	if keeping == "" {
		return nil
	}
	groups := keepersIn(s.Tables, topic, keeping)
	list := s.owed(topic, groups, keeping != grace.AnyReader)
	for _, group := range groups {
		for _, name := range groupTopics(group, topic) {
			if !seen[name] && s.Queues.Topic(name) != nil {
				seen[name] = true
				list = append(list, s.owedOfGroup(name, group)...)
			}
		}
	}
	for i, b := range list {
		expired, emptied := s.Tables.Hidden(b.Topic, b.ID)
		list[i].from = max(b.from, expired, emptied)
	}
	return list
}

// FirstOwed returns, by queue id, the lowest offset that a reader of any topic is owed.
func (s *Service) FirstOwed(topic string) map[int32]int64 {
	return lowestByQueue(s.owedToEach(topic, grace.Keeping(s.Meta.Topic(topic))))
}

func lowestByQueue(list []backlog) map[int32]int64 {
	offsets := map[int32]int64{}
	for _, b := range list {
		if lowest, ok := offsets[b.ID]; !ok || b.from < lowest {
			offsets[b.ID] = b.from
		}
	}
	return offsets
}

// owedToEach returns the backlogs of a topic for each of its consumer groups, or for those that keeping names.
func (s *Service) owedToEach(topic, keeping string) (list []backlog) {
	if group, ok := strings.CutPrefix(topic, message.DLQPrefix); ok {
		return s.owedOfGroup(topic, group)
	}
	keeping = cmp.Or(keeping, grace.AnyReader)
	groups := keepersIn(s.Tables, topic, keeping)
	if len(groups) == 0 {
		return s.owed(topic, nil, false)
	}
	for _, group := range groups {
		list = append(list, s.owed(topic, []string{group}, keeping != grace.AnyReader)...)
	}
	return list
}
