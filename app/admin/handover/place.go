package handover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/body"
)

// Placement has the queues and permissions that topics are to have, by broker group.
type Placement map[string][]body.TopicConfig

// Add gives a topic a permission on a broker group.
func (p Placement) Add(group string, topic body.TopicConfig, perm int32) {
	topic.Perm = perm
	topic.Attributes = nil // They stay as they are.
	p[group] = append(p[group], topic)
}

// Place opens or closes queues, and returns once every name server shows that. A master may change
// meanwhile. held says that the topics' sends are held.
func (run *Runner) Place(ctx context.Context, o Options, p Placement, held bool) error {
	for _, group := range slices.Sorted(maps.Keys(p)) {
		hurries := o.lacksNames
		if err := run.Retry(ctx, o, func() error {
			addr, err := run.MasterOf(ctx, group)
			if err != nil {
				return err
			}
			if hurries {
				hurries = false // A broker that is only slow gets its time in the next attempt.
				err = run.putAndRegister(ctx, adminclient.Broker{Name: group, Addr: addr}, p[group])
			} else {
				err = run.Client.PutTopics(ctx, addr, p[group])
			}
			if err != nil {
				return err
			}
			return adminclient.UntilFailure(ctx, p[group], func(ctx context.Context, topic body.TopicConfig) error {
				return run.checkPlaced(ctx, group, topic, held)
			})
		}); err != nil {
			return err
		}
	}
	return nil
}

// putAndRegister is PutTopics beside a name server that may hang. Apache's broker then stores a change at once,
// but each registration delays the next by registerBrokerTimeoutMills, 24 s.
func (run *Runner) putAndRegister(ctx context.Context, b adminclient.Broker, topics []body.TopicConfig) error {
	limited, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := run.Client.PutTopics(limited, b.Addr, topics); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return adminclient.UntilFailure(ctx, topics, func(ctx context.Context, t body.TopicConfig) error {
		if stored, err := run.Client.TopicMapping(ctx, b.Addr, t.TopicName); err != nil || stored.Perm != t.Perm {
			return fmt.Errorf("%s does not show the change of %q", b.Name, t.TopicName)
		}
		for _, addr := range run.Client.NameServers { // Place checks the routes.
			_ = run.Client.At(addr).RegisterQueues(ctx, t.TopicName, body.QueueData{
				BrokerName: b.Name, ReadQueueNums: t.ReadQueueNums, WriteQueueNums: t.WriteQueueNums,
				Perm: t.Perm, TopicSysFlag: t.TopicSysFlag,
			})
		}
		return nil
	})
}

func (run *Runner) checkPlaced(ctx context.Context, group string, topic body.TopicConfig, held bool) error {
	routes, err := run.Routes(ctx, topic.TopicName)
	if err != nil {
		return err
	}
	for i, route := range routes {
		var hidden int32
		if held && !routeext.IsNoQueues(route.OrderTopicConf) { // Castor's name server hides the permission instead.
			hidden = rocketmq.PermWrite
		}
		if !slices.ContainsFunc(route.QueueDatas, func(q body.QueueData) bool {
			return q.BrokerName == group && (q.Perm^topic.Perm)&rocketmq.PermReadWrite&^hidden == 0
		}) {
			return fmt.Errorf("the name server %s does not show the change of %q on %s",
				run.Client.NameServers[i], topic.TopicName, group)
		}
	}
	return nil
}

// PutOrderLists calls adminclient.Client.PutOrderList for some topics.
func (run *Runner) PutOrderLists(ctx context.Context, lists map[string]string) error {
	for topic, list := range lists {
		if err := run.Client.PutOrderList(ctx, topic, list); err != nil {
			return err
		}
	}
	return nil
}

// IsWritable reports whether a permission allows sends.
func IsWritable(perm int32) bool { return perm&rocketmq.PermWrite != 0 }

// TakesSends reports whether a topic has a writable queue.
func TakesSends(t body.TopicConfig) bool { return IsWritable(t.Perm) && t.WriteQueueNums > 0 }
