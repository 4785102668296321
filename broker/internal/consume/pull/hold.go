package pull

import (
	"errors"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// heldPull is a pull that waits for a message.
type heldPull struct {
	read
	service   *Service
	done      completion
	boundary  int64 // where the last deletion of the topic's name lay when the pull arrived
	wasMember bool  // the session was in the group when the pull arrived
	wasMixed  bool  // the members of the group differed then
	poll      delivery.Pull
}

// hold parks a pull, or returns nil if that is refused.
func (s *Service) hold(sess brokerapi.Session, req *brokerapi.PullRequest, r read, done completion) *heldPull {
	// A read that ends early is answered with its position, and the next pull can use a lane.
	r.held = true
	r.filter.MaxWork = brokerapi.QuickWork
	if r.queue == nil {
		r.queue = s.Queues.GetOrCreate(r.key.Topic, r.key.QueueID)
	}
	timeout := req.HoldTimeout
	if c := s.Config(); !c.LongPollingEnable {
		timeout = time.Duration(c.ShortPollingTimeMills) * time.Millisecond
	}
	h := &heldPull{read: r, service: s, done: done}
	h.poll = delivery.Pull{
		Request: h, Owner: r.owner, Key: r.queue, Session: sess, FilterBytes: len(req.Expression),
		Deadline: s.Clock.Now().Add(timeout),
	}
	h.boundary, _ = s.Tables.DeletedBefore(r.key.Topic)
	h.wasMember = h.isMember()
	h.wasMixed = s.Sessions.Group(r.key.Group).Mixed()
	if r.queue == nil || !s.Polls.Park(&h.poll) {
		return nil
	}
	return h
}

// Cancel implements brokerapi.Poll.
func (h *heldPull) Cancel() { h.service.Polls.Wake(&h.poll) }

// Wants implements delivery.PullRequest.
func (h *heldPull) Wants() (int64, *store.Filter) { return h.offset, &h.filter }

// Resume implements delivery.Request.
func (h *heldPull) Resume(mayBlock bool) bool {
	// A departed consumer must neither advance the pull offset nor use up a pending reset. Its
	// connection stays open if its process has other producers or consumers.
	if h.abandoned() {
		h.completeEmpty(code.PullNotFound, "the consumer has left its group")
		return true
	}
	s := h.service
	if !s.stillAdmits(h.key) { // The next pull gets the refusal.
		h.completeEmpty(code.PullRetryImmediately, "the pull must be repeated")
		return true
	}
	buf := getScratch()
	defer scratchPool.Put(buf)
	if target, ok := s.Offsets.TakeReset(h.key); ok {
		buf.plan.Reset(target, h.queue)
	} else if err := s.read(&h.read, buf, mayBlock); !mayBlock && errors.Is(err, brokerapi.ErrColdRead) {
		return false
	} else if err != nil {
		h.done.Done(nil, err)
		return true
	} else if h.mustRepeat(&buf.plan) || s.accountFor(&h.read, &buf.plan, false) != nil {
		h.completeEmpty(code.PullRetryImmediately, "the pull must be repeated")
		return true
	}
	s.fillResult(&h.read, buf)
	s.complete(&h.read, buf, h.done)
	return true
}

// Abort implements delivery.Request.
func (h *heldPull) Abort() { h.completeEmpty(code.PullRetryImmediately, "the broker is stopping") }

func (h *heldPull) completeEmpty(rc code.Response, remark string) {
	low, _ := h.service.Store.MinOffset(h.queue)
	h.done.Done(&brokerapi.PullResult{
		Code: rc, Remark: remark, NextOffset: h.offset, MinOffset: low, MaxOffset: h.queue.Max(),
		TopicSysFlag: h.topicFlag, GroupSysFlag: h.groupFlag, Held: true,
	}, nil)
}

// mustRepeat reports whether a plan would move the consumer on, although the group's members, its
// offset or the topic may have changed since the pull was admitted.
func (h *heldPull) mustRepeat(plan *store.Plan) bool {
	if plan.Next == h.offset {
		return false
	}
	return h.outdated() || h.outlivedTopic() || h.service.needsMaster(&h.read, plan)
}

// outdated reports whether the pull's share of the messages may have changed since it arrived.
func (h *heldPull) outdated() bool {
	return h.share != nil || h.service.Sessions.Group(h.key.Group).Mixed() != h.wasMixed
}

// outlivedTopic reports whether the pull's topic may have been deleted since it arrived. The next topic
// of that name has the same queue, in which the offset means another message.
func (h *heldPull) outlivedTopic() bool {
	boundary, _ := h.service.Tables.DeletedBefore(h.key.Topic) // Retry topics have none.
	return boundary != h.boundary || h.service.Offsets.MayBeOutdated(h.key)
}

func (h *heldPull) abandoned() bool { return h.poll.Disconnected() || h.hasLeftGroup() }

func (h *heldPull) hasLeftGroup() bool { return h.wasMember && !h.isMember() }

func (h *heldPull) isMember() bool {
	return h.service.Sessions.MemberID(h.key.Group, h.poll.Session) != ""
}
