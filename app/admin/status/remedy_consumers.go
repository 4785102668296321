package status

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/remoting/body"
)

// operandsTimeout bounds all questions of askOperands to one broker.
const operandsTimeout = 3 * time.Second

// consumerOperands serves the alerts about consumer groups and topics.
func (s *survey) consumerOperands(c adminext.Condition) operands {
	for _, b := range s.brokers {
		if o := b.asked[caseOf(c)]; o != nil {
			return o
		}
	}
	if c.Name == adminext.QueuesUnreadable {
		return s.queueOperands(c)
	}
	if rocketmq.IsGroupTopic(c.Detail) { // A consumer group cannot unsubscribe from its retries or dead letters.
		return operands{"TOPIC": nil}
	}
	return nil
}

// queueOperands adds read queues and keeps the write queues, so that no sharding key moves.
func (s *survey) queueOperands(c adminext.Condition) operands {
	topic := cmp.Or(c.Detail, c.Subject)
	read := c.Queues
	write := 0
	for _, b := range s.brokers {
		for _, q := range b.queues[topic] {
			read = max(read, int(q.ReadQueueNums))
			write = max(write, int(q.WriteQueueNums))
		}
	}
	if write == 0 {
		return operands{"TOPIC": {topic}}
	}
	return operands{"TOPIC": {topic}, "N": {strconv.Itoa(read)}, "WRITE_QUEUES": {strconv.Itoa(write)}}
}

// caseOf returns what tells a case from others, whichever server reports it.
func caseOf(c adminext.Condition) adminext.Condition {
	return adminext.Condition{Name: c.Name, Subject: c.Subject, Detail: c.Detail}
}

// askOperands asks a broker for the names that its conditions lack. Without an answer, their placeholders stay.
func askOperands(ctx context.Context, client *adminclient.Client, b *brokerReport) {
	ctx, cancel := context.WithTimeout(ctx, operandsTimeout)
	defer cancel()
	b.asked = map[adminext.Condition]operands{}
	b.queues = map[string][]body.QueueData{}
	broker := []adminclient.Broker{b.Broker}
	for _, c := range b.alerts.Conditions {
		switch c.Name {
		case adminext.FilterFails:
			members, err := client.Consumers(ctx, broker, c.Subject)
			if err == nil && members.SubscriptionTable[c.Detail].ExpressionType == "SQL92" {
				b.asked[caseOf(c)] = operands{"FILTER": {members.SubscriptionTable[c.Detail].SubString}}
			}
		case adminext.TransactionUndecided:
			if open, err := client.OpenTransactions(ctx, b.Addr, c.Subject); err == nil && len(open.Messages) > 0 {
				b.asked[caseOf(c)] = operands{"ID": {open.Messages[0].ID}, "PRODUCER": {open.Messages[0].ProducerGroup}}
			}
		case adminext.QueuesUnreadable:
			topic := cmp.Or(c.Detail, c.Subject)
			if _, isKnown := b.queues[topic]; isKnown { // Each of its consumer groups has a case.
				continue
			}
			if route, err := client.Route(ctx, topic); err == nil {
				b.queues[topic] = route.QueueDatas
			}
		case adminext.KeptShareFilling:
			if used, err := client.TopicUsage(ctx, broker, c.Subject); err == nil && used[c.Subject].Kept != nil {
				b.asked[caseOf(c)] = keptOperands(c.Subject, used[c.Subject].Kept)
			}
		}
	}
	askAges(ctx, client, b)
}

// keptOperands leaves the one command that releases the kept messages.
func keptOperands(topic string, k *usage.Kept) operands {
	o := operands{"GROUP": {k.Behind}, "READER": nil, "OTHER_GROUPS": nil, "UNREAD_TOPIC": nil}
	switch {
	case k.Alone || k.Behind == "":
		o["UNREAD_TOPIC"] = []string{topic}
	case k.Others != "":
		o["OTHER_GROUPS"] = []string{k.Others}
	default:
		o["READER"] = []string{k.Behind}
	}
	return o
}
