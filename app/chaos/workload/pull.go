package workload

import (
	"bytes"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	retryTopic     = message.RetryPrefix + string(Retrying)
	longPollWait   = 2 * time.Second
	commitInterval = 2 * time.Second
	// A consumer restarts in place of one commit in restartShare.
	restartShare = 5
)

// puller consumes one queue as Java's push consumer does. It believes the broker about where to start
// and where to go on, and it passes in silence over the rest of a reply that it cannot parse. Java:
// RebalancePushImpl, DefaultMQPushConsumerImpl and MessageDecoder.
type puller struct {
	w        *Workload
	flowLog  *FlowLog
	consumer Consumer
	group    string
	next     Place
	// position and created describe the last message that it has read.
	position int64
	created  time.Time
}

// pullers returns a puller for each queue that a consumer reads.
func (w *Workload) pullers(l *FlowLog, c Consumer) (list []*puller) {
	add := func(topic string, queues int32) {
		for queue := range queues {
			list = append(list, &puller{
				w: w, flowLog: l, consumer: c, group: string(c), next: Place{topic, queue, 0}, created: time.Now(),
			})
		}
	}
	if c == ThroughLMQ {
		add(l.lmq(), 1)
	} else {
		add(l.Topic, l.Queues)
	}
	if c == Retrying {
		add(retryTopic, 1)
	}
	return list
}

func (p *puller) run() {
	w := p.w
	yield, leave := w.join(p.flowLog)
	defer leave()
	for !p.seek() || !p.commit() {
		if !clock.Pause(w.running, pollPause) {
			break
		}
	}
	committed := p.next.Offset
	told := committed // The last one-way commit. If no later one follows, it is repeated with a reply.
	commitTime := time.Now()
	rewinds := int64(0)
	for ; w.running.Err() == nil; yield() {
		if n := w.rewinds.Load(); n != rewinds {
			rewinds = n
			p.next.Offset = 0
		}
		limit := int32(32)
		producing := w.producing.Err() == nil
		if lags := p.consumer == Lagging || p.consumer == Owed; lags && producing {
			if p.staysBehind() {
				clock.Pause(w.producing, pollPause)
				continue
			}
			limit = 4
		}
		if moved, _ := p.pull(w.cfg.Target(), limit, longPollWait); !moved {
			clock.Pause(w.running, pollPause)
		}
		if p.next.Offset == committed || time.Since(commitTime) < commitInterval {
			continue
		}
		commitTime = time.Now()
		if producing && w.draw(restartShare) == 0 {
			p.seek()
		} else if producing && p.next.Offset != told {
			told = p.next.Offset
			w.tell(w.cfg.Target(), commitRequest(p.group, p.next))
		} else if p.commit() {
			committed = p.next.Offset
		}
	}
}

func (p *puller) staysBehind() bool {
	age := time.Since(p.created)
	if p.consumer == Owed {
		return age < p.flowLog.Lag
	}
	return p.w.cfg.Behind == nil || p.w.cfg.Behind(p.position, age)
}

// seek moves to where a consumer starts: the committed offset, or else the end of the topic's queue.
func (p *puller) seek() (ok bool) {
	w, addr := p.w, p.w.cfg.Target()
	return w.record(addr, func() error {
		offset, err := CommittedOffset(w.running, w.cfg.Client, addr, p.group, p.next.Topic, p.next.Queue)
		if cluster.Code(err) == code.QueryNotFound {
			offset = 0
			err = nil
			if p.next.Topic == p.flowLog.Topic {
				offset, err = w.cfg.Client.MaxOffset(w.running, w.queue(addr, p.next.Topic, p.next.Queue))
			}
		}
		if err == nil {
			p.next.Offset = offset
		}
		return err
	}).Succeeded()
}

func (p *puller) commit() (ok bool) {
	_, r := p.w.call(p.w.cfg.Target(), commitRequest(p.group, p.next))
	return r.Succeeded()
}

// pull reads once. It reports whether the offset has moved, and whether the request has succeeded.
func (p *puller) pull(addr string, limit int32, wait time.Duration) (moved, ok bool) {
	records, next, request := p.w.fetch(addr, p.group, p.next, limit, wait)
	if !request.Succeeded() {
		return false, false
	}
	least := p.next.Offset
	for _, r := range records {
		d := Delivery{Request: request, Place: p.next, Consumer: p.consumer, Retry: p.next.Topic == retryTopic}
		d.Offset = r.QueueOffset()
		if rocketmq.IsLMQ(d.Topic) {
			d.Offset = rocketmq.OffsetInLMQ(&r, d.Topic)
		}
		d.Consumed = !p.sendBack(&r, d)
		d.rank = d.Offset
		if m, _ := p.w.receive(p.flowLog, &r, d, d.Offset >= least); m != nil {
			p.position = r.PhyOffset()
			p.created = m.Due()
		}
		p.pass(least, d.Offset, request)
		least = d.Offset + 1
	}
	p.pass(least, next, request)
	moved = next != p.next.Offset
	p.next.Offset = next
	return moved, true
}

