package produce

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
)

// Send implements brokerapi.Producer.
func (s *Service) Send(
	call brokerapi.Call, req *brokerapi.SendRequest, done brokerapi.Completion[brokerapi.SendResult],
) error {
	for { // A pass fails in this way only if a repetition of some send has arrived during it.
		if err := s.trySend(&call, req, done); !errors.Is(err, commitlog.ErrOutdated) {
			return err
		}
	}
}

func (s *Service) trySend(
	call *brokerapi.Call, req *brokerapi.SendRequest, done brokerapi.Completion[brokerapi.SendResult],
) error {
	term, err := s.admit(call.Owner())
	if err != nil {
		return err
	}
	if s.deps.CheckOpen != nil {
		if err := s.deps.CheckOpen(); err != nil {
			return err
		}
	}
	topic, err := s.resolveTopic(call, req)
	if err != nil {
		return err
	}
	if req.QueueID < 0 && topic.WriteQueueNums <= 0 {
		return code.New(code.InvalidParameter, "topic[%s] has no write queue", req.Topic)
	}
	queueID := chooseQueue(req, topic)
	if err := s.deps.Meta.AdmitQueue(call.Owner(), topic.TopicName, queueID); err != nil {
		return err
	}
	p := s.newPending(call.Owner(), queueID)
	if req.Batch {
		err = s.draftBatch(p, call, req, topic)
	} else {
		err = s.draftSingle(p, call, req, topic)
	}
	if err == nil {
		p.done = done
		p.deadline = req.Deadline
		s.countQueued(p)
		err = p.appendSend(term, req, topic, call.MayBlock)
	}
	if err != nil {
		p.release()
	}
	return err
}

// admit returns the term in which to append, or the reason why no message is accepted now.
func (s *Service) admit(owner limits.Owner) (*journal.Term, error) {
	term := s.deps.Journal.Writable()
	if term == nil { // An acting master takes no messages.
		return nil, brokerapi.ErrNotMaster
	}
	if err := s.deps.Durability.CheckSend(); err != nil {
		return nil, err
	}
	// The limit is enforced here and not by the store, so that overloading producers cannot lock
	// out offset commits and metadata changes.
	if s.queueFull(owner) {
		// The waiting sends may only lack the flush at the end of their burst, or the end of a pass that
		// another goroutine is making.
		s.deps.Pipeline.Advance(0)
		if s.queueFull(owner) {
			s.deps.Refusals.Add(limits.SendQueue, owner)
			return nil, s.deps.Journal.ClientError(store.ErrBusy)
		}
	}
	return term, nil
}

// resolveTopic makes Java's checks in Java's order and returns the topic, creating it if allowed.
func (s *Service) resolveTopic(call *brokerapi.Call, req *brokerapi.SendRequest) (*body.TopicConfig, error) {
	if req.ProducerGroup == "" && req.Topic == "" { // An empty topic alone is an invalid name.
		return nil, brokerapi.MissingField("producerGroup")
	}
	cfg := s.deps.Config()
	if from := cfg.StartAcceptSendRequestTimeStamp; from > 0 && s.deps.Clock.NowMs() < from {
		return nil, code.New(code.SystemError, "broker unable to service, until %s",
			time.UnixMilli(from).Format(time.DateTime))
	}
	topic := s.deps.Meta.TopicForSend(req.Topic)
	if topic == nil {
		if err := meta.ValidateTopic(req.Topic); err != nil {
			return nil, err
		}
	} else if topic.Order && cfg.BrokerPermission&rocketmq.PermWrite == 0 {
		return nil, brokerReadOnly(cfg)
	}
	if rocketmq.TopicIs(req.Topic, rocketmq.NoSends) && !isProbe(req) {
		return nil, code.New(code.NoPermission, "Sending message to topic[%s] is forbidden.", req.Topic)
	}
	if topic == nil {
		var err error
		if topic, err = s.createTopic(call, req); err != nil {
			return nil, err
		}
	}
	if req.QueueID >= max(topic.WriteQueueNums, topic.ReadQueueNums) {
		return nil, code.New(code.InvalidParameter, "request queueId[%d] is illegal, "+
			"TopicConfig [topicName=%s, readQueueNums=%d, writeQueueNums=%d, perm=%d] Producer: %s",
			req.QueueID, topic.TopicName, topic.ReadQueueNums, topic.WriteQueueNums, topic.Perm, call.Peer)
	}
	return topic, nil
}

func isProbe(req *brokerapi.SendRequest) bool {
	return !req.Batch && req.SysFlag == 0 && probe.Is(req.Topic, req.Body, req.Properties)
}

func (s *Service) createTopic(call *brokerapi.Call, req *brokerapi.SendRequest) (*body.TopicConfig, error) {
	if !call.MayBlock {
		return nil, brokerapi.ErrWouldCreate
	}
	if err := s.deps.Meta.AdmitOnSend(call.Owner(), req.Topic); err != nil {
		return nil, err
	}
	var sysFlag int32
	if req.UnitMode {
		sysFlag = meta.FlagUnit
		if message.IsRetryTopic(req.Topic) {
			sysFlag = meta.FlagUnitSubscribed
		}
	}
	topic, err := s.deps.Meta.CreateOnSend(req.Topic, req.DefaultTopic, req.DefaultQueues, sysFlag)
	if topic == nil {
		s.deps.Meta.Settle(meta.Entry{Name: req.Topic})
	}
	if topic == nil && err == nil {
		return nil, code.New(code.TopicNotExist, "topic[%s] not exist, apply first please!%s", req.Topic, meta.FAQ)
	}
	return topic, err
}

func chooseQueue(req *brokerapi.SendRequest, topic *body.TopicConfig) int32 {
	if req.QueueID >= 0 {
		return req.QueueID
	}
	return rand.Int32N(max(topic.WriteQueueNums, 1))
}

func brokerReadOnly(cfg *conf.Broker) error {
	return code.New(code.NoPermission, "the broker[%s] sending message is forbidden", cfg.BrokerIP1)
}
