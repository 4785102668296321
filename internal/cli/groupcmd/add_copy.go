package groupcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// copySettings writes the plan to the target, but leaves the ordered topics closed to sends.
func (t *tool) copySettings(ctx context.Context, p *addPlan) error {
	return t.client.WriteSettings(ctx, adminclient.Update{
		Have: p.target, Want: p.changes, Offsets: p.offsets,
		Closed: func(topic string) bool { return p.ordered[topic] != "" },
		Warn:   func(key adminclient.Key, warning string) { t.printf("%s: %s\n", key, warning) },
	})
}

// openOrdered lets the target take the sends of the ordered topics, and waits until every name
// server knows of it. The target's master may have changed during the hold.
func (t *tool) openOrdered(ctx context.Context, p *addPlan, o holdOptions) error {
	var topics []body.TopicConfig
	for name := range p.ordered {
		if topic, ok := p.topic(name); ok {
			topic.Attributes = nil // copySettings has written them.
			topics = append(topics, topic)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	written := false
	return t.awaitSteady(ctx, o, "", func() (string, error) {
		if !written {
			if err := t.writeOrdered(ctx, p, topics); err != nil {
				return "", err
			}
			written = true
		}
		return "", adminclient.UntilFailure(ctx, topics, func(ctx context.Context, topic body.TopicConfig) error {
			routes, err := t.routes(ctx, topic.TopicName)
			for i := 0; err == nil && i < len(routes); i++ {
				if !slices.ContainsFunc(routes[i].QueueDatas, func(q body.QueueData) bool {
					return q.BrokerName == p.target.Name && q.Perm|rocketmq.PermWrite == topic.Perm|rocketmq.PermWrite
				}) {
					err = fmt.Errorf("%s is not yet in every route of the ordered topics", p.target.Name)
				}
			}
			return err
		})
	})
}

func (t *tool) writeOrdered(ctx context.Context, p *addPlan, topics []body.TopicConfig) error {
	addr, err := t.masterOf(ctx, p.target.Name)
	if err != nil {
		return err
	}
	err = t.client.PutTopics(ctx, addr, topics)
	for _, topic := range topics {
		if list := p.orderList(topic.TopicName); err == nil && list != "" {
			err = t.client.PutKV(ctx, adminclient.OrderNamespace, topic.TopicName, list)
		}
	}
	return err
}
