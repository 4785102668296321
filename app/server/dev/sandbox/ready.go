package sandbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const pollInterval = 2 * time.Millisecond

// await repeats a check until it passes, and otherwise returns the last error that ctx has not caused.
// A refusal of the sandbox's user is final.
func await(ctx context.Context, what string, check func() error) error {
	var last error
	for ; ctx.Err() == nil && cluster.Code(last) != code.NoPermission; clock.Pause(ctx, pollInterval) {
		err := check()
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			last = err
		}
	}
	return fmt.Errorf("waiting for %s: %w", what, errors.Join(last, ctx.Err()))
}

// awaitMaster returns a master other than previous, once it takes sends with so many replicas in sync.
func (s *Sandbox) awaitMaster(ctx context.Context, previous string, replicas int) (master string, _ error) {
	client := cluster.Via(s.client, 0)
	err := await(ctx, "a master", func() (err error) {
		if master, err = s.servers.Master(ctx, s.client, previous); err != nil {
			return err
		}
		if len(s.servers.Controllers) > 0 {
			if err := s.checkSet(ctx, master, replicas); err != nil {
				return err
			}
		}
		status, err := client.BrokerStatus(ctx, master)
		if err != nil {
			return err
		}
		if status.NotReady != "" || !status.Active {
			return fmt.Errorf("the broker at %s is not ready: %q", master, status.NotReady)
		}
		return nil
	})
	return master, err
}

// checkSet verifies that the controller names master, and that so many running replicas are in sync.
func (s *Sandbox) checkSet(ctx context.Context, master string, replicas int) error {
	info, err := cluster.Via(s.client, 0).Replicas(ctx, s.servers.Controllers, dev.Group)
	if err != nil {
		return err
	}
	running := slices.DeleteFunc(info.InSyncReplicas, func(r body.ReplicaIdentity) bool {
		b := s.servers.Broker(r.BrokerAddress)
		return b == nil || b == s.killed
	})
	if info.MasterAddress != master || len(running) < replicas {
		return fmt.Errorf("the sandbox's broker group is not ready: %d of %d replicas are in sync with %q",
			len(running), replicas, info.MasterAddress)
	}
	return nil
}

// define creates the topics and the ordered consumer groups.
func (s *Sandbox) define(ctx context.Context, master string, topics []topic, orderedGroups []string) error {
	client := cluster.Via(s.client, cluster.NoTimeout)
	for _, t := range topics {
		h := &header.CreateTopicRequest{
			Topic: t.name, DefaultTopic: rocketmq.AutoCreateTopic, ReadQueueNums: t.queues, WriteQueueNums: t.queues,
			Perm: rocketmq.PermReadWrite, TopicFilterType: "SINGLE_TAG",
			Attributes: "+" + schema.MessageType + "=" + t.messageType,
		}
		if err := client.Do(ctx, master, cluster.Request{Code: code.UpdateAndCreateTopic, Header: h}); err != nil {
			return fmt.Errorf("create topic %s: %w", t.name, err)
		}
	}
	for _, name := range orderedGroups {
		var group body.SubscriptionGroupConfig
		group.SetDefaults()
		group.GroupName = name
		group.ConsumeMessageOrderly = true
		request := cluster.Request{Code: code.UpdateAndCreateSubscriptionGroup, Body: fastjson.Marshal(&group)}
		if err := client.Do(ctx, master, request); err != nil {
			return fmt.Errorf("create consumer group %s: %w", name, err)
		}
	}
	return nil
}

// awaitRoutes waits until a name server or a proxy routes each topic with all its queues.
func (s *Sandbox) awaitRoutes(ctx context.Context, addr string, topics []topic) error {
	client := cluster.Via(s.client, 0, addr)
	// Every broker has this topic, so the server is also asked if there is no other.
	for _, t := range slices.Concat([]topic{{name: rocketmq.SelfTestTopic, queues: 1}}, topics) {
		err := await(ctx, "the route of "+t.name, func() error {
			route, err := client.Route(ctx, t.name)
			complete := func(q body.QueueData) bool { return q.WriteQueueNums == t.queues }
			if err == nil && !slices.ContainsFunc(route.QueueDatas, complete) {
				return fmt.Errorf("the topic's route does not have %d queues yet", t.queues)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
