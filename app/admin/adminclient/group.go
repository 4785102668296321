package adminclient

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// Groups returns the configuration of all consumer groups on a broker.
func (c *Client) Groups(ctx context.Context, addr string) (*body.SubscriptionGroupWrapper, error) {
	req := request{Code: code.GetAllSubscriptionGroupConfig}
	return readTable(c, c.pageCall(ctx, addr, req), addGroups)
}

// OneGroup returns a table with the consumer group of a name, which is empty if the broker lacks that group. Only
// Castor's broker spares itself the others. Apache's request for one group is of no use, because it would create it.
func (c *Client) OneGroup(ctx context.Context, addr, name string) (map[string]body.SubscriptionGroupConfig, error) {
	call := c.pageCall(ctx, addr, request{Code: code.GetAllSubscriptionGroupConfig})
	all, err := readTable(c, func(h header.Appender) (*remoting.Reply, error) {
		return call(rocketmq.WithFields(h, adminext.OneGroupField, name))
	}, addGroups)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(all.SubscriptionGroupTable, func(other string, _ body.SubscriptionGroupConfig) bool {
		return other != name
	})
	return all.SubscriptionGroupTable, nil
}

// MayHaveGroup reports whether one of some brokers has a consumer group, or cannot say.
func (c *Client) MayHaveGroup(ctx context.Context, brokers []Broker, name string) bool {
	return slices.ContainsFunc(brokers, func(b Broker) bool {
		table, err := c.OneGroup(ctx, b.Addr, name)
		return err != nil || len(table) > 0
	})
}

// UserGroups is Groups without the groups of servers and tools.
func (c *Client) UserGroups(ctx context.Context, addr string) (*body.SubscriptionGroupWrapper, error) {
	all, err := c.Groups(ctx, addr)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(all.SubscriptionGroupTable, func(name string, _ body.SubscriptionGroupConfig) bool {
		return rocketmq.IsSystemGroup(name)
	})
	return all, nil
}

