package txn

import (
	"cmp"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/orphan"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/base/longlock"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/projection/pins"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/removal"
)

// Replication is the part of ha.Mode that decides whether a record may be written or acknowledged.
type Replication interface {
	CheckSend() error
	CheckAck() error
	Replicated() bool
}

// Deps lists the dependencies of a Service.
type Deps struct {
	Config    func() *conf.Broker
	Clock     clock.Clock
	Log       *zap.Logger
	Removals  *removal.Ledger
	Orphans   *orphan.Service
	Queues    *queue.Set
	CommitLog *commitlog.Log
	Pins      *pins.Board
	Journal   *journal.Journal
	Meta      *meta.Catalog
	Sessions  *session.Registry
	Stats     *stats.Recorder
	HA        Replication
	Refusals  *limits.Refusals
	Owners    *access.Owners
	Level     func() format.Level
	// Memory, which may be nil, counts the transactions.
	Memory *limits.Account
	Table  *Table // a projection of Store
}

// Service implements brokerapi.Transactor and journal.MasterService. It is safe for concurrent use.
type Service struct {
	deps     Deps
	counters counters
	// clock outlives the terms, because a follower measures the age of each transaction too.
	clock   clock.Steady
	dropped atomic.Int64
	// repeatLog and removals are sampled, because one cause can end many transactions.
	repeatLog *zap.Logger
	removals  journal.SampledRemovals
	// moving is held from the decision to copy a half message until the copy is applied. A relocation
	// that followed a discard would resume the transaction.
	moving longlock.Mutex
	// deciding is held from a claim to its append, so that any claim which a request finds has its
	// record in the log already.
	deciding sync.Mutex
}

var _ brokerapi.Transactor = (*Service)(nil)

var errNotFound = code.New(code.SystemError, "Find prepared transaction message failed")

// recordBuffers holds buffers for half messages that are being committed.
var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// New returns a service. Register it with the journal, and call Run on every replica.
func New(deps Deps) *Service {
	s := &Service{deps: deps, counters: counters{name: deps.Meta.StatsName, topics: map[string]*TopicStats{}}}
	s.clock = clock.NewSteady(deps.Clock, 0)
	s.removals = journal.SampledRemovals{Ledger: deps.Removals, Burst: 10, Period: time.Second}
	s.repeatLog = deps.Log.WithOptions(zap.WrapCore(func(c zapcore.Core) zapcore.Core {
		return zapcore.NewSamplerWithOptions(c, time.Second, 10, 0)
	}))
	now := func() (int64, int64) { return clock.ExpiryMs(deps.Clock), s.clock.Ms() }
	deps.Table.start(now, deps.Level, newAgeIndex(s.counters.name, deps.Config))
	return s
}

// Dropped counts the open transactions that this process has ended against or without a decision.
func (s *Service) Dropped() int64 { return s.dropped.Load() }

// OpenOf counts the open transactions of an owner.
func (s *Service) OpenOf(owner limits.Owner) int64 { return s.deps.Table.heldBy(owner.Key()).count }

// Admit returns the reason why an owner may begin no transaction now, or nil.
func (s *Service) Admit(owner limits.Owner) error {
	cfg := s.deps.Config()
	if cfg.RejectTransactionMessage {
		return code.New(code.NoPermission, "the broker[%s] sending transaction message is forbidden", cfg.BrokerIP1)
	}
	s.deps.Memory.Set(s.deps.Table.Size())
	all := s.deps.Table.heldByAll()
	if s.checkShare(all, all) != nil { // No owner holds more than all.
		own := s.deps.Table.heldBy(owner.Key())
		unknown := s.deps.Table.heldBy("")
		own = holding{own.count + unknown.count, own.bytes + unknown.bytes, own.excess + unknown.excess}
		if err := s.checkShare(all, own); err != nil {
			s.deps.Refusals.Add(limits.Transactions, owner)
			return err
		}
	}
	return s.deps.HA.CheckSend()
}

func (s *Service) checkShare(all, own holding) error {
	limit := int64(s.deps.Config().TransactionMaxOpen)
	if !limits.Fits(limit, all.count, own.count, 1) {
		return code.New(code.ServiceNotAvailable, "%s%d transactions are open, and transactionMaxOpen is %d",
			rocketmq.QuotaMarker, all.count, limit)
	}
	if !limits.Fits(s.deps.Memory.Limit(limits.NoCeiling), all.units(), own.units(), 1) {
		return code.New(code.ServiceNotAvailable, "%s%d transactions are open, and the broker has no memory for more",
			rocketmq.QuotaMarker, all.count)
	}
	if !s.deps.Pins.Fits(limits.Pressure(all.bytes, own.bytes) * diskShare) {
		return code.New(code.ServiceNotAvailable,
			"%sopen transactions take a sixth of the disk of a replica; commit or roll back some first",
			rocketmq.QuotaMarker)
	}
	return nil
}

