// Package produce stores the messages that clients send. It implements brokerapi.Producer.
//
// # The path of a send
//
//	send.go        Send admits the request and resolves the topic and queue
//	draft.go       builds the records
//	room.go        keeps room for what is added to a message later
//	divert.go      redirects messages that are not deliverable yet to a system topic
//	dedup.go       leaves out messages that repeat an earlier send
//	pending.go     appends through the journal and completes the call once the store confirms
//
// A plain send does not allocate. Java: SendMessageProcessor, ReplyMessageProcessor.
package produce

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/account"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/kinds/timer"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/broker/internal/produce/dedup"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/store"
)

// Durability reports whether the replica set can keep the guarantee of an acknowledgement.
type Durability interface {
	// CheckSend returns an error if a message appended now is unlikely to be acknowledged.
	CheckSend() error
	// CheckAck returns an error if a message confirmed now must not be acknowledged.
	CheckAck() error
}

// Store is the part of store.Store that this package uses.
type Store interface {
	Defer(t store.Task)
	DelayOf(level int) time.Duration
	Level() format.Level
	MaxDelayLevel() int
	Waiting() int
}

// Deps lists the dependencies of a Service.
type Deps struct {
	Account    *account.Service
	Config     func() *conf.Broker
	Clock      clock.Clock
	Log        *zap.Logger
	Store      Store
	Pipeline   store.Pipeline
	Journal    *journal.Journal
	Meta       *meta.Catalog
	Sessions   *session.Registry
	Stats      *stats.Recorder
	Durability Durability
	Timers     *timer.Service
	Dedup      *dedup.Service
	// Admits holds the Admit function of each kind that has one.
	Admits []func(*kind.Send) error
	// CheckOpen returns the reason why the group takes no sends, or nil. It may be nil.
	CheckOpen func() error
	// AdmitTransaction returns the reason why no transaction may begin, or nil.
	AdmitTransaction func(limits.Owner) error
	// AdmitWaiting is waiting.Service.Admit.
	AdmitWaiting func(owner limits.Owner, bytes int, delay time.Duration, retry bool) error
	// InTransit reports whether messages of a topic wait in an outbox.
	InTransit func(topic string) bool
	// OpenTransactions counts the open transactions of an owner.
	OpenTransactions func(limits.Owner) int64
	Quotas           *quota.Table
	Owners           *access.Owners
	Refusals         *limits.Refusals
	// HoldsLocks reports whether a consumer group holds any order lock.
	HoldsLocks func(group string) bool
}

// Service implements brokerapi.Producer. It is safe for concurrent use.
type Service struct {
	deps       Deps
	pool       sync.Pool // of *pendingSend
	addedProps atomic.Pointer[cachedProps]
	keys       *rocketmq.KeyGenerator
	queued     limits.Holdings // See queueFull.
	// unapplied counts the timers and the transactions of users with a quota while they are being sent.
	unapplied [2]limits.Holdings
}

var _ brokerapi.Producer = (*Service)(nil)

// New returns a service. It has no goroutines of its own.
func New(deps Deps) *Service {
	s := &Service{deps: deps, keys: rocketmq.NewKeyGenerator()}
	s.pool.New = s.allocatePending
	return s
}

// Flush implements brokerapi.Producer. A worker may still be writing after StartFlush, so it too
// waits for one that has fallen behind.
func (s *Service) Flush() {
	s.deps.Journal.Flush()
	if spare := s.spare(); spare > 0 && s.deps.Store.Waiting() > spare {
		s.deps.Pipeline.Advance(spare)
	}
}

// StartFlush implements brokerapi.Producer. The next burst should fit into the send queue while a
// worker advances the store, because admit must otherwise wait for that worker.
func (s *Service) StartFlush() {
	if spare := s.spare(); spare > 0 {
		s.deps.Pipeline.Advance(spare)
	} else {
		s.Flush()
	}
}

// spare returns the number of waiting sends beside which the send queue has room for a burst.
func (s *Service) spare() int {
	return int(s.deps.Config().SendThreadPoolQueueCapacity) - brokerapi.MaxBurstSends
}
