package workload

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// InvisibleTime is how long a pop hides its messages.
	InvisibleTime = 1500 * time.Millisecond
	extendedTime  = 3 * time.Second
	maxPop        = 16
)

// popper is a client that pops. It is the only one of its Consumer unless that orders by key, so
// otherwise only a pop without an answer overlaps an acknowledgement.
type popper struct {
	membership
	w        *Workload
	flowLog  *FlowLog
	consumer Consumer
	prefix   string // It keeps the attempt ids of a consumer's poppers apart.
	pushes   bool   // See cache.go.
	cache    []cached
	attempts int
	received int64
	// For each queue, no offset from ends on has arrived, and none from unseenEnds on was in a lost reply.
	ends, unseenEnds map[int32]int64
	// unansweredPops counts the pops that can still be served, as when a paused replica goes on.
	unansweredPops int
}

// lease is a message that the consumer holds.
type lease struct {
	message  *Message
	delivery int // It is the index in message.Deliveries.
	earlier  int // The consumer has had the message this many times before.
	handle   receipt.Handle
	expires  time.Time
}

func (w *Workload) subscribe(addr string, l *FlowLog) error {
	subscription := body.LiteSubscriptionDTO{
		Action: "COMPLETE_ADD", ClientID: clientID, Group: string(Subscribing), Topic: l.Topic,
	}
	for queue := range l.Queues {
		subscription.LiteTopicSet = append(subscription.LiteTopicSet, fmt.Sprint(queue))
	}
	data := &body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []body.LiteSubscriptionDTO{subscription}}
	return w.cfg.Client.Do(w.running, addr,
		cluster.Request{Code: code.LiteSubscriptionCtl, Body: fastjson.Marshal(data)})
}

func (w *Workload) startPoppers(l *FlowLog, c Consumer) {
	w.consumers.Go((&popper{w: w, flowLog: l, consumer: c, membership: newMembership()}).run)
	if c.ordersByKey() {
		second := &popper{w: w, flowLog: l, consumer: c, prefix: receipt.Holder(pushClient), pushes: c == Keyed}
		w.consumers.Go(second.run)
	}
	if c == Switching {
		w.producers.Go(w.keepSwitching)
	}
}

func (p *popper) run() {
	if p.consumer == LateMember {
		clock.Pause(p.w.running, p.w.about(lateJoin))
		p.membership = newMembership()
	}
	p.ends = map[int32]int64{}
	p.unseenEnds = map[int32]int64{}
	for clock.Pause(p.w.running, p.w.about(pollPause)) {
		switch leases := p.take(); {
		case p.pushes:
			p.settleFromCache(leases)
		case p.consumer.ordersByKey():
			p.settleByKey(leases)
		case p.consumer.popsInOrder():
			p.settleInOrder(leases)
		case p.consumer.Broadcasts():
			p.settleAsMember(leases)
		default:
			p.settle(leases)
		}
	}
}

// take pops once.
func (p *popper) take() (leases []lease) {
	w, limit := p.w, 1+p.w.draw(maxPop)
	reply, request := p.call(p.popRequest(int32(limit)), code.PollingTimeout)
	if !request.Succeeded() {
		if request.unanswered() {
			p.unansweredPops++
		}
		for queue := range p.flowLog.Queues {
			p.unseenEnds[queue] = max(p.unseenEnds[queue], p.ends[queue]+limit)
		}
		return nil
	}
	p.noteJoin(reply)
	records := parseRecords(reply.Body)
	handles := p.handles(reply, records)
	for i, r := range records {
		l := lease{expires: request.Begin.Add(InvisibleTime)}
		if i < len(handles) {
			l.handle = handles[i]
		}
		p.received++
		at := Place{p.topicOf(l.handle), l.handle.QueueID, l.handle.Offset}
		p.ends[at.Queue] = max(p.ends[at.Queue], at.Offset+1)
		l.message, l.delivery = w.receive(p.flowLog, &r, Delivery{
			Request: request, Place: at, Consumer: p.consumer, Retry: l.handle.Source != receipt.Original,
			rank: p.received, hiddenUntil: l.expires, maybeKnown: at.Offset < p.unseenEnds[at.Queue],
		}, i < len(handles))
		if l.message != nil {
			w.Inspect(func(*History) { l.earlier = len(l.message.deliveriesTo(p.consumer)) - 1 })
			leases = append(leases, l)
		}
	}
	return leases
}

func (p *popper) topicOf(h receipt.Handle) string {
	return h.Source.Topic(p.consumer.group(), p.flowLog.Topic)
}

func (p *popper) popRequest(limit int32) cluster.Request {
	p.attempts++
	group := p.consumer.group()
	attempt := p.prefix + strconv.Itoa(p.attempts)
	invisibleMs := InvisibleTime.Milliseconds()
	if p.consumer == Subscribing {
		return cluster.Request{Code: code.PopLiteMessage, Header: &header.PopLiteMessageRequest{
			ClientID: clientID, ConsumerGroup: group, Topic: p.flowLog.Topic, MaxMsgNum: limit,
			InvisibleTime: invisibleMs, PollTime: p.w.draw(500), AttemptID: attempt,
		}}
	}
	return cluster.Request{Code: code.PopMessage, Header: p.asMember(&header.PopMessageRequest{
		ConsumerGroup: group, Topic: p.flowLog.Topic, QueueID: -1, MaxMsgNums: limit, InvisibleTime: invisibleMs,
		BornTime: time.Now().UnixMilli(), Order: p.consumer.popsInOrder(), AttemptID: attempt,
	})}
}

