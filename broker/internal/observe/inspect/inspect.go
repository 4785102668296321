// Package inspect answers the read-only queries of administrative tools: messages by key, the
// contents of queues, and the progress of consumer groups. Its methods may block on the disk.
//
// Java: QueryMessageProcessor and the reads of AdminBrokerProcessor.
package inspect

import (
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/index"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Store is the part of store.Store that this package uses.
type Store interface {
	MinOffset(q *queue.Queue) (int64, error)
	SettleMin(q *queue.Queue)
	QueryKey(topic, key string, limit int, beginMs, endMs int64, found func(phy int64) bool) error
	Record(phy int64, buf []byte, v *message.View) ([]byte, error)
	EstimateTimeAt(q *queue.Queue, offset int64) int64
	KnownTimeAt(q *queue.Queue, offset int64) int64
	PacedTimeAt(q *queue.Queue, offset int64) int64
}

// Unread is the part of unread.Service that this package uses.
type Unread interface {
	TopicWarning(topic string) string
	FreshReports() map[string]usage.Kept
}

// Service answers queries. It has no state of its own and is safe for concurrent use.
type Service struct {
	Config    func() *conf.Broker
	Clock     clock.Clock
	Tables    *state.Tables
	Queues    *queue.Set
	Index     *index.Index
	Store     Store
	Journal   *journal.Journal
	Meta      *meta.Catalog
	Sessions  *session.Registry
	Stats     *stats.Recorder
	Positions kind.ProgressFunc
	Kinds     kind.Table
	// CopiedBytes is waiting.Service.CopiedBytes.
	CopiedBytes func(q *queue.Queue, from int64) int64
	// Unread may be nil.
	Unread Unread
	// Surveys is created by New.
	Surveys *Surveyor
}

// New completes a service. basis is that of its Surveyor.
func New(s *Service, basis func() any) *Service {
	s.Surveys = &Surveyor{Clock: s.Clock, Topics: s.ConsumedTopics, Positions: s.Positions, Basis: basis}
	return s
}

func (s *Service) messageQueue(topic string, id int32) body.MessageQueue {
	return body.MessageQueue{Topic: topic, BrokerName: s.Config().BrokerName, QueueID: id}
}

// lookupBudgetMs bounds the store time lookups of one query. Clients wait for three seconds.
const lookupBudgetMs = 2000

// storeTimeFunc returns the store time of a message in ms, or 0 if it is unknown.
type storeTimeFunc func(q *queue.Queue, offset int64) int64

// storeTimes returns a lookup for a query of one topic or group. It stops waiting for the disk when its time
// budget is spent, or when its caller is no longer there.
func (s *Service) storeTimes(isAwaited func() bool) storeTimeFunc {
	deadline := s.Clock.NowMs() + lookupBudgetMs
	return s.visibleTimes(func(q *queue.Queue, offset int64) int64 {
		if s.Clock.NowMs() > deadline || !isAwaited() {
			return 0
		}
		return s.Store.PacedTimeAt(q, offset)
	})
}

func (s *Service) visibleTimes(read storeTimeFunc) storeTimeFunc {
	return func(q *queue.Queue, offset int64) int64 {
		if low, _ := s.Store.MinOffset(q); q == nil || offset < low || offset >= q.Max() {
			return 0
		}
		return max(read(q, offset), 0)
	}
}
