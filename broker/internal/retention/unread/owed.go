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
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/projection/pins"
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
	// topics caches the result of keptTopics.
	topics atomic.Pointer[keptTopics]
	// stale asks for a measurement.
	stale lifecycle.Signal

	// measuring guards the next two fields for a whole measurement. It is taken before mu.
	measuring longlock.Mutex
	// charges says which messages of each kept queue count against the share.
	charges map[*queue.Queue]*charge
	// measuredAt is the end of the log at this master's last measurement, or 0. Older retries and
	// dead letters that come to be kept are not charged.
	measuredAt int64

	// mu guards the next two fields.
	mu sync.RWMutex
	// accounts has what is charged to each kept topic. It is empty on a follower.
	accounts map[string]*account
	// sizes has the charged bytes in the queues of each topic, at the last measurement.
	sizes map[string]int64

	// total is the size in bytes of all that is owed, apart from sends under way.
	total atomic.Int64
	// share is the part of the disk, in bytes, beyond which sends to kept topics are refused.
	share atomic.Int64
	// equalPart is the share, divided among the kept topics. A topic within it is never refused, so
	// one topic that fills the share does not stop the others.
	equalPart atomic.Int64
	// lacksCapacity means that the disk is full even without the log, so that giving messages up would not help.
	lacksCapacity atomic.Bool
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

// backlog says from which offset a queue is owed to its consumer groups, and from which it is kept.
//
// The two differ after a change that releases messages, because the former state applies until the
// change's grace ends. Invariant, once backlogs has set all fields: kept <= byAttributes <= from.
type backlog struct {
	*queue.Queue
	// from is the first offset that is owed now. It can lie below the first message.
	from int64
	// group is the consumer group that is owed from. It is empty if the topic has no readers.
	group string

	// Only backlogs sets the remaining fields.

	// byAttributes is the first offset that is owed by the topic's present attributes, or by former ones
	// that still have their grace. It is computed from the groups' present offsets.
	byAttributes int64
	// kept is the first offset that is kept for any reason. It lies below byAttributes if a command, such
	// as a reset, has moved or removed offsets, and its grace keeps what they had kept before.
	kept int64
	// hasKeptOffsets is set while the grace of such a command covers the queue.
	hasKeptOffsets bool
	// owner is the kept topic. It differs from Topic for a queue of retries or dead letters.
	owner string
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

// owedOfGroup is owed for one of groupTopics. Retries are owed to their group like other messages.
//
// A group never reads its own dead letters, so its offsets cannot release them. A dead letter is
// done once an operator has dealt with it, or the workers have consumed it. Those are the defined
// consumer groups that read the topic of dead letters.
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