// EndTransaction implements brokerapi.Transactor.
func (s *Service) EndTransaction(
	call brokerapi.Call, req *brokerapi.EndTransactionRequest, done brokerapi.Completion[struct{}],
) error {
	term := s.deps.Journal.Accepting()
	if term == nil {
		return brokerapi.ErrNotMaster
	}
	if req.Unknown {
		s.countUnknown(term, &call, req)
		done.Done(&struct{}{}, nil)
		return nil
	}
	x, unfinished := s.deps.Table.find(req.Offset)
	id := x.id
	if !unfinished {
		var v message.View
		if found, err := s.deps.Journal.ReadNamed(call.Owner(), req.Offset, call.MayBlock, &v); err != nil {
			return err
		} else if !found || string(v.Topic()) != rocketmq.HalfTopic {
			return errNotFound
		}
		// The half message may have been applied since the first look.
		if x, unfinished = s.deps.Table.find(req.Offset); !unfinished {
			x = *parse(req.Offset, &v)
			x.immunityMs = noImmunity // The transaction has ended, so its age does not matter.
		}
		id = x.id
		if original, moved := movedID(&v); moved {
			id = original
		}
	}
	if err := s.checkOwner(&call, &x); err != nil {
		return err
	}
	if err := s.readQueueOffset(&x, req, call.MayBlock); err != nil {
		return err
	}
	if err := s.validate(&x, req); err != nil {
		return err
	}
	if mayComeBack := !unfinished || x.orphaned; mayComeBack && !req.Commit {
		n := orphan.Reference{Kind: orphan.RolledBack, Topic: x.topic, ID: id}
		if err := s.deps.Orphans.Withdraw(term, n); err != nil {
			return s.deps.Journal.ClientError(err)
		}
	}
	answer := &pendingEnd{service: s, done: done, topic: x.topic, beganMs: x.seenMs - x.priorMs}
	switch {
	case req.Commit && s.lacksTopic(&x):
		return code.New(code.TopicNotExist, "topic[%s] not exist, or was deleted after the half message was sent",
			meta.Clip(x.topic))
	case !unfinished:
		return s.deps.Journal.ClientError(term.AppendBarrier(answer))
	case req.Commit && req.FromCheck && x.alreadyCommitted:
		if err := s.setAside(term, &x); err != nil {
			return s.deps.Journal.ClientError(err)
		}
		return s.deps.Journal.ClientError(term.AppendBarrier(answer))
	case req.Commit && req.FromCheck:
		return s.commit(term, &x, committingSend, call.MayBlock, answer)
	case req.Commit:
		return s.commit(term, &x, committing, call.MayBlock, answer)
	}
	d := opDraft(opEnd, s.deps.Clock.NowMs(), x.id)
	return s.end(term, x.id, ending, &d, answer)
}

// lacksTopic reports whether the topic of a transaction is deleted or takes no messages.
func (s *Service) lacksTopic(x *transaction) bool {
	return x.orphaned || s.deps.Meta.Topic(x.topic) == nil || rocketmq.TopicIs(x.topic, rocketmq.NoSends)
}

// validate makes Java's checks in Java's order, once the caller may see the transaction.
func (s *Service) validate(x *transaction, req *brokerapi.EndTransactionRequest) error {
	queueOffset := x.queueOffset
	if req.Offset != x.id {
		queueOffset = x.atQueueOffset
	}
	switch {
	case req.Topic != "" && req.Topic == req.ProducerGroup && req.Topic != x.topic:
		// A proxy authorizes a gRPC client for the stated topic, which also serves as its group.
		return errNotFound
	case !req.FromCheck && x.immunityMs != noImmunity &&
		!x.immune(s.clock.Ms(), s.deps.Config().TransactionTimeOut):
		return code.New(code.IllegalOperation,
			"the transaction's check immunity time has passed; only the answer to a transaction check can end it")
	case req.ProducerGroup != x.group:
		return code.New(code.SystemError, "The producer group wrong")
	case req.QueueOffset != queueOffset:
		return code.New(code.SystemError, "The transaction state table offset wrong")
	case req.UniqueKey != "" && x.key != "" && !strings.EqualFold(req.UniqueKey, x.key):
		return errNotFound
	}
	return s.deps.HA.CheckSend()
}

