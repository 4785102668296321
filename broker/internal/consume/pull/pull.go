// Package pull reads messages for consumers that track queue offsets themselves.
//
// A pull is checked (admit.go), read (pull.go) and, if it finds nothing, parked with package
// delivery (hold.go), as is one that follows a reset (reset.go). A pull that is answered at once from
// memory does not allocate.
//
// Java: PullMessageProcessor.
package pull

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/coldread"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/access"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/queue"
	"github.com/castor-mq/castor/store/state"
)

// Bounds of the number of queue units that one read may scan.
const (
	minScanUnits = 16000 / queue.UnitSize // Java's maxFilterMessageSize
	maxScanUnits = 4096
)

// Store is the part of store.Store that this package uses.
type Store interface {
	Dispatched() int64
	MinOffset(q *queue.Queue) (int64, error)
	Read(p *store.Plan, q *queue.Queue, offset int64, lim store.Limits, f store.Filter, hot bool) error
}

// Deps holds the dependencies of a Service.
type Deps struct {
	Tables     *state.Tables
	Queues     *queue.Set
	Store      Store
	Journal    *journal.Journal
	Clock      clock.Clock
	Config     func() *conf.Broker
	Sessions   *session.Registry
	Offsets    *offset.Service
	Broadcasts *offset.Broadcasts
	Polls      *delivery.Pulls
	Meta       *meta.Catalog
	Stats      *stats.Recorder
	ColdReads  *coldread.Service
	Owners     *access.Owners
	// HearsMaster reports whether this replica is receiving the log.
	HearsMaster func() bool
	// ForwardsStrangers reports whether the pull of an unknown consumer can be passed to the master now.
	ForwardsStrangers func() bool
}

// Service implements brokerapi.Puller. It is safe for concurrent use.
type Service struct {
	Deps
	delayedBytes atomic.Int64 // held by throttled pulls
}

// New returns a pull service.
func New(d Deps) *Service { return &Service{Deps: d} }

type completion = brokerapi.Completion[brokerapi.PullResult]

// read is a pull that passed its checks. It borrows nothing from the request.
type read struct {
	key         offset.Key
	queue       *queue.Queue // nil if the queue never held a message
	offset      int64
	unfinished  int64 // the first offset that the consumer has not consumed, as far as the pull tells
	committed   int64 // the offset that the pull commits, or -1
	rejected    int64 // the messages that the filter has excluded since the last recordPull
	maxMessages int32
	filter      store.Filter
	own         *session.Subscription
	share       *session.Share    // nil unless the group's members differ
	member      brokerapi.Session // see offset.Pulled
	consumer    brokerapi.Session // the session that has sent the consumer's heartbeats, if any has
	owner       limits.Owner
	topicFlag   int32
	groupFlag   int32
	yield       bool // see brokerapi.PullRequest
	// browses is set for the tools' look at a topic. That needs no right on their consumer group,
	// so it must neither follow nor change the group's progress.
	browses   bool
	held      bool
	throttled bool
}

// scratch is the pooled memory of one read.
type scratch struct {
	plan   store.Plan
	tally  session.Tally
	result brokerapi.PullResult
}

var scratchPool = sync.Pool{New: func() any { return new(scratch) }}

func getScratch() *scratch {
	buf := scratchPool.Get().(*scratch)
	buf.tally.Failed = 0
	return buf
}

