package convert

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	defaultLiteQuota = 2000
	// liteQuotaMargin lets a client that has passed a lowered quota keep its subscriptions.
	liteQuotaMargin = 300
)

// BoundTopic returns the parent whose lite topics a group consumes. It is empty for an ordinary group.
func BoundTopic(group *body.SubscriptionGroupConfig) string {
	return group.Attributes["lite.bind.topic"]
}

// IsWildcard reports whether the members of a group get lite topics without subscribing to each.
func IsWildcard(group *body.SubscriptionGroupConfig) bool {
	_, wildcard := group.Attributes["lite.sub.wildcard"]
	return wildcard
}

// liteQuota returns the number of lite topics to which one client of a group may subscribe.
func liteQuota(group *body.SubscriptionGroupConfig) int32 {
	n, err := strconv.ParseInt(group.Attributes["lite.sub.client.quota"], 10, 64)
	if err != nil {
		return defaultLiteQuota
	}
	return int32(min(max(n, -1), math.MaxInt32))
}

// checkLiteTopic applies the brokers' rule, with the statuses and the words of Apache's proxy.
func checkLiteTopic(name string, limits *conf.ProxyMessaging) error {
	switch failure := mqv2.Code_ILLEGAL_LITE_TOPIC; {
	case strings.TrimSpace(name) == "":
		return failure.Errorf("lite topic cannot be the char sequence of whitespace, or empty")
	case len(name) > int(limits.MaxLiteTopicSize):
		return failure.Errorf("lite topic exceed the max size %d (maxLiteTopicSize)", limits.MaxLiteTopicSize)
	case strings.ContainsFunc(name, rocketmq.IllegalInLiteName):
		return failure.Errorf(
			"lite topic can only contain alphanumeric characters, hyphens(-), and underscores(_): %q", name)
	}
	return nil
}

// CheckModel refuses a lite consumer in an ordinary group, the reverse, and a parent that is not the group's.
func CheckModel(consumer *body.ConsumerData, group *body.SubscriptionGroupConfig) error {
	switch lite, bound := consumer.MessageModel == body.LiteSelective, BoundTopic(group) != ""; {
	case lite && !bound:
		return mqv2.Code_ILLEGAL_CONSUMER_GROUP.Errorf(
			"regular group cannot use LITE mode: %s has no attribute lite.bind.topic", consumer.GroupName)
	case bound && !lite:
		return mqv2.Code_ILLEGAL_CONSUMER_GROUP.Errorf("lite group must use LITE mode: %s", consumer.GroupName)
	case lite:
		for _, sub := range consumer.SubscriptionDataSet {
			if err := CheckBinding(consumer.GroupName, group, sub.Topic); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckBinding refuses a parent to which a group is not bound.
func CheckBinding(name string, group *body.SubscriptionGroupConfig, parent string) error {
	if bound := BoundTopic(group); bound != parent {
		return mqv2.Code_ILLEGAL_TOPIC.Errorf(
			"lite group %s is expected to bind topic %s, but actual is %s: see lite.bind.topic", name, bound, parent)
	}
	return nil
}

// LiteChange validates and translates a change of subscriptions. The client's id is not set.
func LiteChange(
	req *mqv2.SyncLiteSubscriptionRequest, group *body.SubscriptionGroupConfig, limits *conf.ProxyMessaging,
) (change body.LiteSubscriptionDTO, err error) {
	change = body.LiteSubscriptionDTO{
		Action: mqv2.LiteSubscriptionAction_name[int32(req.Action)], Group: req.Group.GetName(),
		Topic: req.Topic.GetName(), LiteTopicSet: append([]string{}, req.LiteTopicSet...), Version: req.GetVersion(),
	}
	if change.Action == "" {
		return change, mqv2.Code_BAD_REQUEST.Errorf("unknown LiteSubscriptionAction: %d", req.Action)
	}
	if err := CheckBinding(change.Group, group, change.Topic); err != nil {
		return change, err
	}
	if quota := liteQuota(group); len(req.LiteTopicSet)-liteQuotaMargin > int(quota) {
		return change, mqv2.Code_LITE_SUBSCRIPTION_QUOTA_EXCEEDED.Errorf(
			"lite subscription quota exceeded: %d (lite.sub.client.quota)", quota)
	}
	if req.Action == mqv2.LiteSubscriptionAction_PARTIAL_ADD {
		for _, name := range req.LiteTopicSet {
			if err := checkLiteTopic(name, limits); err != nil {
				return change, err
			}
		}
	}
	if req.OffsetOption != nil {
		change.OffsetOption, err = offsetOption(req.OffsetOption)
	}
	return change, err
}

func offsetOption(o *mqv2.OffsetOption) (option *body.OffsetOption, _ error) {
	switch kind := o.OffsetType.(type) {
	case *mqv2.OffsetOption_Policy_:
		if mqv2.OffsetOption_Policy_name[int32(kind.Policy)] != "" {
			option = &body.OffsetOption{Type: "POLICY", Value: int64(kind.Policy)}
		}
	case *mqv2.OffsetOption_Offset:
		option = &body.OffsetOption{Type: "OFFSET", Value: kind.Offset}
	case *mqv2.OffsetOption_TailN:
		option = &body.OffsetOption{Type: "TAIL_N", Value: kind.TailN}
	case *mqv2.OffsetOption_Timestamp:
		option = &body.OffsetOption{Type: "TIMESTAMP", Value: kind.Timestamp}
	}
	if option == nil || option.Value < 0 {
		return nil, mqv2.Code_BAD_REQUEST.Errorf("the offset option is empty, unknown or negative: {%v}", o)
	}
	return option, nil
}

// litePosition returns the lite topic of its parent that holds a record and the offset in it, or an empty name.
func litePosition(v *message.View) (name string, offset int64) {
	rocketmq.EachLMQ(v, func(queue []byte, at int64) {
		if parent, lite, ok := rocketmq.SplitLiteQueue(string(queue)); ok && name == "" && parent == string(v.Topic()) {
			name = lite
			offset = at
		}
	})
	return name, offset
}

// ParseLitePop is ParsePop for lite topics. The records have their parent's queue and offset.
func ParseLitePop(h *header.PopLiteMessageResponse, data []byte, broker string) ([]Delivery, error) {
	list, err := ParseRecords(data)
	counts := strings.Split(h.OrderCountInfo, ";") // Each is a number, or like "0 qo0%120 2".
	for i := range list {
		d := &list[i]
		name, offset := litePosition(&d.Record)
		if name == "" {
			return nil, fmt.Errorf("the broker has answered a lite pop with the message %s, which has no lite topic",
				MessageID(&d.Record))
		}
		d.OffsetDelta = offset - d.Record.QueueOffset()
		d.Retries = 0
		d.Handle = Handle{LogOffset: d.Record.PhyOffset(), LiteTopic: validText([]byte(name)), Handle: receipt.Handle{
			PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid, BrokerName: broker,
			Offset: offset,
		}}.String()
		if len(counts) == len(list) {
			n, _ := strconv.ParseUint(counts[i][strings.LastIndexByte(counts[i], ' ')+1:], 10, 30) // Otherwise 0.
			d.Retries = int32(n)
		}
	}
	return list, err
}
