package rpc

import (
	"errors"
	"hash/maphash"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/pacing"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/broker/internal/kinds/static"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/metadata/quota"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// sourceProxyBroadcast is Java's RequestSource.PROXY_FOR_BROADCAST.
const sourceProxyBroadcast = 1

// maxSharedReply is the size of the largest reply that waits for others, to share their write.
const maxSharedReply = 16 << 10

// PullHandlers serves pulls.
type PullHandlers struct {
	*Adapter
	Config func() *conf.Broker
	Puller brokerapi.Puller
	// LogEnd and SendTimes describe the producers, to which the pulls of a backlog give way.
	LogEnd    func() int64
	SendTimes func() (sends int64, waited time.Duration)

	pacer  pacing.Pacer
	pauses atomic.Int64
}

// Paced returns the number of pulls that the pacer has delayed.
func (x *PullHandlers) Paced() int64 { return x.pauses.Load() }

func (x *PullHandlers) producers() pacing.Producers {
	sends, waited := x.SendTimes()
	return pacing.Producers{LogEnd: x.LogEnd(), Sends: sends, Waited: waited}
}

var readerSeed = maphash.MakeSeed()

// The pools are separate because a reply can be complete before Puller.Pull returns.
var (
	pullRequests = sync.Pool{New: func() any { return new(brokerapi.PullRequest) }}
	pullReplies  = sync.Pool{New: func() any { return new(pullReply) }}
)

// Pull serves PULL_MESSAGE and LITE_PULL_MESSAGE.
func (x *PullHandlers) Pull(r *remoting.Request, h *header.PullMessageRequest) (err error) {
	h.Topic, err = readTopicOf(h.Topic, h.LiteTopic)
	if err != nil {
		return err
	}
	meter := x.Quotas.Out(r.User, h.Topic, h.ConsumerGroup)
	repeated := x.Lanes.repeatsRead(r)
	if debt := meter.Debt(); debt.Wait > 0 && !repeated {
		if maxWait := maxPullDelay - r.Age(); maxWait > 0 {
			return x.postponeRead(r, h.ConsumerGroup, debt, maxWait)
		}
		_, remark := remoting.Verdict(debt.Refuse(r.Version))
		return code.New(code.FlowControl, "%s", remark)
	}
	if h.SysFlag&rocketmq.PullCommit != 0 && h.CommitOffset == 0 {
		// An offset that is absent or malformed must not rewind the queue. Only the header as it
		// came shows that, so this precedes the translation of a static topic.
		text, _ := r.Ext("commitOffset")
		if _, err := strconv.ParseInt(text, 10, 64); err != nil {
			return brokerapi.MissingField("commitOffset")
		}
	}
	var shift static.Shift
	if x.Static.Translates(h.Topic, h.Lo) {
		var task *static.Task
		h.MaxMsgNums = meter.MaxMessages(h.MaxMsgNums)
		if shift, task, err = x.Static.Pull(x.origin(r), h); err != nil {
			return err
		} else if task != nil {
			return x.startTask(r, task, chargeRecords(meter))
		}
	}
	// The first attempt of a repeated read has committed. A postponed commit could undo a newer one.
	commit := h.SysFlag&rocketmq.PullCommit != 0 && !repeated && !r.In(x.Lanes.Deferred)
	call := x.ConsumerCall(r)
	if h.SysFlag&rocketmq.PullSubscription == 0 && isFromStranger(r) {
		call.Origin = call.Session // It marks the pull as forwarded.
		// Go's client sends no version. It gets the group's filter if all members agree.
		if h.SubVersion != 0 || x.Sessions.Group(h.ConsumerGroup).Mixed() {
			call.Origin = x.Sessions.Subscriber(h.ConsumerGroup, h.Topic, h.SubVersion)
		}
		if call.Origin == nil {
			return session.ErrNoSubscription
		}
	}
	req := pullRequests.Get().(*brokerapi.PullRequest)
	*req = brokerapi.PullRequest{
		GroupQueue:     brokerapi.GroupQueue{Group: h.ConsumerGroup, Topic: h.Topic, QueueID: h.QueueID},
		Offset:         h.QueueOffset,
		MaxMessages:    meter.MaxMessages(h.MaxMsgNums),
		Lite:           code.Request(r.Code) == code.LitePullMessage,
		Commit:         commit,
		CommitOffset:   h.CommitOffset,
		Hold:           h.SysFlag&rocketmq.PullSuspend != 0,
		HoldTimeout:    holdTime(r, h.SuspendTimeoutMillis),
		HasExpression:  h.SysFlag&rocketmq.PullSubscription != 0,
		Expression:     h.Subscription,
		ExpressionType: h.ExpressionType,
		SubVersion:     h.SubVersion,
		ProxyBroadcast: h.RequestSource.Or(-1) == sourceProxyBroadcast,
		ProxyClientID:  h.ProxyFrowardClientID,
	}
	reply := pullReplies.Get().(*pullReply)
	reply.immediate = r.Park()
	reply.held = r.Hold()
	reply.meter = meter
	reply.woken = &x.Woken
	reply.shift = shift
	if x.Config().ColdReadPacingEnable {
		reply.paced = x
		reply.mayPause = x.Lanes.readsDisk(r)
		reply.reader = maphash.String(readerSeed, r.Conn.RemoteAddr()) ^ maphash.String(readerSeed, h.ConsumerGroup)
		req.Yield = !r.OnLane() && x.pacer.Limits(time.Now())
	}
	_, err = x.Puller.Pull(call, req, reply)
	*req = brokerapi.PullRequest{}
	pullRequests.Put(req)
	if err == nil {
		return nil
	}
	reply.release()
	var forbidden *brokerapi.ForbiddenError
	if errors.As(err, &forbidden) {
		resp := header.PullMessageResponse{ForbiddenType: header.Some(int32(forbidden.Type))}
		r.Reply(code.NoPermission, forbidden.Remark, &resp, nil)
		return nil
	}
	return x.Finish(r, err, x.Lanes.Pull)
}

// readTopicOf returns the topic that a request reads, which may name a lite topic beside its parent.
func readTopicOf(topic, liteTopic string) (string, error) {
	if liteTopic == "" {
		return topic, nil
	}
	if err := meta.ValidateLiteTopic(topic, liteTopic); err != nil {
		return "", err
	}
	return rocketmq.LiteQueue(topic, liteTopic), nil
}

// chargeRecords returns a function that charges the messages which another group has read.
func chargeRecords(meter quota.Meter) func([]byte) {
	return func(records []byte) {
		var v message.View
		n := 0
		for rest := records; len(rest) > 0 && v.Parse(rest) == nil; rest = rest[v.Size():] {
			n++
		}
		meter.Charge(n, len(records))
	}
}

// pullReply encodes the result of one pull. It uses one of its two tickets, which differ only in
// how the latency metric counts them.
type pullReply struct {
	immediate, held remoting.Ticket
	header          header.PullMessageResponse
	woken           *ReplyBatch
	meter           quota.Meter
	shift           static.Shift
	paced           *PullHandlers // set if pulls give way to producers
	mayPause        bool          // set if the pull runs in the lane for the disk or cold storage
	reader          uint64        // identifies the consumer to the pacer
}

// Done implements brokerapi.Completion.
func (p *pullReply) Done(result *brokerapi.PullResult, err error) {
	defer p.release()
	if err != nil {
		p.held.Fail(err)
		return
	}
	if result.Records != nil {
		p.meter.Charge(result.Count, result.Records.Len())
	}
	p.header = header.PullMessageResponse{
		SuggestWhichBrokerID: result.SuggestedBroker,

		NextBeginOffset: result.NextOffset, MinOffset: result.MinOffset, MaxOffset: result.MaxOffset,
		TopicSysFlag: header.Some(result.TopicSysFlag), GroupSysFlag: header.Some(result.GroupSysFlag),
	}
	rc := p.shift.Pulled(result.Code, result.Remark, &p.header)
	if result.Woken && result.Records != nil && result.Records.Len() <= maxSharedReply {
		p.held.Put(rc, result.Remark, &p.header, result.Records)
		p.woken.Add(p.held.Conn)
		return
	}
	if result.Held {
		p.held.Reply(rc, result.Remark, &p.header, result.Records)
		return
	}
	if x := p.paced; x != nil && result.Records != nil && result.Old {
		pause := x.pacer.Pause(p.reader, int64(result.Records.Len()), x.producers(), time.Now())
		if pause > 0 && p.mayPause {
			x.pauses.Add(1)
			time.Sleep(pause)
		}
	}
	// The handler is still running, and its caller flushes the connection.
	p.immediate.Put(rc, result.Remark, &p.header, result.Records)
}

func (p *pullReply) release() {
	*p = pullReply{}
	pullReplies.Put(p)
}
