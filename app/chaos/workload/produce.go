package workload

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	producerGroup = "producers"
	clientID      = "workload"
	tag           = "t"
	batchSize     = 4
	// repeatDistance is the number of messages between the two sends of a deduplicated one, which lets
	// a failover fall between them.
	repeatDistance = 3
)

// delayLevels holds the first of the default delay levels.
var delayLevels = []time.Duration{1: time.Second, 5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute}

func (w *Workload) keepProducing(l *FlowLog) {
	yield, leave := w.join(l)
	defer leave()
	for begin := time.Now(); l.For == 0 || time.Since(begin) < l.For; yield() {
		w.Produce(l.Name, l.Size, l.Delay)
		if !clock.Pause(w.producing, w.about(l.Pause)) {
			return
		}
	}
}

// Produce sends a new message of a flow as its producer does, and returns the last attempt. It must
// not be called once Stop has been.
func (w *Workload) Produce(flow string, size int, delay time.Duration) Send {
	l := w.history.FlowLog(flow)
	batch := w.draft(l, size, delay)
	m := batch[0]
	sent := w.send(l, batch)
	switch l.Kind {
	case Transaction:
		w.producers.Go(func() { w.decide(l, m, sent) })
	case Recall:
		w.producers.Go(func() { w.recall(l, m, sent) })
	case Deduplicated:
		var earlier *Message
		w.Inspect(func(*History) { earlier = l.Messages[max(0, len(l.Messages)-1-repeatDistance)] })
		w.send(l, []*Message{earlier})
	}
	return sent
}

// SendTo makes one attempt to send a new message of a flow to a replica, through any client.
func (w *Workload) SendTo(via *cluster.Client, addr, flow string) (*Message, Send) {
	l := w.history.FlowLog(flow)
	batch := w.draft(l, l.Size, l.Delay)
	return batch[0], w.attempt(via, addr, l, batch)
}

// draft adds the messages of one request to the history.
func (w *Workload) draft(l *FlowLog, size int, delay time.Duration) (batch []*Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	count := 1
	if l.Kind == Batch {
		count = batchSize
	}
	for range count {
		m := &Message{Flow: &l.Flow, Number: l.Totals.Sent, Size: size, Delay: delay, Created: time.Now()}
		if l.Kind == Transaction {
			m.fate = undecided
		}
		batch = append(batch, m)
		l.Messages = append(l.Messages, m)
		l.Totals.Sent++
	}
	return batch
}

func (w *Workload) send(l *FlowLog, batch []*Message) Send {
	for {
		sent := w.attempt(w.cfg.Client.Client, w.cfg.Target(), l, batch)
		if sent.Succeeded() || !l.Repeat || !clock.Pause(w.producing, w.cfg.RetryPause) {
			return sent
		}
	}
}

func (w *Workload) attempt(via *cluster.Client, addr string, l *FlowLog, batch []*Message) Send {
	w.Inspect(func(*History) {
		for _, m := range batch {
			m.sending = true
		}
	})
	sends := make([]Send, len(batch))
	request := w.record(addr, func() error {
		answer, err := cluster.Header[header.SendMessageResponse](via.Call(w.running, addr, w.sendRequest(batch)))
		if err != nil {
			return err
		}
		ids := strings.Split(answer.MsgID, ",")
		for i := range sends {
			host, position, err := message.ParseID(ids[min(i, len(ids)-1)])
			if err != nil {
				return fmt.Errorf("parse the message id in the reply to a send: %w", err)
			}
			sends[i] = Send{
				StoreHost: host.String(), Position: position, Offset: answer.QueueOffset + int64(i),
				recallHandle: answer.RecallHandle,
			}
		}
		return nil
	})
	for i, m := range batch {
		sends[i].Request = request
		w.Inspect(func(*History) {
			if _, before := m.Acknowledgement(); !before && request.Succeeded() {
				l.Totals.Acknowledged++
			}
			m.Sends = append(m.Sends, sends[i])
			m.sending = false
		})
		if w.cfg.Sent != nil {
			w.cfg.Sent(m, sends[i])
		}
	}
	return sends[0]
}

func newSend(topic string, properties, data []byte) (*header.SendMessageRequestV2, cluster.Request) {
	h := &header.SendMessageRequestV2{
		ProducerGroup: producerGroup, Topic: topic, DefaultTopic: rocketmq.AutoCreateTopic,
		BornTimestamp: time.Now().UnixMilli(), Properties: string(properties),
	}
	return h, cluster.Request{Code: code.SendMessageV2, Header: h, Body: data, Timeout: RequestTimeout}
}

func (w *Workload) sendRequest(batch []*Message) cluster.Request {
	m := batch[0]
	h, request := newSend(m.Flow.Topic, w.properties(m), m.Body())
	h.QueueID = m.Queue()
	switch m.Flow.Kind {
	case Transaction:
		h.SysFlag = message.FlagPrepared
	case Invalid: // The topic is missing or reserved, or else the delay is too long.
		h.Topic = []string{h.Topic, "missing", rocketmq.ScheduleTopic}[m.Number%3]
		h.DefaultTopic = "missing"
	case Batch:
		h.Batch = header.Some(true)
		h.Properties = ""
		request.Body = nil
		for _, m := range batch {
			request.Body = message.AppendBatchItem(request.Body, 0, m.Body(), w.properties(m))
		}
	}
	return request
}