// GroupNames returns the sorted names of the consumer groups of all broker groups that are running.
func (c *Client) GroupNames(ctx context.Context) ([]string, error) {
	brokers, err := c.OneBrokerPerGroup(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, b := range brokers {
		groups, err := c.Groups(ctx, b.Addr)
		if err != nil {
			return nil, err
		}
		names = slices.AppendSeq(names, maps.Keys(groups.SubscriptionGroupTable))
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// PutGroup creates or updates a consumer group on a broker.
func (c *Client) PutGroup(ctx context.Context, addr string, group *body.SubscriptionGroupConfig) error {
	return c.Do(ctx, addr, request{Code: code.UpdateAndCreateSubscriptionGroup, Body: fastjson.Marshal(group)})
}

// PutGroups creates or updates several consumer groups on a broker.
func (c *Client) PutGroups(ctx context.Context, addr string, groups []body.SubscriptionGroupConfig) error {
	for part := range slices.Chunk(groups, maxListed) {
		data := fastjson.Marshal(&body.SubscriptionGroupList{GroupConfigList: part})
		req := request{Code: code.UpdateAndCreateSubscriptionGroupList, Body: data, Timeout: statsTimeout}
		err := c.Do(ctx, addr, req)
		if Code(err) == code.RequestCodeNotSupported { // Apache RocketMQ before 5.3.
			err = ForEach(part, func(g body.SubscriptionGroupConfig) error { return c.PutGroup(ctx, addr, &g) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DeleteGroup deletes a consumer group on a broker. Castor deletes its retry topics with its offsets.
func (c *Client) DeleteGroup(ctx context.Context, addr, group string, removeOffsets bool) error {
	h := &header.DeleteSubscriptionGroupRequest{GroupName: group, CleanOffset: removeOffsets}
	return c.Do(ctx, addr, request{Code: code.DeleteSubscriptionGroup, Header: h})
}

// DeleteGroupInCluster is DeleteGroup as part of a deletion on every broker group.
func (c *Client) DeleteGroupInCluster(ctx context.Context, addr, group string, removeOffsets bool) error {
	h := &header.DeleteSubscriptionGroupRequest{GroupName: group, CleanOffset: removeOffsets}
	return c.Do(ctx, addr, request{Code: code.DeleteSubscriptionGroup, Header: inCluster(h)})
}

// CheckGroupDeletion fails if a consumer group may not be deleted from a roster, or if one of its broker
// groups would keep it.
func (c *Client) CheckGroupDeletion(r *Roster, group string, scope Scope) error {
	if rocketmq.IsSystemGroup(group) {
		return fmt.Errorf("the consumer group %q belongs to a server or a tool", group)
	}
	return cmp.Or(c.checkOwnRoster(r), r.RequireAll(scope))
}

// Consumers returns the online members of a group by client id. It fails if there is none.
func (c *Client) Consumers(ctx context.Context, brokers []Broker, group string) (*body.ConsumerConnection, error) {
	h := &header.GetConsumerConnectionListRequest{ConsumerGroup: group}
	req := request{Code: code.GetConsumerConnectionList, Header: h}
	return cluster.First(brokers, func(b Broker) (*body.ConsumerConnection, error) {
		members, err := cluster.Body[body.ConsumerConnection](c.Call(ctx, b.Addr, req))
		if err != nil {
			return nil, err
		}
		if len(members.ConnectionSet) == 0 {
			return nil, &ResponseError{
				Code: code.ConsumerNotOnline, Remark: "the consumer group[" + group + "] not online", Addr: b.Addr,
			}
		}
		slices.SortFunc(members.ConnectionSet, byClientID)
		return members, nil
	})
}

// HasMembers reports whether a broker lists members of a group. Unlike Consumers, it needs only the right to consume.
func (c *Client) HasMembers(ctx context.Context, brokers []Broker, group string) bool {
	h := &header.GetConsumerListByGroupRequest{ConsumerGroup: group}
	return slices.ContainsFunc(brokers, func(b Broker) bool {
		return c.Do(ctx, b.Addr, request{Code: code.GetConsumerListByGroup, Header: h}) == nil // No member is an error.
	})
}

// Visit joins a consumer group on a broker and leaves it again. If the group was created automatically and is new,
// the broker then counts it as thrown away.
func (c *Client) Visit(ctx context.Context, addr, group, clientID string) error {
	beat := &body.HeartbeatData{ClientID: clientID, ConsumerDataSet: []body.ConsumerData{{
		GroupName: group, ConsumeType: body.ConsumeActively, MessageModel: body.Clustering,
		ConsumeFromWhere: body.ConsumeFromFirstOffset,
	}}}
	if err := c.Do(ctx, addr, request{Code: code.HeartBeat, Body: fastjson.Marshal(beat)}); err != nil {
		return err
	}
	h := &header.UnregisterClientRequest{ClientID: clientID, ConsumerGroup: group}
	return c.Do(ctx, addr, request{Code: code.UnregisterClient, Header: h})
}

func byClientID(a, b body.Connection) int { return strings.Compare(a.ClientID, b.ClientID) }

// RunningInfo asks a consumer for its state, through the first broker that can reach it.
func (c *Client) RunningInfo(
	ctx context.Context, brokers []Broker, group, clientID string, stacks bool,
) (*body.ConsumerRunningInfo, error) {
	h := &header.GetConsumerRunningInfoRequest{ConsumerGroup: group, ClientID: clientID, JstackEnable: stacks}
	req := request{Code: code.GetConsumerRunningInfo, Header: h, Timeout: statsTimeout}
	return cluster.First(brokers, func(b Broker) (*body.ConsumerRunningInfo, error) {
		return cluster.Body[body.ConsumerRunningInfo](c.Call(ctx, b.Addr, req))
	})
}

// QueueOwners returns the client id of the consumer that holds each queue. It omits consumers that
// do not report their state, and is empty for a group that is offline.
func (c *Client) QueueOwners(
	ctx context.Context, brokers []Broker, group string,
) (map[body.MessageQueue]string, error) {
	owners := map[body.MessageQueue]string{}
	members, err := c.Consumers(ctx, brokers, group)
	if Code(err) == code.ConsumerNotOnline {
		return owners, nil
	}
	if err != nil {
		return nil, err
	}
	for _, m := range members.ConnectionSet {
		if info, err := c.RunningInfo(ctx, brokers, group, m.ClientID, false); err == nil {
			for q := range info.MqTable {
				owners[q] = m.ClientID
			}
		}
	}
	return owners, ctx.Err()
}

// Producers returns the online members of a producer group by client id.
func (c *Client) Producers(ctx context.Context, brokers []Broker, group string) ([]body.Connection, error) {
	h := &header.GetProducerConnectionListRequest{ProducerGroup: group}
	req := request{Code: code.GetProducerConnectionList, Header: h}
	return cluster.First(brokers, func(b Broker) ([]body.Connection, error) {
		members, err := cluster.Body[body.ProducerConnection](c.Call(ctx, b.Addr, req))
		if err != nil {
			return nil, err
		}
		slices.SortFunc(members.ConnectionSet, byClientID)
		return members.ConnectionSet, nil
	})
}

// AllProducers returns the producers that are connected to a broker.
func (c *Client) AllProducers(ctx context.Context, addr string) (*body.ProducerTableInfo, error) {
	return cluster.Body[body.ProducerTableInfo](c.Call(ctx, addr, request{Code: code.GetAllProducerInfo}))
}

// SetRequestMode switches a group between pulling and popping a topic on a broker.
func (c *Client) SetRequestMode(ctx context.Context, addr string, mode *body.SetMessageRequestModeRequestBody) error {
	return c.Do(ctx, addr, request{Code: code.SetMessageRequestMode, Body: fastjson.Marshal(mode)})
}

// ExportPopRecords makes a Java broker move its POP state from RocksDB into its CommitLog.
func (c *Client) ExportPopRecords(ctx context.Context, addr string) error {
	return c.Do(ctx, addr, request{Code: code.PopRollback})
}
