package groupcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
)

// placement has the queues and permissions that topics are to have, by broker group.
type placement map[string][]body.TopicConfig

func (p placement) add(group string, topic body.TopicConfig, perm int32) {
	topic.Perm = perm
	topic.Attributes = nil // They stay as they are.
	p[group] = append(p[group], topic)
}

// place opens or closes queues, and returns once every name server shows that. A master may change
// meanwhile. held says that the topics' sends are held.
func (t *tool) place(ctx context.Context, o holdOptions, p placement, held bool) error {
	for _, group := range slices.Sorted(maps.Keys(p)) {
		if err := t.retry(ctx, o, func() error {
			addr, err := t.masterOf(ctx, group)
			if err != nil {
				return err
			}
			if err := t.client.PutTopics(ctx, addr, p[group]); err != nil {
				return err
			}
			return adminclient.UntilFailure(ctx, p[group], func(ctx context.Context, topic body.TopicConfig) error {
				return t.checkPlaced(ctx, group, topic, held)
			})
		}); err != nil {
			return err
		}
	}
	return nil
}

func (t *tool) checkPlaced(ctx context.Context, group string, topic body.TopicConfig, held bool) error {
	routes, err := t.routes(ctx, topic.TopicName)
	if err != nil {
		return err
	}
	for i, route := range routes {
		var hidden int32
		if held && !isNoQueues(route.OrderTopicConf) { // Castor's name server hides the permission instead.
			hidden = rocketmq.PermWrite
		}
		if !slices.ContainsFunc(route.QueueDatas, func(q body.QueueData) bool {
			return q.BrokerName == group && (q.Perm^topic.Perm)&rocketmq.PermReadWrite&^hidden == 0
		}) {
			return fmt.Errorf("the name server %s does not show the change of %q on %s",
				t.client.NameServers[i], topic.TopicName, group)
		}
	}
	return nil
}

// putOrderLists replaces the fixed lists of queues of some topics. With an empty one, producers use
// the queues of the route.
func (t *tool) putOrderLists(ctx context.Context, lists map[string]string) (err error) {
	for topic, list := range lists {
		if list == "" {
			err = t.client.DeleteKV(ctx, adminclient.OrderNamespace, topic)
		} else {
			err = t.client.PutKV(ctx, adminclient.OrderNamespace, topic, list)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
