package dev

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
)

const pollInterval = 5 * time.Millisecond

// AwaitSet waits until the SyncStateSet has n members.
func (c *Cluster) AwaitSet(ctx context.Context, client *remoting.Client, n int) error {
	for ; ctx.Err() == nil; clock.Pause(ctx, 10*pollInterval) {
		info, err := cluster.Via(client, 0).Replicas(ctx, c.Controllers, Group)
		if err == nil && len(info.InSyncReplicas) == n {
			return nil
		}
	}
	return fmt.Errorf("the SyncStateSet did not reach %d members; see the log in %s", n, c.options.Dir)
}

// ReplicaIDs returns the id that the controllers have given to each broker, by its address. Ids
// follow the order of registration, which can differ from that of the starts.
func (c *Cluster) ReplicaIDs(ctx context.Context) (map[string]int64, error) {
	client := remoting.NewClient(nil, nil)
	defer client.Close()
	for ; ctx.Err() == nil; clock.Pause(ctx, pollInterval) {
		info, _ := cluster.Via(client, 0).Replicas(ctx, c.Controllers, Group) // A failure lists no replica.
		ids := map[string]int64{}
		for _, replica := range slices.Concat(info.InSyncReplicas, info.NotInSyncReplicas) {
			ids[replica.BrokerAddress] = replica.BrokerID
		}
		if len(ids) == len(c.Brokers) {
			return ids, nil
		}
	}
	return nil, fmt.Errorf("not all brokers have registered with the controllers; see the log in %s", c.options.Dir)
}

// awaitReady waits until a broker reports that it is ready. A replica learns a little after the
// controllers that it is in the SyncStateSet.
func (c *Cluster) awaitReady(ctx context.Context, client *remoting.Client, s *Server) error {
	for ; ctx.Err() == nil; clock.Pause(ctx, 10*pollInterval) {
		if info, err := cluster.Via(client, 0).BrokerStatus(ctx, s.Addr); err == nil && info.NotReady == "" {
			return nil
		}
	}
	return fmt.Errorf("the broker at %s did not become ready; see the log in %s", s.Addr, c.options.Dir)
}

// Master waits until the name server has a master other than previous, and returns its address.
func (c *Cluster) Master(ctx context.Context, client *remoting.Client, previous string) (string, error) {
	// In the routes of other topics, id 0 can be the group address or a replica.
	const topic = rocketmq.MemberPrefix + Group
	for ; ctx.Err() == nil; clock.Pause(ctx, pollInterval) {
		route, err := cluster.Via(client, 0, c.Names).Route(ctx, topic)
		if err != nil {
			continue
		}
		if addr := cluster.RouteMasters(route)[Group]; addr != "" && addr != previous {
			return addr, nil
		}
	}
	return "", fmt.Errorf("the name server has no master; see the log in %s", c.options.Dir)
}