// pass records that a reply has moved the consumer over the offsets from first up to end, if any.
func (p *puller) pass(first, end int64, r Request) {
	if first < end {
		s := skip{r, p.consumer, Place{p.next.Topic, p.next.Queue, first}, end}
		p.w.Inspect(func(*History) { p.flowLog.skips = append(p.flowLog.skips, s) })
	}
}

// sendBack reports whether the consumer has failed on a message, and the broker has taken it back. If
// the broker does not, Java's consumer retries the message by itself.
func (p *puller) sendBack(r *message.View, d Delivery) bool {
	if p.consumer != Retrying || d.Retry || d.Offset%3 != 0 {
		return false
	}
	_, request := p.w.call(p.w.cfg.Target(), cluster.Request{
		Code: code.ConsumerSendMsgBack, Header: &header.ConsumerSendMsgBackRequest{
			Offset: r.PhyOffset(), Group: p.group, DelayLevel: 1, OriginTopic: d.Topic,
		},
	})
	return request.Succeeded()
}

// fetch sends one pull, and returns its records and the offset at which to go on.
func (w *Workload) fetch(
	addr, group string, from Place, limit int32, wait time.Duration,
) (_ []message.View, next int64, _ Request) {
	h := &header.PullMessageRequest{
		ConsumerGroup: group, Topic: from.Topic, QueueID: from.Queue, QueueOffset: from.Offset, MaxMsgNums: limit,
		SysFlag: rocketmq.PullSubscription, Subscription: "*", ExpressionType: "TAG",
		SuspendTimeoutMillis: wait.Milliseconds(),
	}
	if wait > 0 {
		h.SysFlag |= rocketmq.PullSuspend
	}
	reply, request := w.call(addr, cluster.Request{Code: code.PullMessage, Header: h, Timeout: wait},
		code.PullNotFound, code.PullOffsetMoved, code.PullRetryImmediately)
	if !request.Succeeded() {
		return nil, from.Offset, request
	}
	var answer header.PullMessageResponse
	request.Err = reply.Decode(&answer)
	return parseRecords(reply.Body), answer.NextBeginOffset, request
}

// parseRecords returns the records up to the first one that is malformed.
func parseRecords(data []byte) (records []message.View) {
	for {
		var r message.View
		if r.Parse(data) != nil {
			return records
		}
		records = append(records, r)
		data = data[r.Size():]
	}
}

// receive adds a delivery to the history. It returns the message, which is nil if the record is none of
// the flow's or is out of its place, and the index of the delivery.
func (w *Workload) receive(l *FlowLog, r *message.View, d Delivery, inPlace bool) (_ *Message, index int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	d.Position = r.PhyOffset()
	m := l.find(NameOf(r.Body()))
	audit := d.Consumer.Audits() != ""
	if m == nil || !inPlace {
		if !audit || l.forgotten == 0 {
			l.strays = append(l.strays, d)
		}
		return nil, 0
	}
	props := r.Properties()
	inWrongQueue := d.Topic == l.Topic && d.Queue != m.Queue()
	d.Altered = !bytes.Equal(r.Body(), m.Body()) || string(props.Lookup(message.PropUniqueKey)) != m.Name() ||
		string(props.Lookup(message.PropTags)) != tag || inWrongQueue
	earlier := m.deliveriesTo(d.Consumer)
	switch {
	case audit && slices.ContainsFunc(earlier, func(e *Delivery) bool { return e.Place == d.Place }):
		return m, 0 // An audit is repeated until it is complete.
	case d.Consumer != l.Consumers[0]:
	case len(earlier) == 0:
		l.Totals.Received++
	default:
		l.Totals.Repeated++
	}
	m.Deliveries = append(m.Deliveries, d)
	return m, len(m.Deliveries) - 1
}

// audit reads the topics and LMQs of all flows from one replica, as consumers of their own.
func (w *Workload) audit(addr string) {
	for _, l := range w.history.FlowLogs {
		if len(l.Consumers) > 0 && l.Kind != Lite {
			w.auditAs(addr, l, Prompt)
		}
		if slices.Contains(l.Consumers, ThroughLMQ) {
			w.auditAs(addr, l, ThroughLMQ)
		}
	}
}

func (w *Workload) auditAs(addr string, l *FlowLog, c Consumer) {
	auditor := c.Auditing(addr)
	w.Inspect(func(*History) {
		if !slices.Contains(l.auditors, auditor) {
			l.auditors = append(l.auditors, auditor)
		}
	})
	for _, p := range w.pullers(l, c) {
		p.consumer = auditor
		// A slave passes a pull below its own start on to the master, whose log may start later.
		queue := w.queue(addr, p.next.Topic, p.next.Queue)
		start, startErr := w.cfg.Client.MinOffset(w.running, queue)
		end, endErr := w.cfg.Client.MaxOffset(w.running, queue)
		p.next.Offset = start
		for p.next.Offset < end && startErr == nil && endErr == nil {
			// An offset that cannot be read must not hide whether the later ones can.
			offset := p.next.Offset
			if _, ok := p.pull(addr, 32, 0); !ok {
				_, endErr = w.cfg.Client.MaxOffset(w.running, queue)
			}
			p.next.Offset = max(p.next.Offset, offset+1)
		}
	}
}