// handles builds the handles of popped messages as Java's MQClientAPIImpl does, up to the first one that
// is malformed. The number of a lite topic stands in place of the queue.
func (p *popper) handles(reply *remoting.Reply, records []message.View) (handles []receipt.Handle) {
	h := receipt.Handle{InvisibleMs: InvisibleTime.Milliseconds(), BrokerName: p.w.cfg.BrokerName}
	var lite header.PopLiteMessageResponse
	if p.consumer == Subscribing && reply.Decode(&lite) == nil {
		h.PopTimeMs = lite.PopTime
		h.ReviveQueue = lite.ReviveQid
		for _, r := range records {
			props := r.Properties()
			text := fmt.Sprintf("%s %s", props.Lookup(rocketmq.PropLiteTopic), props.Lookup(rocketmq.PropMultiOffsets))
			if _, err := fmt.Sscan(text, &h.QueueID, &h.Offset); err != nil {
				break
			}
			handles = append(handles, h)
		}
		return handles
	}
	var answer header.PopMessageResponse
	if reply.Decode(&answer) != nil {
		return nil
	}
	h.PopTimeMs = answer.PopTime
	h.ReviveQueue = answer.ReviveQid
	for queue := range strings.SplitSeq(answer.MsgOffsetInfo, ";") {
		var offsets string
		if _, err := fmt.Sscan(queue, &h.Source, &h.QueueID, &offsets); err != nil {
			break
		}
		for i, text := range strings.Split(offsets, ",") {
			if _, err := fmt.Sscan(text, &h.Offset); err != nil {
				return handles
			}
			if i == 0 {
				h.StartOffset = h.Offset
			}
			handles = append(handles, h)
		}
	}
	return handles
}

// settle acknowledges most messages at once. At their first delivery it leaves some, extends some, and
// is late for some.
func (p *popper) settle(leases []lease) {
	var late []lease
	for _, l := range leases {
		first := l.earlier == 0
		switch turn := l.message.Number % 24; {
		case first && turn%6 == 1:
		case first && turn%6 == 2:
			p.extend(l)
		case first && turn == 9:
			p.extend(l)
			late = append(late, l)
		case first && turn == 21:
			late = append(late, l)
		default:
			p.ack(l, true)
		}
	}
	for _, l := range late {
		clock.Pause(p.w.running, time.Until(l.expires.Add(pollPause)))
		p.ack(l, true)
	}
}

// settleInOrder fails on some messages, and acknowledges the others. A message may come back with an
// earlier one of its batch that is not acknowledged.
func (p *popper) settleInOrder(leases []lease) {
	binding := true
	for _, l := range leases {
		failsOnPurpose := l.earlier == 0 && l.message.Number%8 == 3
		if failsOnPurpose || !p.ack(l, binding) {
			binding = false
		}
	}
}

func (p *popper) ack(l lease, binding bool) (ok bool) {
	h := &header.AckMessageRequest{
		ConsumerGroup: p.consumer.group(), Topic: p.topicOf(l.handle), Offset: l.handle.Offset,
	}
	if p.consumer == Subscribing {
		h.LiteTopic = fmt.Sprint(l.handle.QueueID)
		l.handle.QueueID = 0
	}
	h.QueueID = l.handle.QueueID
	h.ExtraInfo = l.handle.String()
	// Another popper can get the next message of the key before this one has the answer.
	p.w.Inspect(func(*History) {
		if d := &l.message.Deliveries[l.delivery]; d.consumedAt.IsZero() {
			d.consumedAt = time.Now()
		}
	})
	_, request := p.call(cluster.Request{Code: code.AckMessage, Header: p.asMember(h)})
	p.w.Inspect(func(*History) {
		d := &l.message.Deliveries[l.delivery]
		d.Consumed = true
		// A late ack succeeds without an effect if another pop has taken its ordered batch.
		late := request.End.After(l.expires)
		otherMemberMayHaveIt := late && p.consumer == Switching
		if binding && !otherMemberMayHaveIt && request.Succeeded() {
			d.Ack = request
		}
		if late && p.consumer.popsInOrder() && !p.consumer.ordersByKey() {
			d.rivals = p.unansweredPops
		}
	})
	return request.Succeeded()
}

func (p *popper) extend(l lease) { p.noteExtension(&l, p.change(l, extendedTime, false), extendedTime) }

func (p *popper) change(l lease, invisible time.Duration, suspend bool) Request {
	_, request := p.call(cluster.Request{
		Code: code.ChangeMessageInvisibleTime, Header: &header.ChangeInvisibleTimeRequest{
			ConsumerGroup: string(p.consumer), Topic: p.topicOf(l.handle), QueueID: l.handle.QueueID,
			ExtraInfo: l.handle.String(), Offset: l.handle.Offset, InvisibleTime: invisible.Milliseconds(),
			Suspend: suspend,
		},
	})
	return request
}

func (p *popper) noteExtension(l *lease, request Request, invisible time.Duration) {
	if request.Succeeded() && request.End.Before(l.expires) {
		l.expires = request.Begin.Add(invisible)
		p.w.Inspect(func(*History) {
			d := &l.message.Deliveries[l.delivery]
			d.Extension = request
			d.hiddenUntil = l.expires
		})
	}
}

// call sends one request of the consumer.
func (p *popper) call(req cluster.Request, benign ...code.Response) (*remoting.Reply, Request) {
	reply, request := p.w.call(p.w.cfg.Target(), req, benign...)
	if request.unanswered() && p.w.cfg.Unanswered != nil {
		p.w.cfg.Unanswered(p.consumer, request.Span)
	}
	return reply, request
}
