package messaging

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/proxy/internal/convert"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	mixedTopic    = "MIXED"
	liteParent    = "LITE"
	priorityTopic = "PRIORITY"
	// maxEndpointBytes bounds the endpoints, which a route repeats for every queue.
	maxEndpointBytes = 2048
	allQueues        = -1
)

// queryRoute names the client's own endpoints as those of every broker.
func (s *Service) queryRoute(c *call, req *mqv2.QueryRouteRequest) (response, error) {
	topic, endpoints, err := s.route(c, req.Topic, req.Endpoints)
	if err != nil {
		return nil, err
	}
	s.noteTopic(c, "", req.Topic.Name)
	if len(topic.Owners) > 0 {
		return &mqv2.QueryRouteResponse{Status: statusOK, MessageQueues: staticQueues(req.Topic, topic, endpoints)}, nil
	}
	answer := &mqv2.QueryRouteResponse{Status: statusOK}
	for _, shard := range topic.Shards {
		for id := range max(shard.Readable, shard.Writable, 1) {
			answer.MessageQueues = append(answer.MessageQueues, queueOf(req.Topic, topic, shard, id, endpoints))
		}
	}
	return answer, nil
}

// staticQueues lists the logical queues of a static topic by id. Each group that only holds older
// messages follows with one queue to read, because consumers pop from the groups that a route names.
func staticQueues(name *mqv2.Resource, t *upstream.Topic, e *mqv2.Endpoints) (queues []*mqv2.MessageQueue) {
	n := int32(len(t.Owners))
	for id, owner := range t.Owners {
		shard := upstream.Shard{Broker: owner}
		if t.Permits(owner, rocketmq.PermRead) {
			shard.Readable = n
		}
		if t.Permits(owner, rocketmq.PermWrite) {
			shard.Writable = n
		}
		queues = append(queues, queueOf(name, t, shard, int32(id), e))
	}
	for _, shard := range t.Shards {
		if shard.Readable > 0 && !slices.Contains(t.Owners, shard.Broker) {
			queue := queueOf(name, t, shard, allQueues, e)
			queue.Permission = mqv2.Permission_READ
			queues = append(queues, queue)
		}
	}
	return queues
}

// queryAssignment gives every member of a group the same list. Members share the load by popping.
func (s *Service) queryAssignment(c *call, req *mqv2.QueryAssignmentRequest) (response, error) {
	if err := convert.CheckNames(req.Topic, req.Group); err != nil {
		return nil, err
	}
	topic, endpoints, err := s.route(c, req.Topic, req.Endpoints)
	if err != nil {
		return nil, err
	}
	group, err := s.groupSettings(c.ctx, req.Group.Name, []string{req.Topic.Name}, false)
	if err != nil {
		return nil, err
	}
	answer := &mqv2.QueryAssignmentResponse{Status: statusOK}
	for _, shard := range topic.Shards {
		for id := range shard.Readable {
			queue := queueOf(req.Topic, topic, shard, id, endpoints)
			answer.Assignments = append(answer.Assignments, &mqv2.Assignment{MessageQueue: queue})
			if !group.ConsumeMessageOrderly || convert.BoundTopic(group) != "" {
				queue.Id = allQueues
				break
			}
		}
	}
	if len(answer.Assignments) == 0 {
		return nil, errNotReadable(req.Topic.Name)
	}
	s.noteTopic(c, req.Group.Name, req.Topic.Name)
	return answer, nil
}

func (s *Service) route(c *call, name *mqv2.Resource, e *mqv2.Endpoints) (*upstream.Topic, *mqv2.Endpoints, error) {
	if err := convert.CheckTopic(name); err != nil {
		return nil, nil, err
	}
	if len(e.GetAddresses()) == 0 {
		e = convert.Endpoints(c.metadata(":authority"))
	}
	if e == nil || proto.Size(e) > maxEndpointBytes {
		return nil, nil, mqv2.Code_ILLEGAL_ACCESS_POINT.Errorf(
			"the endpoints are missing or longer than %d bytes", maxEndpointBytes)
	}
	topic, err := s.Cluster.Topic(c.ctx, name.Name, false)
	if err == nil && topic.Type == priorityTopic && c.rejectsPriority() {
		topic = &upstream.Topic{
			Type:   mqv2.MessageType_NORMAL.String(),
			Shards: topic.Shards, Permitted: topic.Permitted, Owners: topic.Owners, Route: topic.Route,
		}
	}
	return topic, e, err
}

// rejectsPriority reports whether the client is a Java client before 5.2. It fails on a route or an
// assignment that lists the type PRIORITY (MessageType.fromProtobuf), although it can consume such messages.
func (c *call) rejectsPriority() bool {
	version := c.metadata("x-mq-client-version")
	before52 := strings.HasPrefix(version, "5.0.") || strings.HasPrefix(version, "5.1.")
	return before52 && c.language() == code.Java
}

func queueOf(
	name *mqv2.Resource, t *upstream.Topic, shard upstream.Shard, id int32, e *mqv2.Endpoints,
) *mqv2.MessageQueue {
	queue := &mqv2.MessageQueue{
		Topic: name, Id: id, Permission: mqv2.Permission_NONE, Broker: &mqv2.Broker{Name: shard.Broker, Endpoints: e},
		AcceptMessageTypes: []mqv2.MessageType{mqv2.MessageType(mqv2.MessageType_value[t.Type])},
	}
	if t.Type == mixedTopic { // Older clients reject a route that lists PRIORITY.
		queue.AcceptMessageTypes = []mqv2.MessageType{
			mqv2.MessageType_NORMAL, mqv2.MessageType_FIFO, mqv2.MessageType_DELAY, mqv2.MessageType_TRANSACTION,
		}
	}
	switch {
	case id < shard.Readable && id < shard.Writable:
		queue.Permission = mqv2.Permission_READ_WRITE
	case id < shard.Readable:
		queue.Permission = mqv2.Permission_READ
	case id < shard.Writable:
		queue.Permission = mqv2.Permission_WRITE
	}
	return queue
}

// groupSettings reads a consumer group from a broker of its topics. An unknown group has defaults.
func (s *Service) groupSettings(
	ctx context.Context, name string, topics []string, fresh bool,
) (*body.SubscriptionGroupConfig, error) {
	brokers := s.Cluster.BrokersOf(ctx, topics...)
	if len(brokers) == 0 {
		brokers = s.Cluster.Brokers()
	}
	if len(brokers) == 0 {
		return nil, errors.New("no broker is known to ask for the consumer group")
	}
	group, err := s.Cluster.ConsumerGroup(ctx, s.Cluster.FirstHealthy(brokers), name, fresh)
	if upstream.HasCode(err, code.SubscriptionGroupNotExist) {
		group = new(body.SubscriptionGroupConfig)
		err = nil
		group.SetDefaults()
	}
	return group, err
}
