package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ErrNoNameServer is returned when a request needs a name server and none is configured.
var ErrNoNameServer = errors.New("no name server is known")

// secondOpinionTimeout bounds a lookup at a further name server once there is an incomplete answer. It is short,
// because clients wait only three seconds for a route, and the other hosts may still be down.
const secondOpinionTimeout = 500 * time.Millisecond

// SplitAddrs splits a list of addresses at semicolons and spaces.
func SplitAddrs(list string) []string { return strings.Fields(strings.ReplaceAll(list, ";", " ")) }

// CallNameServer is Call for one name server.
func (c *Client) CallNameServer(ctx context.Context, addr string, req Request) (*remoting.Reply, error) {
	r, err := c.Call(ctx, addr, req)
	if refusal, ok := errors.AsType[*ResponseError](err); ok {
		refusal.Addr = ""
	} else if err != nil {
		err = fmt.Errorf("cannot get an answer from the name server: %w", err)
	}
	return r, err
}

// Lookup asks the name servers in turn, beginning with the one that answered last. That a topic or
// a key does not exist is an answer. If none answers, a refusal is preferred to any other error.
// An answer with routeext.IncompleteField counts only if no other name server has a complete one. Among such
// answers, one that knows the topic or the key wins.
func (c *Client) Lookup(ctx context.Context, req Request) (*remoting.Reply, error) {
	var (
		marked    *remoting.Reply // It is the best answer that says that it may be incomplete.
		markedErr error
	)
	failure := ErrNoNameServer
	first := int(c.answered.Load())
	for i := range c.NameServers {
		index := (first + i) % len(c.NameServers)
		r, err := c.CallNameServer(ctx, c.NameServers[index], req)
		if err != nil && Code(err) != code.TopicNotExist && Code(err) != code.QueryNotFound {
			if Code(failure) == 0 {
				failure = err
			}
			continue
		}
		if _, isMarked := r.Ext(routeext.IncompleteField); !isMarked {
			c.answered.Store(int32(index))
			return r, err
		}
		if isBetter := markedErr != nil && err == nil; marked == nil || isBetter {
			c.answered.Store(int32(index))
			marked = r
			markedErr = err
			req.Timeout = secondOpinionTimeout
		}
	}
	if marked != nil {
		return marked, markedErr
	}
	return nil, failure
}

// At returns a client that asks only the given name server.
func (c *Client) At(nameServer string) *Client {
	cfg := c.Config
	cfg.NameServers = []string{nameServer}
	return New(cfg)
}

// ClusterInfo returns all clusters and their brokers.
func (c *Client) ClusterInfo(ctx context.Context) (*body.ClusterInfo, error) {
	return Body[body.ClusterInfo](c.Lookup(ctx, Request{Code: code.GetBrokerClusterInfo}))
}

// Masters returns the address of the master of each broker name, or "" for a name without one.
func (c *Client) Masters(ctx context.Context) (map[string]string, error) {
	info, err := c.ClusterInfo(ctx)
	if err != nil {
		return nil, err
	}
	masters := map[string]string{}
	for name, group := range info.BrokerAddrTable {
		masters[name] = group.BrokerAddrs[0]
	}
	return masters, nil
}

// Members returns the addresses, by broker id, that any name server lists for a group. It asks all
// at once, and fails if none answers.
func (c *Client) Members(ctx context.Context, cluster, name string) (map[int64]string, error) {
	all, _, err := c.MembersAndReach(ctx, cluster, name)
	return all, err
}

// MembersAndReach is Members, and also counts the name servers that have answered or whose port is closed.
func (c *Client) MembersAndReach(ctx context.Context, cluster, name string) (_ map[int64]string, reached int, _ error) {
	h := &header.GetBrokerMemberGroupRequest{ClusterName: cluster, BrokerName: name}
	req := Request{Code: code.GetBrokerMemberGroup, Header: h}
	answers := make([]*body.GetBrokerMemberGroupResponseBody, len(c.NameServers))
	errs := make([]error, len(answers))
	Parallel(c.NameServers, func(i int, addr string) {
		answers[i], errs[i] = Body[body.GetBrokerMemberGroupResponseBody](c.CallNameServer(ctx, addr, req))
	})
	all := map[int64]string{}
	err := errors.Join(errors.New("no name server of namesrvAddr answers"), errors.Join(errs...))
	for i, answer := range answers {
		if answer != nil && answer.BrokerMemberGroup != nil {
			maps.Copy(all, answer.BrokerMemberGroup.BrokerAddrs)
			err = nil
		}
		if errs[i] == nil || errors.Is(errs[i], syscall.ECONNREFUSED) {
			reached++
		}
	}
	return all, reached, err
}

// Route returns the route of a topic.
func (c *Client) Route(ctx context.Context, topic string) (*body.TopicRouteData, error) {
	h := &header.GetRouteInfoRequest{Topic: topic, AcceptStandardJSONOnly: header.Some(true)}
	return Body[body.TopicRouteData](c.Lookup(ctx, Request{Code: code.GetRouteInfoByTopic, Header: h}))
}

// RegisterQueues replaces a broker group's part of a route on one name server, until the group registers a
// change of its topics. A name server of Apache RocketMQ 4 refuses it.
func (c *Client) RegisterQueues(ctx context.Context, topic string, q body.QueueData) error {
	_, err := c.Lookup(ctx, Request{
		Code: code.RegisterTopicInNamesrv, Header: &header.RegisterTopicRequest{Topic: topic},
		Body: body.EncodeRoute(&body.TopicRouteData{QueueDatas: []body.QueueData{q}}, false),
	})
	return err
}

// RouteMasters returns the address of the master of each broker name, or "" for a name without one.
func RouteMasters(route *body.TopicRouteData) map[string]string {
	masters := map[string]string{}
	for _, b := range route.BrokerDatas {
		masters[b.BrokerName] = b.BrokerAddrs[0]
	}
	return masters
}

// Shard counts the queues of a topic that clients may use on one group.
type Shard struct {
	Broker             string
	Readable, Writable int32 // Without a master, no queue is writable.
}

// Shards returns the shards of a route, sorted by broker name. A nil route has none.
func Shards(route *body.TopicRouteData) (shards []Shard) {
	if route == nil {
		return nil
	}
	masters := RouteMasters(route)
	for _, q := range route.QueueDatas {
		s := Shard{Broker: q.BrokerName}
		if q.Perm&rocketmq.PermRead != 0 {
			s.Readable = max(q.ReadQueueNums, 0)
		}
		if q.Perm&rocketmq.PermWrite != 0 && masters[s.Broker] != "" {
			s.Writable = max(q.WriteQueueNums, 0)
		}
		shards = append(shards, s)
	}
	slices.SortFunc(shards, func(a, b Shard) int { return strings.Compare(a.Broker, b.Broker) })
	return shards
}