// Pull implements brokerapi.Puller.
func (s *Service) Pull(call brokerapi.Call, req *brokerapi.PullRequest, done completion) (brokerapi.Poll, error) {
	r, err := s.admit(&call, req)
	if err != nil {
		return nil, err
	}
	r.yield = req.Yield
	buf := getScratch()
	defer scratchPool.Put(buf)
	// A follower passes a pull on while a reset is pending, and must not be kept waiting for the answer.
	mayEndReset := s.Offsets.ResetPending(r.key) && s.Journal.Writable() != nil
	mayHold := req.Hold && !mayEndReset
	target, moved, err := s.redirect(&r)
	passesOn := err != nil && s.HearsMaster()
	var broadcaster string
	if !r.browses {
		broadcaster = s.broadcaster(call.Session, req)
	}
	if broadcaster != "" && !moved {
		var failure error
		if target, moved, failure = s.placeBroadcaster(broadcaster, &r, req, call.MayBlock); failure != nil {
			return nil, failure
		}
	}
	if passesOn && !moved {
		return nil, err
	}
	if req.Commit && req.CommitOffset >= 0 && !moved { // After a slow read, this could overwrite a newer commit.
		if err := s.Offsets.CommitWithPull(r.owner, r.key, r.consumer, req.CommitOffset, r.offset); err != nil {
			return nil, err
		}
	}
	if moved {
		buf.plan.Reset(target, r.queue)
	} else if err := s.throttle(&r, call.MayBlock); err != nil {
		return nil, err
	} else if err := s.read(&r, buf, call.MayBlock); err != nil {
		return nil, err
	} else if buf.plan.OutOfWork && call.NeedsCompute(buf.plan.Next > r.offset) {
		return nil, brokerapi.ErrCostlyRead
	} else if s.needsMaster(&r, &buf.plan) {
		return nil, brokerapi.ErrNotMaster
	} else if r.queue != nil && !r.throttled && !r.browses && s.precedesEndOfReset(&r, &buf.plan) {
		return s.awaitEndOfReset(call, req, r, done), nil
	} else if err := s.accountFor(&r, &buf.plan, call.MayBlock); err != nil {
		return nil, err
	}
	if mayHold && r.queue == nil { // Clients pause after a refusal, but repeat an empty pull at once.
		if err := s.Meta.AdmitQueue(r.owner, r.key.Topic, r.key.QueueID); err != nil {
			return nil, err
		}
	}

	// A pull that would block is repeated, so its other effects must follow the last error return.
	if mayHold && broadcaster == "" && s.Polls.Resting() && s.mayCollect(&r, &buf.plan) {
		s.recordPull(&r, &brokerapi.PullResult{NextOffset: r.offset, MinOffset: buf.plan.Min, MaxOffset: buf.plan.Max})
		if held := s.hold(call, req, r, done); held != nil {
			return held, nil
		}
	}
	s.fillResult(&r, buf)
	if broadcaster != "" && buf.result.Code == code.PullOffsetMoved {
		s.Broadcasts.Record(r.owner, broadcaster, req, buf.result.NextOffset)
	}
	if r.throttled {
		return s.delay(s.newHeldPull(call, req, r, done), buf)
	}
	if buf.result.Code == code.PullNotFound && mayHold {
		s.recordPull(&r, &buf.result) // The consumer commits meanwhile, and may leave.
		if held := s.hold(call, req, r, done); held != nil {
			return held, nil
		}
	}
	s.complete(&r, buf, done)
	return nil, nil
}

// redirect is offset.Service.Redirect, unless the read only browses.
func (s *Service) redirect(r *read) (target int64, moved bool, _ error) {
	if r.browses {
		return 0, false, nil
	}
	return s.Offsets.Redirect(r.key, r.consumer, r.offset, r.committed)
}

// placeBroadcaster returns where a broadcasting consumer must go on, or else notes its offset. A follower does so
// before it passes a pull on, because the master does not know that consumer's position.
func (s *Service) placeBroadcaster(id string, r *read, req *brokerapi.PullRequest, mayBlock bool) (int64, bool, error) {
	target, moved, err := s.Broadcasts.Redirect(id, req, mayBlock)
	if err == nil && !moved {
		s.Broadcasts.Record(r.owner, id, req, r.offset)
	}
	return target, moved, err
}

// mayCollect reports whether a read has taken every message up to the end of its queue, and has room for as
// many again. It can then be repeated later with no other effect than more messages.
func (s *Service) mayCollect(r *read, plan *store.Plan) bool {
	most := Limits(s.Config(), r.maxMessages)
	tookAll := plan.Status == store.Found && plan.Next == plan.Max && plan.Next-r.offset == int64(plan.Count)
	hasRoom := 2*plan.Count <= most.Count && 2*plan.Len() <= most.Bytes
	return tookAll && hasRoom && r.share == nil && !r.throttled
}

// Limits returns the limits of one read for up to maxMessages messages.
func Limits(c *conf.Broker, maxMessages int32) store.Limits {
	n := max(1, int(maxMessages))
	return store.Limits{
		Count:     min(n, int(c.MaxTransferCountOnMessageInMemory)),
		Bytes:     min(int(c.MaxTransferBytesOnMessageInMemory), c.MaxBatchBytes()),
		ScanUnits: max(minScanUnits, min(n, maxScanUnits)),
	}
}

