package messaging

import (
	"cmp"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/probe"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// maxEntries bounds the messages of a send and the entries of an ack.
const maxEntries = 1024

// send validates all messages, and then stores them in order until one fails.
func (s *Service) send(c *call, req *mqv2.SendMessageRequest) (response, error) {
	if n := len(req.Messages); n == 0 {
		return nil, mqv2.Code_MESSAGE_CORRUPTED.Errorf("no message to send")
	} else if n > maxEntries {
		return nil, mqv2.Code_MESSAGE_CORRUPTED.Errorf("a request can have %d messages, not %d", maxEntries, n)
	}
	name := req.Messages[0].Topic
	if err := convert.CheckTopic(name); err != nil && !isProbe(req) {
		return nil, err
	}
	var err error
	var topic *upstream.Topic
	batch := make([]*convert.Outgoing, len(req.Messages))
	for i, m := range req.Messages {
		if m.Topic.GetName() != name.Name {
			return nil, mqv2.Code_MESSAGE_CORRUPTED.Errorf("topic in message is not same: a request has one topic")
		}
		batch[i], err = convert.ToBroker(m, &s.Limits().Config.ProxyMessaging, c.caller.Addr, time.Now())
		if err != nil {
			return nil, err
		}
		if err := s.charge(c, max(0, len(batch[i].Body)-len(m.Body))); err != nil {
			return nil, err
		}
		if topic, err = s.topicFor(c, name.Name, batch[i].Type); err != nil {
			return nil, err
		}
	}
	entries := make([]*mqv2.SendResultEntry, len(batch))
	turn := topic.Turn.Add(1)
	for i, out := range batch {
		sys := req.Messages[i].SystemProperties
		h := &out.Header
		entries[i] = &mqv2.SendResultEntry{MessageId: sys.MessageId}
		switch key := cmp.Or(sys.GetMessageGroup(), sys.GetLiteTopic()); {
		case len(topic.Owners) > 0:
			h.BName, h.QueueID = chooseStaticQueue(topic, key, turn, s.Cluster.Healthy)
		case sys.GetLiteTopic() != "": // It waits for its group's next master, which keeps its order.
			h.BName, h.QueueID = chooseQueue(topic.Permitted, key, turn, s.Cluster.Healthy)
		default:
			h.BName, h.QueueID = chooseQueue(topic.Shards, key, turn, s.Cluster.Healthy)
		}
	}
	began := time.Now()
	stored, err := s.storeAll(c, topic, batch, entries)
	for i, entry := range entries {
		entry.Status = statusOK
		if i >= stored {
			entry.Status = statusOf(err)
		}
		s.Traces.Sent(c.caller, req.Messages[i].SystemProperties, batch[i], began, i < stored)
	}
	return &mqv2.SendMessageResponse{Status: commonStatus(entries), Entries: entries}, nil
}

// isProbe reports whether a request has the form of the status's probe. The broker checks its properties.
func isProbe(req *mqv2.SendMessageRequest) bool {
	first := req.Messages[0]
	return len(req.Messages) == 1 && probe.Is(first.Topic.GetName(), first.Body, nil)
}

// topicFor returns a topic if it accepts a message type. It reloads the topic before it refuses.
func (s *Service) topicFor(c *call, name string, kind mqv2.MessageType) (topic *upstream.Topic, err error) {
	for _, fresh := range [...]bool{false, true} {
		topic, err = s.Cluster.Topic(c.ctx, name, fresh)
		if err != nil || !s.Config.CheckMessageType || rocketmq.IsGroupTopic(name) ||
			topic.Type == mixedTopic || topic.Type == mqv2.MessageType_name[int32(kind)] {
			return topic, err
		}
	}
	return nil, mqv2.Code_MESSAGE_PROPERTY_CONFLICT_WITH_TYPE.Errorf(
		"TopicMessageType validate failed, the expected type is %s, but actual type is %s: see message.type of %s",
		topic.Type, kind, name)
}

// chooseQueue hashes a message group over all writable queues. Other messages rotate over those of
// healthy brokers. The broker is empty if no queue is writable.
func chooseQueue(shards []upstream.Shard, group string, turn uint32, healthy func(string) bool) (string, int32) {
	if group == "" && len(shards) > 1 {
		usable := slices.DeleteFunc(slices.Clone(shards), func(s upstream.Shard) bool {
			return s.Writable == 0 || !healthy(s.Broker)
		})
		if len(usable) > 0 {
			shards = usable
		}
	}
	var total int32
	for _, shard := range shards {
		total += shard.Writable
	}
	index := int32(turn % uint32(max(total, 1)))
	if group != "" {
		index = rocketmq.QueueOfGroup(group, total)
	}
	for _, shard := range shards {
		if index < shard.Writable {
			return shard.Broker, index
		}
		index -= shard.Writable
	}
	return "", 0
}

// chooseStaticQueue is chooseQueue for the logical queues of a static topic. A message group keeps
// its queue even if that is not writable.
func chooseStaticQueue(t *upstream.Topic, group string, turn uint32, healthy func(string) bool) (string, int32) {
	n := int32(len(t.Owners))
	first := int32(turn % uint32(n))
	tries := n
	if group != "" {
		first = rocketmq.QueueOfGroup(group, n)
		tries = 1
	}
	for _, anyHealth := range [...]bool{false, true} {
		for i := range tries {
			id := (first + i) % n
			owner := t.Owners[id]
			if !t.Permits(owner, rocketmq.PermWrite) {
				continue
			}
			if anyHealth || healthy(owner) {
				return owner, id
			}
		}
	}
	return "", 0
}

func (s *Service) store(c *call, out *convert.Outgoing, entry *mqv2.SendResultEntry) error {
	broker := out.Header.BName
	if broker == "" {
		return mqv2.Code_FORBIDDEN.Errorf("no writable queue in the topic %s for this message", out.Header.Topic)
	}
	if out.Type == mqv2.MessageType_TRANSACTION {
		if err := s.reserveForChecks(c, broker); err != nil {
			return err
		}
	}
	reply, err := s.doInTurn(c, broker, code.SendMessageV2, &out.Header, out.Body)
	if err != nil {
		return err
	}
	var stored header.SendMessageResponse
	if err := reply.Decode(&stored); err != nil {
		return err
	}
	entry.Offset = stored.QueueOffset
	entry.RecallHandle = stored.RecallHandle
	entry.TransactionId = entry.MessageId
	out.OffsetID = stored.MsgID
	if out.Type != mqv2.MessageType_TRANSACTION {
		return nil
	}
	client := s.findSession(c)
	topic := out.Header.Topic
	if ch := client.currentChannel(); ch != nil && !ch.hasTopic(topic) && client.chargeName(len(topic)) {
		ch.addTopic(topic)
	}
	half := convert.Transaction{Broker: broker, QueueOffset: stored.QueueOffset}
	_, half.LogOffset, err = message.ParseID(stored.MsgID)
	entry.TransactionId = half.String()
	return err
}

// reserveForChecks refuses a transaction if there is no room for the connection over which its broker would check it.
func (s *Service) reserveForChecks(c *call, broker string) error {
	ch := s.findSession(c).currentChannel()
	if ch == nil {
		return nil
	}
	if err := ch.link.Reserve(c.caller, broker); upstream.HasCode(err, code.SystemBusy) {
		return err
	}
	return nil
}

// endTransaction answers when the broker has confirmed the decision.
func (s *Service) endTransaction(c *call, req *mqv2.EndTransactionRequest) (response, error) {
	half, err := convert.ParseTransaction(req.TransactionId)
	if err := cmp.Or(convert.CheckTopic(req.Topic), err); err != nil {
		return nil, err
	}
	h := &header.EndTransactionRequest{
		Topic: req.Topic.Name, ProducerGroup: req.Topic.Name, MsgID: req.MessageId, TransactionID: req.MessageId,
		CommitLogOffset: half.LogOffset, TranStateTableOffset: half.QueueOffset,
		FromTransactionCheck: req.Source == mqv2.TransactionSource_SOURCE_SERVER_CHECK,
	}
	switch req.Resolution {
	case mqv2.TransactionResolution_COMMIT:
		h.CommitOrRollback = message.FlagCommit
	case mqv2.TransactionResolution_ROLLBACK:
		h.CommitOrRollback = message.FlagRollback
	}
	_, err = s.do(c, half.Broker, code.EndTransaction, h, nil)
	if err == nil {
		s.Traces.Ended(req, half.Broker)
	}
	return &mqv2.EndTransactionResponse{Status: statusOK}, err
}

func (s *Service) recall(c *call, req *mqv2.RecallMessageRequest) (response, error) {
	handle, err := rocketmq.ParseRecallHandle(req.RecallHandle)
	if err := cmp.Or(convert.CheckTopic(req.Topic), err); err != nil {
		return nil, err
	}
	if _, err := s.topicFor(c, req.Topic.Name, mqv2.MessageType_DELAY); err != nil {
		return nil, err
	}
	h := &header.RecallMessageRequest{Topic: req.Topic.Name, RecallHandle: req.RecallHandle}
	_, err = s.do(c, handle.BrokerName, code.RecallMessage, h, nil)
	s.Traces.Recalled(req.Topic.Name, handle.UniqueKey, err == nil)
	return &mqv2.RecallMessageResponse{Status: statusOK, MessageId: handle.UniqueKey}, err
}
