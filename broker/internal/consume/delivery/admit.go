package delivery

import (
	"fmt"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Java makes these checks in a different order for each kind of request, and a client sees the first
// refusal. So each rule and its remark are here, and the order is the caller's.

// maxAttemptIDLen bounds the attempt id, which is stored. Clients send a UUID.
const maxAttemptIDLen = 256

// Forbid returns a NO_PERMISSION error. Only the reply to a pull states the reason.
func Forbid(reason brokerapi.ForbiddenType, format string, args ...any) error {
	return &brokerapi.ForbiddenError{Type: reason, Remark: fmt.Sprintf(format, args...)}
}

// UnknownTopic returns the error of a consumer's request for a missing topic.
func UnknownTopic(name string) error {
	return code.New(code.TopicNotExist, "topic[%s] not exist, apply first please!%s", meta.Clip(name), meta.FAQ)
}

// IllegalQueue returns the error of a consumer's request for a queue that a topic does not have.
func IllegalQueue(rc code.Response, call *brokerapi.Call, topic *body.TopicConfig, id int32) error {
	return code.New(rc, "queueId[%d] is illegal, topic:[%s] topicConfig.readQueueNums:[%d] consumer:[%s]",
		id, topic.TopicName, topic.ReadQueueNums, call.Peer)
}

// CheckEnabled refuses a consumer group that is disabled.
func CheckEnabled(group *body.SubscriptionGroupConfig) error {
	if !group.ConsumeEnable {
		return Forbid(brokerapi.GroupForbidden, "subscription group no permission, %s", group.GroupName)
	}
	return nil
}

// CheckGroup refuses a consumer group that is disabled, or forbidden to read a topic.
func CheckGroup(catalog *meta.Catalog, group *body.SubscriptionGroupConfig, topic string) error {
	err := CheckEnabled(group)
	if err == nil && !catalog.Readable(group.GroupName, topic) {
		return Forbid(brokerapi.SubscriptionForbidden,
			"the consumer group[%s] is forbidden for topic[%s]", group.GroupName, topic)
	}
	return err
}

// CheckBroker refuses a pop from a broker that may not be read.
func (e *Env) CheckBroker() error {
	if c := e.Config(); c.BrokerPermission&rocketmq.PermRead == 0 {
		return code.New(code.NoPermission, "the broker[%s] pop message is forbidden", c.BrokerIP1)
	}
	return nil
}

// CheckLease checks what a request would store in a lease. The limit of the invisible time is that of
// Java, which keeps invisible messages in its timer store.
func (e *Env) CheckLease(attemptID string, invisibleMs int64) error {
	switch limit := 1000 * int64(e.Config().TimerMaxDelaySec); {
	case len(attemptID) > maxAttemptIDLen:
		return code.New(code.InvalidParameter, "attemptId is longer than %d bytes", maxAttemptIDLen)
	case invisibleMs > limit:
		return code.New(code.SystemError,
			"invisibleTime is %d ms, but timerMaxDelaySec allows %d ms", invisibleMs, limit)
	}
	return nil
}