func (s *Service) commit(term *journal.Term, x *transaction, c claim, mayBlock bool, answer *pendingEnd) (err error) {
	topic := s.deps.Meta.Topic(x.topic)
	if topic == nil {
		return errNotFound
	}
	buf := recordBuffers.Get().(*[]byte)
	defer recordBuffers.Put(buf)
	var v message.View
	*buf, err = s.read(x, mayBlock, *buf, &v)
	if errors.Is(err, brokerapi.ErrColdRead) {
		return err
	} else if err != nil {
		return code.New(code.SystemError, "the half message cannot be read: %v", err)
	}
	d := commitDraft(x, &v, s.deps.Journal.StoreHost(), max(topic.ReadQueueNums, topic.WriteQueueNums))
	return s.end(term, x.id, c, &d, answer)
}

// end appends a decision. If there is an earlier one, the answer waits for that instead.
func (s *Service) end(term *journal.Term, id int64, c claim, d *message.Draft, answer *pendingEnd) error {
	answer.claim = c
	answer.draft = d
	appended, err := s.appendIfUndecided(term, id, c, d, answer)
	if errors.Is(err, errTopicClosed) {
		return err
	}
	if err == nil && !appended {
		answer.claim = unclaimed
		err = term.AppendBarrier(answer)
	}
	return s.deps.Journal.ClientError(err)
}

// appendIfUndecided appends d and records the claim, unless the transaction is decided.
func (s *Service) appendIfUndecided(
	term *journal.Term, id int64, c claim, d *message.Draft, w store.Waiter,
) (appended bool, _ error) {
	entries, err := journal.Prepare(s.deps.Queues, d)
	if err != nil {
		return false, err
	}
	s.deciding.Lock()
	defer s.deciding.Unlock()
	if c.commits() && s.deps.Orphans.Closed(d.Topic) {
		return false, errTopicClosed
	}
	if !s.deps.Table.claim(id, c) {
		return false, nil
	}
	// A record without a waiter is the broker's own step. It lets retention delete a segment, so it
	// is appended even when the disk is too full for sends.
	if w == nil {
		err = term.AppendCopies(entries)
	} else {
		err = term.Append(entries, w)
	}
	if err != nil {
		s.deps.Table.release(id)
		return false, err
	}
	return true, nil
}

// pendingEnd answers a commit or rollback once it is confirmed.
type pendingEnd struct {
	service *Service
	done    brokerapi.Completion[struct{}]
	claim   claim // unclaimed for a repeated request
	draft   *message.Draft
	topic   string
	beganMs int64 // monotonic
}

// Done implements store.Waiter.
func (p *pendingEnd) Done(err error) {
	deps := &p.service.deps
	if err == nil {
		if p.claim.commits() {
			deps.Stats.Delivered(p.topic, stats.Transaction, p.draft.Size())
		}
		p.service.counters.ended(p.topic, p.claim, p.service.clock.Ms()-p.beganMs)
		err = deps.HA.CheckAck()
	}
	if err != nil {
		err = code.New(code.ServiceNotAvailable, "%v; whether the transaction has ended is unknown", err)
	}
	p.done.Done(&struct{}{}, err)
}

// ResumeCheck implements brokerapi.Transactor.
func (s *Service) ResumeCheck(offset int64) error {
	term := s.deps.Journal.Accepting()
	if term == nil {
		return brokerapi.ErrNotMaster
	}
	missing := code.New(code.SystemError, "there is no open or discarded transaction at the log offset %d", offset)
	x, ok := s.deps.Table.find(offset)
	var v message.View
	if !ok {
		// The guard has read the message for any caller but an administrator, so all can be one owner.
		if found, err := s.deps.Journal.ReadNamed(limits.Owner{}, offset, true, &v); err != nil {
			return err
		} else if found && string(v.Topic()) == rocketmq.CheckMaxTopic {
			id, _ := movedID(&v) // It is the copy of an earlier discard.
			x, ok = s.deps.Table.find(id)
		}
	}
	if !ok || x.aside {
		return missing
	}
	if err := s.deps.HA.CheckSend(); err != nil {
		return err
	}
	x.checks = 0
	outcome := make(chan error, 1)
	moved, err := s.move(term, &x, rocketmq.HalfTopic, journal.WaiterFunc(func(err error) {
		outcome <- cmp.Or(err, s.deps.HA.CheckAck())
	}))
	if !moved {
		return cmp.Or[error](s.deps.Journal.ClientError(err), missing)
	}
	return <-outcome
}

// move copies an undecided transaction to the end of the half topic or the discard topic.
func (s *Service) move(term *journal.Term, x *transaction, topic string, w store.Waiter) (moved bool, _ error) {
	var v message.View
	if _, err := s.read(x, true, nil, &v); err != nil {
		return false, err
	}
	defer s.deps.Journal.Flush()
	d := moveDraft(x, &v, s.deps.Journal.StoreHost(), topic)
	return s.appendIfUndecided(term, x.id, unclaimed, &d, w)
}
