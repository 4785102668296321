package produce

import (
	"slices"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/stats"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// brokerFlags are the bits of the system flag that a client cannot set.
const brokerFlags = message.FlagBornV6 | message.FlagStoreV6 | message.FlagNeedUnwrap |
	message.FlagInnerBatch | message.FlagTransactionMask

// draftSingle adds the draft of one message to p. The draft aliases the request.
func (s *Service) draftSingle(
	p *pendingSend, call *brokerapi.Call, req *brokerapi.SendRequest, topic *body.TopicConfig,
) error {
	cfg := s.deps.Config()
	// An empty body deletes a key of a compacted topic. Such a message can also be retried.
	if req.Body == nil && !rocketmq.IsCompacted(topic.Attributes) && !rocketmq.IsGroupTopic(req.Topic) {
		return code.New(code.SystemError, "the message has no body")
	}
	if err := brokerapi.CheckBodySize(cfg, len(req.Body), false); err != nil {
		return err
	}
	var props clientProps
	if err := props.scan(req.Topic, req.Properties); err != nil {
		return err
	}
	props.dropEndedTransaction(req)
	// What a consumer sends to its group's topics was accepted before, and must not be refused now.
	tooLarge := s.checkRoom(req.Body, props.text)
	if tooLarge != nil && !rocketmq.IsGroupTopic(req.Topic) {
		return tooLarge
	}
	if err := s.askKinds(p, call, topic, req.Body, &props); err != nil {
		return err
	}
	props.giveKey(req.KeyPrefix, 0)
	if props.replyTo != nil && !p.reply {
		s.addressReplies(call, topic.TopicName, &props)
	}
	d := &s.addDrafts(p, call, req, topic, 1)[0]
	if message.IsRetryTopic(req.Topic) {
		if err := s.deadLetterIfExhausted(p, call, req, d, &props); err != nil {
			return err
		}
	}

	p.props = append(p.props, message.PropSeparator)
	if props.uniqueKey == nil {
		p.uniqueKey = s.keys.AppendNext(p.uniqueKey)
		p.props = message.AppendProp(p.props, message.PropUniqueKey, p.uniqueKey)
	} else {
		p.uniqueKey = append(p.uniqueKey, props.uniqueKey...)
	}
	p.props = append(p.props, s.brokerProps(cfg)...)
	p.kind = props.kind()
	if props.priority != nil {
		applyPriority(p, d, &props, topic)
	}
	if err := s.divert(p, call, d, &props); err != nil {
		return err
	}

	d.Properties = props.text
	d.MoreProperties = p.props
	if n := len(props.text); n == 0 || props.text[n-1] == message.PropSeparator {
		d.MoreProperties = p.props[1:]
	}
	isLongRetry := len(props.text) > message.MaxProperties-kind.AddedBytes && rocketmq.IsGroupTopic(req.Topic)
	if tooLarge != nil || isLongRetry {
		return s.fitRetry(d)
	}
	rocketmq.MakeRoom(d)
	return nil
}

// draftBatch adds the drafts of a batch to p. As in Java, a delay that is set on a message inside
// the batch is stored but has no effect.
func (s *Service) draftBatch(
	p *pendingSend, call *brokerapi.Call, req *brokerapi.SendRequest, topic *body.TopicConfig,
) error {
	switch {
	case len(req.Topic) > meta.MaxTopicLen:
		return code.New(code.MessageIllegal, "message topic length too long %d", len(req.Topic))
	case message.IsRetryTopic(req.Topic):
		return code.New(code.MessageIllegal, "batch request does not support retry group %s", req.Topic)
	}
	if err := brokerapi.CheckBodySize(s.deps.Config(), len(req.Body), true); err != nil {
		return err
	}
	var props clientProps
	if err := props.scan(req.Topic, req.Properties); err != nil {
		return err
	}
	if props.transaction || props.delayLevel > 0 || req.SysFlag&message.FlagTransactionMask != 0 {
		return code.New(code.MessageIllegal, "a batch can be neither delayed nor transactional")
	}
	if props.text.Lookup(message.PropMultiDispatch) != nil || props.text.Lookup(rocketmq.PropLiteTopic) != nil {
		return code.New(code.MessageIllegal, "LMQs and lite topics must be named by the messages of a batch")
	}
	p.uniqueKey = append(p.uniqueKey, props.uniqueKey...)
	p.result.NamedBatch = len(p.uniqueKey) > 0 && rocketmq.IsBatchCQ(topic.Attributes)

	batch := message.Batch(req.Body)
	n, err := batch.Count()
	switch {
	case err != nil:
		return code.New(code.MessageIllegal, "%v", err)
	case n == 0:
		return code.New(code.MessageIllegal, "the batch is empty")
	}
	drafts := s.addDrafts(p, call, req, topic, n)
	for i := range drafts {
		item, _, _ := batch.Next() // Count has validated every item.
		if err := props.scan(req.Topic, item.Properties); err != nil {
			return err
		}
		if err := s.checkRoom(item.Body, props.text); err != nil {
			return err
		}
		if props.transaction {
			return code.New(code.MessageIllegal, "a message of a batch cannot be transactional")
		}
		if err := s.askKinds(p, call, topic, item.Body, &props); err != nil {
			return err
		}
		if props.divertTo != "" {
			return code.New(code.MessageIllegal, "a message of a batch cannot be held back")
		}
		props.giveKey(req.KeyPrefix, i)
		if props.ordered {
			p.kind = stats.FIFO
		}
		d := &drafts[i]
		d.Flag = item.Flag
		d.Body = item.Body
		d.Properties = props.text
		// Users of gRPC and of tools do not choose between batches and single sends, so both must
		// look alike. A tool's batch of one is a copy, which is stored as it is.
		isOfTool := req.ProducerGroup == rocketmq.ToolsProducer && n > 1 && len(props.text) > 0
		getsBrokerProps := props.proxied || isOfTool
		if getsBrokerProps && props.text[len(props.text)-1] == message.PropSeparator {
			d.MoreProperties = s.brokerProps(s.deps.Config())
			rocketmq.MakeRoom(d)
		}
	}
	return nil
}

// askKinds lets each kind of message check one message, and change its properties or hold it back. Every
// message of a send passes it, so it also settles whose the message is.
func (s *Service) askKinds(
	p *pendingSend, call *brokerapi.Call, topic *body.TopicConfig, content []byte, props *clientProps,
) error {
	m := &p.asked
	*m = kind.Send{
		Topic: topic, QueueID: p.result.QueueID, Body: content, User: call.User, Props: props.text,
		Owner: call.Owner(), MayBlock: call.MayBlock,
	}
	for _, admit := range s.deps.Admits {
		m.DivertTo = ""
		if err := admit(m); err != nil {
			return err
		}
		if m.DivertTo != "" && !rocketmq.IsGroupTopic(topic.TopicName) {
			if props.held() {
				return code.New(code.MessageIllegal, "the properties ask for two ways of holding the message back")
			}
			props.divertTo = m.DivertTo
		}
	}
	props.text = s.settleOwner(call.User, topic.TopicName, m.Props, true)
	return nil
}

// addDrafts gives p, which has none, n equal drafts without properties, and returns them.
func (s *Service) addDrafts(
	p *pendingSend, call *brokerapi.Call, req *brokerapi.SendRequest, topic *body.TopicConfig, n int,
) []message.Draft {
	sysFlag := req.SysFlag &^ brokerFlags
	if !req.IsSaved { // The born time of such a copy decides which of two values is the newer.
		sysFlag &^= rocketmq.FlagSaved
	}
	if topic.TopicFilterType == "MULTI_TAG" {
		sysFlag |= message.FlagMultiTags
	}
	p.drafts = slices.Grow(p.drafts, n)[:n]
	p.drafts[0] = message.Draft{
		Topic: topic.TopicName, QueueID: p.result.QueueID, Flag: req.Flag, SysFlag: sysFlag,
		BornTimestamp: req.BornTimestamp, BornHost: call.Peer, StoreHost: s.deps.Journal.StoreHost(),
		ReconsumeTimes: req.ReconsumeTimes.Or(0), Body: req.Body, CRC: s.deps.Config().EnabledAppendPropCRC,
	}
	for filled := 1; filled < n; filled *= 2 {
		copy(p.drafts[filled:], p.drafts[:filled])
	}
	return p.drafts
}