func (w *Workload) properties(m *Message) (props []byte) {
	add := func(key string, value any) { props = message.AppendProp(props, key, fmt.Sprint(value)) }
	add(message.PropUniqueKey, m.Name())
	add(message.PropTags, tag)
	if slices.Contains(m.Flow.Consumers, ThroughLMQ) {
		add(message.PropMultiDispatch, m.Flow.lmq())
	}
	switch m.Flow.Kind {
	case Sharded:
		add(message.PropShardingKey, m.shardingKey())
	case Lite:
		add(rocketmq.PropLiteTopic, m.Queue())
	case Invalid:
		if m.Number%3 == 0 {
			add(message.PropTimerDelayMs, (1000 * time.Hour).Milliseconds())
		}
	case DelayLevel:
		add(message.PropDelay, slices.Index(delayLevels, m.Delay))
	case Timer, Recall:
		add(message.PropTimerDelayMs, m.Delay.Milliseconds())
	case TimerAt:
		due := m.Due()
		if w.cfg.BrokerTime != nil {
			due = w.cfg.BrokerTime(m.Created).Add(m.Delay)
		}
		add(message.PropTimerDeliverMs, due.UnixMilli())
	case Transaction:
		add(message.PropTransaction, true)
		add(message.PropProducerGroup, producerGroup)
	}
	return props
}

func (w *Workload) setFate(l *FlowLog, m *Message, f fate, recall Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	m.fate = f
	m.recall = recall
	if f == withdrawn {
		l.Totals.Withdrawn++
	}
}

// recall recalls every other timer after two thirds of its delay. A handle covers only one copy, so it
// leaves the timers alone that may have several.
func (w *Workload) recall(l *FlowLog, m *Message, sent Send) {
	var once bool
	w.Inspect(func(*History) { once = m.storedOnce() })
	if m.Number%2 == 1 || !once || !clock.Pause(w.running, m.Delay*2/3) {
		return
	}
	w.setFate(l, m, undecided, Request{})
	h := &header.RecallMessageRequest{ProducerGroup: producerGroup, Topic: l.Topic, RecallHandle: sent.recallHandle}
	switch _, r := w.call(w.cfg.Target(), cluster.Request{Code: code.RecallMessage, Header: h}); {
	case r.Succeeded():
		w.setFate(l, m, withdrawn, r)
	case r.Code == code.IllegalOperation && r.Begin.After(sent.End.Add(m.Delay)): // No attempt was in time.
		w.setFate(l, m, stands, Request{})
	}
}

// decide ends a transaction when it is due. It sends the decision up to twice, or leaves it to a check,
// which also follows a decision that is lost.
func (w *Workload) decide(l *FlowLog, m *Message, sent Send) {
	if !sent.Succeeded() {
		w.setFate(l, m, withdrawn, Request{})
		return
	}
	clock.Pause(w.running, time.Until(m.Due()))
	outcome := stands
	if m.Number%3 == 2 {
		outcome = withdrawn
	}
	w.setFate(l, m, outcome, Request{})
	for range w.draw(3) {
		h := decision(m, outcome, sent.Offset, sent.Position)
		w.tell(w.cfg.Target(), cluster.Request{Code: code.EndTransaction, Header: h})
	}
}

func decision(m *Message, outcome fate, offset, position int64) *header.EndTransactionRequest {
	h := &header.EndTransactionRequest{
		Topic: m.Flow.Topic, ProducerGroup: producerGroup, TranStateTableOffset: offset, CommitLogOffset: position,
		CommitOrRollback: message.FlagRollback, MsgID: m.Name(), TransactionID: m.Name(),
	}
	if outcome == stands {
		h.CommitOrRollback = message.FlagCommit
	}
	return h
}

// AnswerCheck serves code.CheckTransactionState. It tells the broker the decision once there is one.
func (w *Workload) AnswerCheck(r *remoting.Request) error {
	var check header.CheckTransactionStateRequest
	if err := r.Decode(&check); err != nil {
		return err
	}
	var answer *header.EndTransactionRequest
	w.Inspect(func(h *History) {
		for _, l := range h.FlowLogs {
			if m := l.find(check.MsgID); m != nil && m.fate != undecided {
				answer = decision(m, m.fate, check.TranStateTableOffset, check.CommitLogOffset)
			}
		}
	})
	if answer == nil {
		return nil
	}
	answer.FromTransactionCheck = true
	return r.Conn.Oneway(code.EndTransaction, w.cfg.Client.Credentials.Sign(answer, nil), nil)
}

// sendHeartbeats makes the producer known to a replica, so that it receives that replica's checks.
func (w *Workload) sendHeartbeats(replica func() string) {
	data := fastjson.Marshal(&body.HeartbeatData{
		ClientID: clientID, ProducerDataSet: []body.ProducerData{{GroupName: producerGroup}},
	})
	heartbeat := cluster.Request{Code: code.HeartBeat, Body: data, Timeout: RequestTimeout}
	for alive := true; alive; alive = clock.Pause(w.running, 2*time.Second) {
		// A replica may be down, and the next heartbeat follows soon.
		_ = w.cfg.Client.Do(w.running, replica(), heartbeat)
	}
}
