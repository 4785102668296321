package produce

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
)

// firstRetryLevel is the delay level of the first retry. Each further retry takes the next level.
const firstRetryLevel = 3

// SendBack implements brokerapi.Producer. Unlike Java's broker, it verifies the identity of the
// message and completes only when the copy is confirmed.
func (s *Service) SendBack(
	call brokerapi.Call, req *brokerapi.SendBackRequest, done brokerapi.Completion[struct{}],
) error {
	term, err := s.admit(call.Owner())
	if err != nil {
		return err
	}
	group, err := s.deps.Meta.GroupFor(&call, req.Group)
	if err == nil {
		err = s.deps.Meta.AdmitRetries(req.Group)
	}
	if err != nil {
		return err
	}
	if cfg := s.deps.Config(); cfg.BrokerPermission&rocketmq.PermWrite == 0 {
		return brokerReadOnly(cfg)
	}
	var v message.View
	switch err := s.readOriginal(&call, req, &v); {
	case group.RetryQueueNums <= 0 && !errors.Is(err, brokerapi.ErrWouldBlock): // The group has disabled retries.
		if err == nil {
			k := brokerapi.GroupQueue{Group: req.Group, Topic: string(v.Topic()), QueueID: v.QueueID()}
			// Without the note, only the state that find shows is wrong.
			_ = s.deps.Account.Pass(term, k, v.QueueOffset(), v.QueueOffset()+1, adminext.NoRetries)
		}
		done.Done(&struct{}{}, nil)
		return nil
	case errors.Is(err, journal.ErrLost): // After a refusal, clients send the body that they received.
		done.Done(&struct{}{}, nil)
		return nil
	case err != nil:
		return err
	}
	dead := req.DelayLevel < 0 || v.ReconsumeTimes() >= retryLimit(group, call.Version, req.MaxReconsumeTimes)
	topic, err := s.retryTopic(group, dead, call.MayBlock)
	if err != nil {
		return err
	}

	d := rocketmq.Retry.Draft(&v, s.deps.Journal.StoreHost(), nil)
	d.Topic = topic.TopicName
	from := originOf(&v, group.GroupName)
	d.Properties = s.settleOwner(call.User, d.Topic, appendRetryProps(d.Properties, &v, from, dead), from.isUnknown)
	if dead && req.Undeliverable {
		d.Properties = message.AppendProp(d.Properties, rocketmq.PropUndeliverable, "true")
	}
	d.ReconsumeTimes++
	if dead && req.Attempts > 0 && req.Attempts != d.ReconsumeTimes {
		d.Properties = message.AppendProp(d.Properties, rocketmq.PropAttempts, strconv.Itoa(int(req.Attempts)))
	}
	// The count of attempts was supplied by a client and may be negative.
	level := cmp.Or(int(req.DelayLevel), max(1, firstRetryLevel+int(v.ReconsumeTimes())))
	if !dead {
		d.QueueID = rand.Int32N(min(group.RetryQueueNums, topic.WriteQueueNums))
		added := message.AppendProp(nil, message.PropDelay, strconv.Itoa(level))
		d.MoreProperties = s.divertToDelayLevel(added, &d, level)
	}
	if err = s.fitRetry(&d); err == nil && d.Topic == store.ScheduleTopic {
		err = s.deps.AdmitWaiting(call.Owner(), len(d.Body)+len(d.Properties), s.deps.Store.DelayOf(level), true)
	}
	if err != nil {
		return err
	}
	counted := s.countedOrigin(&call, from.topic)
	isFirst := d.ReconsumeTimes == 1 && !req.Retried
	return s.appendCopy(term, &d, func(err error) {
		if err == nil {
			s.countSentBack(group.GroupName, counted, &d, isFirst, dead)
		}
		done.Done(&struct{}{}, err)
	})
}

// countedOrigin returns the topic under which a retry or a dead letter is counted. Its origin can be a
// client's text, which must not become a label. One that names no topic of its user counts as none.
func (s *Service) countedOrigin(call *brokerapi.Call, topic string) string {
	if s.deps.Meta.Topic(topic) == nil || s.deps.Owners.IsForeign(call, topic) {
		return ""
	}
	return topic
}

func (s *Service) countSentBack(group, topic string, d *message.Draft, isFirst, dead bool) {
	s.deps.Stats.SentBack(group, topic, d.Size())
	if isFirst {
		s.deps.Stats.FailedFirst(group, topic)
	}
	if dead {
		s.deps.Stats.DeadLettered(group, topic)
	}
}

