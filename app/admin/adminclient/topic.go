package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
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

// IsSystemTopic reports whether the given brokers keep a topic for themselves or for a group.
func IsSystemTopic(name string, brokers []Broker) bool {
	return rocketmq.IsGroupTopic(name) || rocketmq.TopicIs(name, rocketmq.System) ||
		slices.ContainsFunc(brokers, func(b Broker) bool {
			return name == b.Name || strings.TrimSuffix(name, rocketmq.ReplySuffix) == b.Cluster
		})
}

// Topics returns the sorted names of all topics.
func (c *Client) Topics(ctx context.Context) ([]string, error) {
	var names []string
	err := readPages(c, func(h header.Appender) (*remoting.Reply, error) {
		return c.Lookup(ctx, request{Code: code.GetAllTopicListFromNameserver, Header: h})
	}, func(page *body.TopicList) { names = append(names, page.TopicList...) })
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// TopicConfig returns the configuration of a topic on a broker.
func (c *Client) TopicConfig(ctx context.Context, addr, topic string) (*body.TopicConfigAndQueueMapping, error) {
	req := request{Code: code.GetTopicConfig, Header: &header.GetTopicConfigRequest{Topic: topic}}
	return cluster.Body[body.TopicConfigAndQueueMapping](c.Call(ctx, addr, req))
}

// UserTopics returns a broker's topics without the system topics. Retry and dead-letter topics are
// included if groupTopics is set.
func (c *Client) UserTopics(
	ctx context.Context, addr string, groupTopics bool,
) (*body.TopicConfigAndMappingSerializeWrapper, error) {
	req := request{Code: code.GetAllTopicConfig, Timeout: statsTimeout}
	all, err := readTable(c, c.pageCall(ctx, addr, req), addTopics)
	if err != nil {
		return nil, err
	}
	system, err := cluster.Body[body.TopicList](c.Call(ctx, addr, request{Code: code.GetSystemTopicListFromBroker}))
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(all.TopicConfigTable, func(name string, _ body.TopicConfig) bool {
		isUnwanted := rocketmq.IsGroupTopic(name) && !groupTopics
		return slices.Contains(system.TopicList, name) || isUnwanted
	})
	return all, nil
}

// PutTopic creates or updates a topic on a broker. The keys of t.Attributes are changes: "+name"
// sets an attribute and "-name" removes it.
func (c *Client) PutTopic(ctx context.Context, addr string, t *body.TopicConfig) error {
	return c.Do(ctx, addr, request{Code: code.UpdateAndCreateTopic, Header: createTopicRequest(t)})
}

func createTopicRequest(t *body.TopicConfig) *header.CreateTopicRequest {
	var changes []string
	for name, value := range t.Attributes {
		if strings.HasPrefix(name, "+") {
			name += "=" + value
		}
		changes = append(changes, name)
	}
	slices.Sort(changes)
	return &header.CreateTopicRequest{
		Topic: t.TopicName, DefaultTopic: rocketmq.AutoCreateTopic, ReadQueueNums: t.ReadQueueNums,
		WriteQueueNums: t.WriteQueueNums, Perm: t.Perm, TopicFilterType: cmp.Or(t.TopicFilterType, "SINGLE_TAG"),
		TopicSysFlag: header.Some(t.TopicSysFlag), Order: t.Order, Attributes: strings.Join(changes, ","),
	}
}

// maxListed is the number of topics or groups that a broker takes in one request.
const maxListed = 10_000

// PutTopics creates or updates several topics on a broker. Apache's broker drops a whole list, and reports
// success, if one topic in it is unchanged. So it gets only the others.
func (c *Client) PutTopics(ctx context.Context, addr string, topics []body.TopicConfig) error {
	if len(topics) < 2 {
		return c.PutTopicList(ctx, addr, topics)
	}
	if isApache, _ := c.isApache(ctx, addr); isApache { // The list reports a broker that does not answer.
		stored, err := c.UserTopics(ctx, addr, true)
		if err != nil {
			return err
		}
		topics = slices.DeleteFunc(slices.Clone(topics), func(t body.TopicConfig) bool {
			have := stored.TopicConfigTable[t.TopicName]
			return *createTopicRequest(&t) == *createTopicRequest(&have)
		})
	}
	return c.PutTopicList(ctx, addr, topics)
}

// PutTopicList is PutTopics with the requests of Apache's updateTopicList.
func (c *Client) PutTopicList(ctx context.Context, addr string, topics []body.TopicConfig) error {
	for part := range slices.Chunk(topics, maxListed) {
		err := c.Do(ctx, addr, request{
			Code: code.UpdateAndCreateTopicList, Header: &header.CreateTopicListRequest{}, Timeout: statsTimeout,
			Body: fastjson.Marshal(&body.CreateTopicListRequestBody{TopicConfigList: part}),
		})
		if Code(err) == code.RequestCodeNotSupported { // Apache RocketMQ before 5.3.
			err = ForEach(part, func(t body.TopicConfig) error { return c.PutTopic(ctx, addr, &t) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// DeleteTopic is DeleteTopicOn for the roster of a cluster.
func (c *Client) DeleteTopic(ctx context.Context, cluster, topic string) error {
	if cluster == "" {
		return errors.New("the cluster name is empty")
	}
	r, err := c.Roster(ctx, cluster)
	if err != nil {
		return err
	}
	return c.DeleteTopicOn(ctx, r, topic)
}

// DeleteTopicOn deletes a topic from all brokers of a roster and then from the name servers. It changes
// nothing if a group would keep the topic, because the next user of the name would get its messages.
// A fixed list of queues goes first, because a repetition finds only a topic that some broker still has.
// It refuses a topic that a neighbor has too, except that of a consumer group, which each cluster has for itself.
func (c *Client) DeleteTopicOn(ctx context.Context, r *Roster, topic string) error {
	if err := c.checkOwnRoster(r); err != nil {
		return err
	}
	if !rocketmq.IsGroupTopic(topic) {
		if err := c.CheckOwnTopic(ctx, topic); err != nil {
			return err
		}
	}
	scope := TopicScope(topic)
	if len(r.Missing) > 0 && slices.ContainsFunc(r.Masters(), func(b Broker) bool {
		t, err := c.TopicMapping(ctx, b.Addr, topic)
		return err == nil && t.MappingDetail != nil
	}) {
		scope = PerGroup // A returning group would send its outboxes to the next static topic of that name.
	}
	if err := r.RequireAll(scope); err != nil {
		return err
	}
	if err := c.checkUnprotected(ctx, r.Brokers, topic); err != nil {
		return err
	}
	moves, _ := c.Moves(ctx) // One name server is enough.
	_, hasMoved := moves[topic]
	list, err := c.unlistQueues(ctx, r, topic, hasMoved)
	if err != nil {
		return fmt.Errorf("the topic stays, because its fixed list of queues cannot be deleted: %w", err)
	}
	req := request{Code: code.DeleteTopicInBroker, Header: inCluster(&header.DeleteTopicRequest{Topic: topic})}
	err = r.Change(scope, func(master Broker) error {
		// Apache's replicas need a request of their own.
		group := slices.DeleteFunc(slices.Clone(r.Brokers), func(b Broker) bool { return b.Name != master.Name })
		return ForEach(group, func(b Broker) error { return c.Do(ctx, b.Addr, req) })
	})
	if err != nil {
		return c.relistQueues(ctx, topic, list, err)
	}
	for _, cluster := range Clusters(r.Brokers) {
		h := &header.DeleteTopicFromNamesrvRequest{Topic: topic, ClusterName: cluster}
		if err := c.broadcast(ctx, request{Code: code.DeleteTopicInNamesrv, Header: h}); err != nil {
			return &RouteError{err}
		}
	}
	c.forgetMove(ctx, topic, hasMoved)
	return nil
}

// RouteError means that the brokers have deleted a topic, but a name server could not be told.
type RouteError struct{ Err error }

func (e *RouteError) Error() string { return e.Err.Error() }
func (e *RouteError) Unwrap() error { return e.Err }

// inCluster marks a deletion as one for every broker group.
func inCluster(h header.Appender) header.Appender {
	return rocketmq.WithFields(h, adminext.ScopeField, adminext.ClusterScope)
}

// EmptyTopic hides the messages of a topic on each group of a roster that has it, and reports their
// number to emptied.
func (c *Client) EmptyTopic(ctx context.Context, r *Roster, topic string, emptied func(string, int64)) error {
	if err := c.checkUnprotected(ctx, r.Brokers, topic); err != nil {
		return err
	}
	found := false
	req := request{Code: code.EmptyTopic, Header: &header.DeleteTopicRequest{Topic: topic}}
	err := r.Change(PerGroup, func(b Broker) error {
		reply, err := c.Call(ctx, b.Addr, req)
		if Code(err) == code.TopicNotExist {
			return nil
		} else if err != nil {
			return err
		}
		count, err := strconv.ParseInt(string(reply.Body), 10, 64)
		if found = true; err == nil {
			emptied(b.Name, count)
		}
		return err
	})
	if err == nil && !found {
		err = fmt.Errorf("the cluster %s has no topic %q", strings.Join(Clusters(r.Brokers), ", "), topic)
	}
	return err
}

// TopicStats returns the offset range of each queue of a topic.
func (c *Client) TopicStats(ctx context.Context, brokers []Broker, topic string) (*body.TopicStatsTable, error) {
	return c.topicStats(ctx, brokers, &header.GetTopicStatsInfoRequest{Topic: topic})
}

// ListedTopicStats is TopicStats for a list of many topics. See adminext.PerTopicField.
func (c *Client) ListedTopicStats(ctx context.Context, brokers []Broker, topic string) (*body.TopicStatsTable, error) {
	return c.topicStats(ctx, brokers, rocketmq.WithFields(nil, "topic", topic, adminext.PerTopicField, "true"))
}

func (c *Client) topicStats(ctx context.Context, brokers []Broker, h header.Appender) (*body.TopicStatsTable, error) {
	all := &body.TopicStatsTable{OffsetTable: map[body.MessageQueue]body.TopicOffset{}}
	req := request{Code: code.GetTopicStatsInfo, Header: h}
	for _, b := range brokers {
		part, err := cluster.Body[body.TopicStatsTable](c.Call(ctx, b.Addr, req))
		if err != nil {
			return nil, err
		}
		maps.Copy(all.OffsetTable, part.OffsetTable)
		all.TopicPutTps += part.TopicPutTps
	}
	return all, nil
}

// TopicGroups returns the sorted consumer groups that subscribe to a topic or have offsets in it.
func (c *Client) TopicGroups(ctx context.Context, brokers []Broker, topic string) ([]string, error) {
	var groups []string
	req := request{Code: code.QueryTopicConsumeByWho, Header: &header.QueryTopicConsumeByWhoRequest{Topic: topic}}
	for _, b := range brokers {
		list, err := cluster.Body[body.GroupList](c.Call(ctx, b.Addr, req))
		if err != nil {
			return nil, err
		}
		groups = append(groups, list.GroupList...)
	}
	slices.Sort(groups)
	return slices.Compact(groups), nil
}

// TopicMapping is TopicConfig with the mapping, if the topic is static.
func (c *Client) TopicMapping(ctx context.Context, addr, topic string) (*body.TopicConfigAndQueueMapping, error) {
	h := &header.GetTopicConfigRequest{Topic: topic, TopicRequest: header.TopicRequest{Lo: header.Some(true)}}
	req := request{Code: code.GetTopicConfig, Header: h}
	config, err := cluster.Body[body.TopicConfigAndQueueMapping](c.Call(ctx, addr, req))
	if Code(err) != code.RequestCodeNotSupported {
		return config, err
	}
	all, err := c.UserTopics(ctx, addr, true) // Release 4 has only the whole table.
	if err != nil {
		return nil, err
	}
	if found, ok := all.TopicConfigTable[topic]; ok {
		return &body.TopicConfigAndQueueMapping{TopicConfig: found}, nil
	}
	return nil, &ResponseError{Code: code.TopicNotExist, Remark: "no topic " + topic, Addr: addr}
}

// PutStaticTopic gives a broker the configuration and the mapping of a static topic.
func (c *Client) PutStaticTopic(
	ctx context.Context, addr string, t *body.TopicConfig, mapping *body.TopicQueueMappingDetail, force bool,
) error {
	h := createTopicRequest(t)
	h.Force = header.Some(force)
	return c.Do(ctx, addr, request{Code: code.UpdateAndCreateStaticTopic, Header: h, Body: fastjson.Marshal(mapping)})
}
