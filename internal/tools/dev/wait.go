package dev

import (
	"context"
	"fmt"
	"time"

	"github.com/castor-mq/castor/internal/clock"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const pollInterval = 5 * time.Millisecond

// AwaitSet waits until the SyncStateSet has n members.
func (c *Cluster) AwaitSet(ctx context.Context, client *remoting.Client, n int) error {
	for ; ctx.Err() == nil; clock.Sleep(ctx, clock.Real{}, pollInterval) {
		for _, addr := range c.Controllers {
			var info body.BrokerReplicasInfo
			r, err := client.Call(ctx, addr, code.ControllerGetSyncStateData, nil, fastjson.Marshal([]string{Group}))
			if err != nil || r.Err() != nil || fastjson.Unmarshal(r.Body, &info) != nil {
				continue
			}
			if len(info.ReplicasInfoTable[Group].InSyncReplicas) == n {
				return nil
			}
		}
	}
	return fmt.Errorf("the SyncStateSet did not reach %d members; see the log in %s", n, c.options.Dir)
}

// Master waits until the name server has a master other than previous, and returns its address.
func (c *Cluster) Master(ctx context.Context, client *remoting.Client, previous string) (string, error) {
	// In the routes of other topics, id 0 can be the group address or a replica.
	h := header.GetRouteInfoRequest{Topic: "rmq_sys_SYNC_BROKER_MEMBER_" + Group}
	for ; ctx.Err() == nil; clock.Sleep(ctx, clock.Real{}, pollInterval) {
		var route body.TopicRouteData
		r, err := client.Call(ctx, c.Names, code.GetRouteInfoByTopic, &h, nil)
		if err != nil || r.Err() != nil || fastjson.Unmarshal(r.Body, &route) != nil {
			continue
		}
		for _, group := range route.BrokerDatas {
			if addr, ok := group.BrokerAddrs[0]; ok && addr != previous {
				return addr, nil
			}
		}
	}
	return "", fmt.Errorf("the name server has no master; see the log in %s", c.options.Dir)
}