func (s *Service) readOriginal(call *brokerapi.Call, req *brokerapi.SendBackRequest, v *message.View) error {
	switch found, err := s.deps.Journal.ReadNamed(call.Owner(), req.Offset, call.MayBlock, v); {
	case err != nil:
		return err
	case !found:
		return code.New(code.SystemError, "look message by offset failed, %d", req.Offset)
	case req.MsgID != "" && !hasID(v, req.MsgID):
		return code.New(code.SystemError,
			"look message by offset failed, %d: the message there has another id", req.Offset)
	case rocketmq.TopicIs(string(v.Topic()), rocketmq.Staging):
		// A copy would deliver a message that is undecided, rolled back, recalled or not yet due.
		return code.New(code.SystemError,
			"look message by offset failed, %d: the message there is held in %s", req.Offset, v.Topic())
	}
	return nil
}

// retryTopic returns a group's retry or dead-letter topic, creating it if needed.
func (s *Service) retryTopic(group *body.SubscriptionGroupConfig, dead, mayBlock bool) (*body.TopicConfig, error) {
	name := message.RetryPrefix + group.GroupName
	queues := group.RetryQueueNums
	if dead {
		name = message.DLQPrefix + group.GroupName
		queues = 1
	}
	topic, err := s.deps.Meta.EnsureTopic(name, queues, mayBlock)
	if err != nil {
		return nil, err
	}
	if topic.Perm&rocketmq.PermWrite == 0 || topic.WriteQueueNums <= 0 {
		return nil, code.New(code.NoPermission, "the topic[%s] sending message is forbidden", name)
	}
	return topic, nil
}

// appendCopy appends a prepared draft. A confirmation that times out counts as a failure: the consumer
// then tries again, which risks a duplicate rather than a loss.
func (s *Service) appendCopy(term *journal.Term, d *message.Draft, done func(error)) error {
	entry, err := s.deps.Journal.Entry(d)
	if err != nil {
		return err
	}
	return s.deps.Journal.ClientError(term.Append([]commitlog.Entry{entry}, journal.WaiterFunc(func(err error) {
		switch {
		case err == nil:
			if err = s.deps.Durability.CheckAck(); errors.Is(err, store.ErrReplicaTimeout) {
				err = nil // A slave is missing. The copy is delivered, so a second one would multiply.
			}
		case errors.Is(err, store.ErrFlushTimeout):
			err = code.New(code.SystemError, "FLUSH_DISK_TIMEOUT")
		case errors.Is(err, store.ErrReplicaTimeout):
			err = code.New(code.SystemError, "FLUSH_SLAVE_TIMEOUT")
		}
		done(err)
	})))
}

// hasID reports whether id is the message's offset-based id, unique key or original id. Clients differ in the
// address with which they begin the first, so only its log offset counts.
func hasID(v *message.View, id string) bool {
	if strings.HasSuffix(strings.ToUpper(id), fmt.Sprintf("%016X", v.PhyOffset())) {
		return true
	}
	props := v.Properties()
	key := props.Lookup(message.PropUniqueKey)
	if key == nil {
		return false
	}
	firstID := props.Lookup(message.PropOriginMessageID)
	return strings.EqualFold(string(key), id) || strings.EqualFold(string(firstID), id)
}

func offsetID(v *message.View) string {
	return string(message.AppendID(nil, v.StoreHost(), v.PhyOffset()))
}

// appendRetryProps appends the properties that a copy gets in the retry or dead-letter topic.
func appendRetryProps(text []byte, v *message.View, from origin, dead bool) []byte {
	old := v.Properties()
	firstID := cmp.Or(string(old.Lookup(message.PropOriginMessageID)), offsetID(v))
	text = message.AppendProp(text, message.PropRetryTopic, from.topic)
	text = message.AppendProp(text, message.PropOriginMessageID, firstID)
	if from.isClaimed {
		text = rocketmq.AppendClaimed(text)
	}
	if dead {
		key := cmp.Or(string(old.Lookup(message.PropUniqueKey)), firstID)
		text = message.AppendProp(text, message.PropDLQOriginTopic, from.topic)
		text = message.AppendProp(text, message.PropDLQOriginID, key)
	}
	return text
}
