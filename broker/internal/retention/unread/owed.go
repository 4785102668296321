package unread

import (
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/retention/waiting"
	"github.com/castor-mq/castor/internal/base/clock"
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

// Deps holds the dependencies of a Service.
type Deps struct {
	Store    waiting.Store
	Tables   *state.Tables
	Queues   *queue.Set
	Pins     *pins.Board
	Journal  *journal.Journal
	Meta     *meta.Catalog
	Copies   *waiting.Service
	Refusals *limits.Refusals
	Clock    clock.Clock
	Log      *zap.Logger
	// FirstUncommitted is that of offset.Service, and OldestLease that of pop.State.
	FirstUncommitted func(group, topic string) func(queueID int32) int64
	OldestLease      func(group, topic string, queueID int32) int64
	// FirstOpenLetter returns the first dead letter in a queue that is neither resent nor dismissed.
	FirstOpenLetter func(group string, q *queue.Queue) int64
	// These are the methods of store.Store.
	OffsetByTime func(q *queue.Queue, ms int64, b store.Boundary) (int64, error)
	Grace        func() pins.Grace
	LogCapacity  func() (total, free int64, _ error)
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

	measuring longlock.Mutex // It guards the queues of the accounts, and is taken before mu.

	mu sync.RWMutex
	// accounts is empty on a follower. total is the sum of their bytes, apart from sends under way.
	accounts     map[string]*account
	total, share atomic.Int64
	shortenings  map[string]shortening
}

// New returns a service that the caller must register with the journal.
func New(d Deps) *Service {
	return &Service{
		Deps: d, stale: lifecycle.NewSignal(), accounts: map[string]*account{}, shortenings: map[string]shortening{},
	}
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
}

func (s *Service) readers(topic string) []string { return readersIn(s.Tables, topic) }

// readersIn returns the consumer groups of a topic. Members that broadcast leave no offset and no subscription.
func readersIn(tables *state.Tables, topic string) []string {
	return slices.DeleteFunc(tables.Readers(topic), func(group string) bool {
		config, exists := tables.Group(group)
		return !exists || rocketmq.IsSystemGroup(group) || schema.Broadcasts(config.Attributes)
	})
}

// owed returns the backlog of each queue of a topic. A queue that none of the groups has begun is owed whole.
func (s *Service) owed(topic string, groups []string) (list []backlog) {
	for _, q := range queuesOf(s.Queues, topic) {
		list = append(list, backlog{Queue: q, from: math.MaxInt64})
	}
	for _, group := range groups {
		uncommitted := s.FirstUncommitted(group, topic)
		for i, b := range list {
			// The offset is read first, because it passes a message only after its lease.
			if from := min(uncommitted(b.ID), s.OldestLease(group, topic, b.ID)); from < b.from {
				list[i] = backlog{b.Queue, max(from, 0), group}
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
		return s.owed(topic, append(s.readers(topic), group))
	}
	workers := slices.DeleteFunc(s.readers(topic), func(g string) bool { return !s.Meta.IsDefinedGroup(g) })
	list := s.owed(topic, workers)
	for i, b := range list {
		list[i] = backlog{b.Queue, max(b.from, s.FirstOpenLetter(group, b.Queue)), group}
	}
	return list
}

// backlogs returns the queues of each kept topic, with those of its retries and dead letters. A queue that
// several topics share belongs to the first.
func (s *Service) backlogs() map[string][]backlog {
	all := map[string][]backlog{}
	seen := map[string]bool{}
	for _, topic := range s.keptTopics() {
		groups := s.readers(topic)
		all[topic] = s.owed(topic, groups)
		for _, group := range groups {
			for _, name := range groupTopics(group, topic) {
				if !seen[name] && s.Queues.Topic(name) != nil {
					seen[name] = true
					all[topic] = append(all[topic], s.owedOfGroup(name, group)...)
				}
			}
		}
	}
	return all
}

func (s *Service) keptFrom(b backlog) int64 { return max(b.from, s.Tables.KeepFrom(b.Topic, b.ID)) }

// Waiting implements kind.Service.Waiting.
func (s *Service) Waiting() (list []waiting.Queue) {
	all := s.backlogs()
	for _, topic := range slices.Sorted(maps.Keys(all)) {
		for _, b := range all[topic] {
			list = waiting.From(list, b.Queue, s.keptFrom(b))
		}
	}
	for i := range list {
		list[i].Unread = true
	}
	return list
}

// FirstKept returns, by queue id, the first offset that a topic keeps, or nil if it keeps nothing.
func (s *Service) FirstKept(topic string) map[int32]int64 {
	var list []backlog
	group, holdsLetters := strings.CutPrefix(topic, message.DLQPrefix)
	isRead := func(kept string) bool { return slices.Contains(s.readers(kept), group) }
	if _, kept := slices.BinarySearch(s.keptTopics(), topic); kept {
		list = s.owed(topic, s.readers(topic))
	} else if holdsLetters && slices.ContainsFunc(s.keptTopics(), isRead) {
		list = s.owedOfGroup(topic, group)
	} else {
		return nil
	}
	offsets := map[int32]int64{}
	for _, b := range list {
		low, _ := s.Store.MinOffset(b.Queue) // What is not restored yet is not kept.
		offsets[b.ID] = min(max(s.keptFrom(b), low), b.Max())
	}
	return offsets
}
