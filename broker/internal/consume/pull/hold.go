package pull

import (
	"errors"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/delivery"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
)

// heldPull is a pull that waits for a message.
type heldPull struct {
	read
	service  *Service
	done     completion
	call     brokerapi.Call
	request  brokerapi.PullRequest // It borrows nothing, and lacks its expression.
	since    time.Time             // A later change of the consumer's filter can outdate the pull.
	boundary int64                 // where the last deletion of the topic's name lay when the pull arrived
	member   session.Membership    // as of the arrival of the pull
	wasMixed bool                  // the members of the group differed then
	poll     delivery.Pull
}

// newHeldPull keeps what is needed to check a pull again.
func (s *Service) newHeldPull(call brokerapi.Call, req *brokerapi.PullRequest, r read, done completion) heldPull {
	call.MayBlock = false
	return heldPull{
		read: r, service: s, done: done, call: call, since: s.Clock.Now(),
		member: s.Sessions.Membership(r.key.Group, call.Consumer()),
		request: brokerapi.PullRequest{
			GroupQueue: r.key, Lite: req.Lite, HasExpression: req.HasExpression,
			ExpressionType: r.own.Data.ExpressionType, SubVersion: req.SubVersion,
		},
	}
}

// hold parks a pull, or returns nil if that is refused.
func (s *Service) hold(call brokerapi.Call, req *brokerapi.PullRequest, r read, done completion) *heldPull {
	timeout := req.HoldTimeout
	if c := s.Config(); !c.LongPollingEnable {
		timeout = time.Duration(c.ShortPollingTimeMills) * time.Millisecond
	}
	h := new(s.newHeldPull(call, req, r, done))
	if !h.park(h, req, timeout) {
		return nil
	}
	return h
}

// park parks waiter, which is h or embeds it, and reports whether there was room.
func (h *heldPull) park(waiter delivery.PullRequest, req *brokerapi.PullRequest, timeout time.Duration) bool {
	s := h.service
	// A read that ends early is answered with its position, and the next pull can use a lane.
	h.held = true
	h.filter.MaxWork = brokerapi.QuickWork
	if h.queue == nil {
		h.queue = s.Queues.GetOrCreate(h.key.Topic, h.key.QueueID)
	}
	h.poll = delivery.Pull{
		Request: waiter, Owner: h.owner, Key: h.queue, Session: h.call.Session,
		TextBytes: len(req.Expression) + delivery.ExcessOfNames(h.key), Deadline: s.Clock.Now().Add(timeout),
	}
	h.boundary, _ = s.Tables.DeletedBefore(h.key.Topic)
	h.wasMixed = s.Sessions.Group(h.key.Group).Mixed()
	return h.queue != nil && s.Polls.Park(&h.poll)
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
	if !h.isStillAdmitted() { // The next pull gets the refusal, or the new filter.
		h.completeRepeat()
		return true
	}
	buf := getScratch()
	defer scratchPool.Put(buf)
	// On a follower, mustRepeat finds the doubt that an error stands for.
	if target, moved, _ := s.Offsets.Redirect(h.key, h.consumer, h.offset, h.committed); moved {
		buf.plan.Reset(target, h.queue)
	} else if err := s.read(&h.read, buf, mayBlock); !mayBlock && errors.Is(err, brokerapi.ErrColdRead) {
		return false
	} else if err != nil {
		h.done.Done(nil, err)
		return true
	} else if h.mustRepeat(&buf.plan) || s.accountFor(&h.read, &buf.plan, false) != nil {
		h.completeRepeat()
		return true
	}
	s.fillResult(&h.read, buf)
	buf.result.Woken = true
	s.complete(&h.read, buf, h.done)
	return true
}

// Abort implements delivery.Request.
func (h *heldPull) Abort() { h.completeEmpty(code.PullRetryImmediately, "the broker is stopping") }

func (h *heldPull) completeRepeat() {
	h.completeEmpty(code.PullRetryImmediately, "the pull must be repeated")
}

func (h *heldPull) completeEmpty(rc code.Response, remark string) {
	low, _ := h.service.Store.MinOffset(h.queue)
	h.done.Done(&brokerapi.PullResult{
		Code: rc, Remark: remark, NextOffset: h.offset, MinOffset: low, MaxOffset: h.queue.Max(),
		TopicSysFlag: h.topicFlag, GroupSysFlag: h.groupFlag, Held: true,
	}, nil)
}

// isStillAdmitted reports whether the pull would pass its checks now, and has its consumer's present filter.
func (h *heldPull) isStillAdmitted() bool {
	s := h.service
	var compiled *session.Subscription
	if h.request.HasExpression {
		compiled = h.own
	}
	a, err := s.check(&h.call, &h.request, compiled)
	if err != nil || !a.sub.SameFilter(h.own) || !s.Meta.Readable(h.key.Group, h.key.Topic) {
		return false
	}
	switch changed := s.Sessions.ChangedAfter(h.key.Group, a.consumer, h.key.Topic, h.since, session.Overtaking); {
	case changed == nil:
		return true
	case h.request.HasExpression:
		return changed.SameFilter(h.own)
	default:
		return h.request.SubVersion >= changed.Data.SubVersion
	}
}

// mustRepeat reports whether a plan would move the consumer on, although the group's members, its
// offset or the topic may have changed since the pull was admitted.
func (h *heldPull) mustRepeat(plan *store.Plan) bool {
	if plan.Next == h.offset {
		return false
	}
	s := h.service
	return h.outdated() || h.outlivedTopic() || s.needsMaster(&h.read, plan) || s.precedesEndOfReset(&h.read, plan)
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

func (h *heldPull) abandoned() bool {
	return h.poll.Disconnected() || h.service.Sessions.HasEnded(h.member)
}
