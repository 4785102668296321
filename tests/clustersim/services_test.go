package clustersim

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const invisibleTime = 2 * time.Second

// heartbeat makes the producer known to a replica, so that it receives transaction checks.
func (w *worker) heartbeat(b *server) {
	data := &body.HeartbeatData{ClientID: "client", ProducerDataSet: []body.ProducerData{{GroupName: producerGroup}}}
	_, _ = w.client.call(b.addr, code.HeartBeat, nil, fastjson.Marshal(data)) // The next one follows soon.
}

func (w *worker) transact() { w.decide(w.send(w.client, w.target(), w.draft(half, mainTopic))) }

// decide ends a transaction. It sends the decision up to twice, or leaves it to a check.
func (w *worker) decide(m *sent) {
	commit := m.acknowledged() && w.rng.IntN(3) > 0
	w.locked(func() { w.commits[m.body] = commit })
	if !m.acknowledged() {
		return
	}
	for range w.rng.IntN(3) {
		h := decision(m.topic, m.body, m.offset, m.position, commit)
		_, _ = w.client.call(w.target(), code.EndTransaction, h, nil) // A check follows a lost decision.
	}
}

func decision(topic, key string, offset, position int64, commit bool) *header.EndTransactionRequest {
	h := &header.EndTransactionRequest{
		Topic: topic, ProducerGroup: producerGroup, TranStateTableOffset: offset, CommitLogOffset: position,
		CommitOrRollback: message.FlagRollback, MsgID: key, TransactionID: key,
	}
	if commit {
		h.CommitOrRollback = message.FlagCommit
	}
	return h
}

// answerCheck tells a broker the decision of a transaction, if there is one.
func (s *sim) answerCheck(r *remoting.Request) error {
	var check header.CheckTransactionStateRequest
	must(r.Decode(&check))
	s.mu.Lock()
	commit, decided := s.commits[check.MsgID]
	m := s.firstTry[check.MsgID]
	s.mu.Unlock()
	if !decided {
		return nil
	}
	h := decision(m.topic, check.MsgID, check.TranStateTableOffset, check.CommitLogOffset, commit)
	h.FromTransactionCheck = true
	return r.Conn.Oneway(code.EndTransaction, h, nil)
}

// pop takes some messages and acknowledges most of them.
func (w *worker) pop() {
	from, begin := w.target(), time.Now()
	reply, err := w.client.do(from, code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: consumerGroup, Topic: popTopic, QueueID: -1, MaxMsgNums: 8,
		InvisibleTime: invisibleTime.Milliseconds(), BornTime: begin.UnixMilli(),
	}, nil)
	if err != nil {
		return
	}
	delivery := request{since(begin), from}
	records, handles := parseRecords(reply.Body), popHandles(reply)
	for i, r := range records {
		text, handle := nameOf(r), handles[i]
		var again bool
		w.locked(func() {
			_, again = w.popReturns[w.receivedLocked(r)]
			w.popReturns[text] = delivery
		})
		if !again && w.rng.IntN(4) == 0 {
			continue
		}
		addr, ackBegin := w.target(), time.Now()
		_, err := w.client.do(addr, code.AckMessage, &header.AckMessageRequest{
			ConsumerGroup: consumerGroup, Topic: handle.Source.Topic(consumerGroup, popTopic),
			QueueID: handle.QueueID, ExtraInfo: handle.String(), Offset: handle.Offset,
		}, nil)
		w.locked(func() {
			w.popDone[text] = true
			if _, earlier := w.popAcks[text]; !earlier && err == nil && time.Since(begin) < invisibleTime {
				w.popAcks[text] = request{since(ackBegin), addr}
			}
		})
	}
}

// popHandles builds the handles of popped messages as Java's client does.
func popHandles(reply *remoting.Reply) (handles []receipt.Handle) {
	var h header.PopMessageResponse
	must(reply.Decode(&h))
	for entry := range strings.FieldsFuncSeq(h.MsgOffsetInfo, func(r rune) bool { return r == ';' }) {
		handle := receipt.Handle{
			PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid, BrokerName: groupName,
		}
		var offsets string
		_, err := fmt.Sscan(entry, &handle.Source, &handle.QueueID, &offsets)
		must(err)
		for i, text := range strings.Split(offsets, ",") {
			handle.Offset, err = strconv.ParseInt(text, 10, 64)
			must(err)
			if i == 0 {
				handle.StartOffset = handle.Offset
			}
			handles = append(handles, handle)
		}
	}
	return handles
}

// committedOffset is the offset that the workload commits for a queue.
func committedOffset(queue int32) int64 { return int64(queue) + 1 }

func (w *worker) commitOffset() {
	addr, queue, begin := w.target(), w.rng.Int32N(progressQueues), time.Now()
	_, err := w.client.do(addr, code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: consumerGroup, Topic: progressTopic, QueueID: header.Some(queue),
		CommitOffset: header.Some(committedOffset(queue)),
	}, nil)
	if err == nil {
		w.locked(func() { w.offsets[queue] = request{since(begin), addr} })
	}
}

func (w *worker) createTopic() {
	t := &body.TopicConfig{TopicName: w.draft("topic", "").body, ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}
	begin := time.Now()
	if w.client.admin.PutTopic(w.ctx, w.target(), t) == nil {
		w.locked(func() { w.topics[t.TopicName] = since(begin) })
	}
}

// lockAttempt is a lock that was granted, and a rival's later request for the same queue.
type lockAttempt struct {
	queue         int32
	granted       request
	rival         request // It is zero until the rival has been answered.
	rivalGotQueue bool
}

// lock takes a new queue for one consumer, and lets a rival ask for one that was taken earlier.
func (w *worker) lock() {
	const age = 3 // This many locks are granted before the rival asks.
	addr, queue, begin := w.target(), w.rng.Int32N(progressQueues), time.Now()
	if granted, _ := w.requestLock(addr, "owner", queue); granted {
		w.locks = append(w.locks, lockAttempt{queue: queue, granted: request{since(begin), addr}})
	}
	if n := len(w.locks) - age; n >= 0 && w.locks[n].rival.end.IsZero() {
		addr, begin = w.target(), time.Now()
		if granted, err := w.requestLock(addr, "rival", w.locks[n].queue); err == nil {
			w.locks[n].rival, w.locks[n].rivalGotQueue = request{since(begin), addr}, granted
		}
	}
}

func (w *worker) requestLock(addr, clientID string, queue int32) (granted bool, _ error) {
	reply, err := w.client.do(addr, code.LockBatchMQ, nil, fastjson.Marshal(&body.LockBatchRequestBody{
		ClientID: clientID, ConsumerGroup: consumerGroup,
		MqSet: []body.MessageQueue{{BrokerName: groupName, Topic: progressTopic, QueueID: queue}},
	}))
	if err != nil {
		return false, err
	}
	var answer body.LockBatchResponseBody
	must(fastjson.Unmarshal(reply.Body, &answer))
	return len(answer.LockOKMQSet) > 0, nil
}
