package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	requestTimeout = 3 * time.Second  // The default send timeout of official clients.
	queryTimeout   = time.Second      // For the name server and the controllers.
	settleTimeout  = 60 * time.Second // For a cluster to reach an expected state.
)

const consumerGroup = string(workload.Prompt)

type request = remote.Request

// ask returns a client whose requests have the given timeout.
func (c *cluster) ask(timeout time.Duration) *adminclient.Client {
	return adminclient.New(remote.Config{Transport: c.client, Timeout: timeout, NameServers: []string{c.namesrv.addr}})
}

func (c *cluster) call(ctx context.Context, addr string, r request) error {
	return c.ask(requestTimeout).Do(ctx, addr, r)
}

// elect makes a replica the master, as mqadmin electMaster does.
func (c *cluster) elect(ctx context.Context, controller *process, id int64) error {
	c.timeline.endTerm()
	defer c.timeline.endTerm()
	h := &header.ElectMasterRequest{
		ClusterName: clusterName, BrokerName: groupName, BrokerID: id,
		DesignateElect: true, InvokeTime: time.Now().UnixMilli(),
	}
	return c.call(ctx, controller.quorumAddr, request{Code: code.ControllerElectMaster, Header: h})
}

// writeQueues returns the length of the list over which a client would hash ordering keys now.
func (c *cluster) writeQueues(ctx context.Context, topic string) (count int, err error) {
	route, err := c.ask(queryTimeout).Route(ctx, topic)
	for _, shard := range remote.Shards(route) {
		count += int(shard.Writable)
	}
	if err == nil && count == 0 {
		err = fmt.Errorf("the route of %s has no master", topic)
	}
	return count, err
}

// readQueue visits all messages of a queue and returns their number. A gap in the offsets is an error.
func (c *cluster) readQueue(ctx context.Context, addr, topic string, id int32, visit func([]byte)) (int64, error) {
	queue := adminclient.Broker{Name: groupName, Addr: addr}.Queue(topic, id)
	next := adminclient.PullOptions{Limit: 32, Group: consumerGroup}
	for {
		result, err := c.ask(requestTimeout).Pull(ctx, queue, next)
		if err != nil {
			return 0, fmt.Errorf("read queue %d of %s at offset %d: %w", id, topic, next.Offset, err)
		}
		if len(result.Messages) == 0 {
			return next.Offset, nil
		}
		for _, m := range result.Messages {
			if m.Record.QueueOffset() != next.Offset {
				return 0, fmt.Errorf("queue %d of %s lacks offset %d", id, topic, next.Offset)
			}
			next.Offset++
			visit(m.Record.Body())
		}
	}
}

// retry calls try until it succeeds. It returns the last error after settleTimeout or if ctx ends.
func retry(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	return clock.Retry(ctx, pollInterval, try)
}