func (s *Service) read(r *read, buf *scratch, mayBlock bool) error {
	plan := &buf.plan
	filter := buf.tally.Counting(r.filter, r.own, r.share)
	err := s.Store.Read(plan, r.queue, r.offset, Limits(s.Config(), r.maxMessages), filter, !mayBlock)
	if errors.Is(err, store.ErrArchived) {
		return brokerapi.ErrArchiveRead
	}
	mustYield := err == nil && r.yield && !mayBlock && s.isOld(plan)
	if errors.Is(err, store.ErrCold) || mustYield {
		return brokerapi.ErrColdRead
	}
	if err == nil {
		s.ColdReads.Record(r.key.Group, plan)
		s.leaveOut(r, plan)
	}
	return err
}

// leaveOut removes the messages from a plan that an operator has skipped ahead of the group's offset.
func (s *Service) leaveOut(r *read, plan *store.Plan) {
	if plan.Count == 0 {
		return
	}
	if left := s.Offsets.LeftOut(r.key); left.HasAny(r.key.QueueID, r.offset, plan.Next) {
		plan.Sift(func(v *message.View) (keep bool, stopAt int64) {
			return !left.Has(r.key.QueueID, v.QueueOffset()), -1
		})
	}
}

func (s *Service) isOld(plan *store.Plan) bool {
	return plan.Count > 0 && !s.ColdReads.CommitLog.Hot(plan.LastPhy)
}

// fillResult translates buf.plan into buf.result. The read is then final.
func (s *Service) fillResult(r *read, buf *scratch) {
	s.Stats.FilterFailed(r.key.Group, r.key.Topic, buf.tally.Failed)
	plan := &buf.plan
	if plan.Status == store.Found || plan.Status == store.NoMatchedMessage {
		rejected := plan.Next - max(r.offset, plan.Min) - int64(plan.Count)
		r.rejected += rejected
		s.Stats.Rejected(r.key.Group, r.key.Topic, rejected)
	}
	buf.result = brokerapi.PullResult{
		Code: responseCode(plan.Status, r.offset), Remark: plan.Status.String(),
		NextOffset: plan.Next, MinOffset: plan.Min, MaxOffset: plan.Max,
		TopicSysFlag: r.topicFlag, GroupSysFlag: r.groupFlag, Held: r.held, Old: s.isOld(plan),
	}
	if plan.Status == store.Found {
		buf.result.Records = plan
		buf.result.Count = plan.Count
	}
	// Only the master corrects an offset that is too high. A replica may merely be behind.
	tooHigh := buf.result.Code == code.PullOffsetMoved &&
		plan.Status != store.OffsetTooSmall && plan.Status != store.OffsetReset
	if tooHigh && s.Journal.Writable() == nil {
		buf.result.Code = code.PullNotFound
		buf.result.NextOffset = r.offset
	}
	s.suggestBroker(r, buf)
}

func (s *Service) complete(r *read, buf *scratch, done completion) {
	s.Stats.Pulled(r.key.Group, r.key.Topic, buf.plan.Count, buf.plan.Len())
	s.recordPull(r, &buf.result)
	done.Done(&buf.result, nil)
}

func (s *Service) recordPull(r *read, result *brokerapi.PullResult) {
	if r.browses {
		return
	}
	if result.NextOffset > result.MaxOffset {
		return // An offset beyond the queue is only the client's claim. Nothing below it has been served.
	}
	s.Offsets.RecordPull(r.key, offset.Pulled{
		Offset: r.offset, Next: result.NextOffset, Min: result.MinOffset, Member: r.member, Rejected: r.rejected,
		Moved: result.Code == code.PullOffsetMoved && result.Remark != store.OffsetTooSmall.String(),
		Owner: r.owner,
	})
	r.rejected = 0
}

func responseCode(status store.Status, requested int64) code.Response {
	switch status {
	case store.Found:
		return code.Success
	case store.NoMatchedMessage, store.MessageWasRemoving:
		return code.PullRetryImmediately
	case store.OffsetFoundNull, store.OffsetOverflowOne:
		return code.PullNotFound
	case store.NoMatchedLogicQueue, store.NoMessageInQueue:
		if requested == 0 {
			return code.PullNotFound
		}
	}
	return code.PullOffsetMoved
}
