package assignment

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	routeTTL       = 30 * time.Second // Java's loadBalancePollNameServerInterval
	routeTimeout   = time.Second      // for one name server
	staticRouteTTL = time.Second / 10 // A remapping adds physical queues.
	maxRoutes      = 10_000
	maxTopicQueues = 100_000
)

type cachedRoute struct {
	queues  []body.MessageQueue // sorted and immutable
	logical []body.MessageQueue // the queues of a static topic, for consumers that pull
	expires time.Time
}

// queues returns a topic's readable queues, in the order that clients agree on. Those of a static topic
// are logical, except for POP. An LMQ has no route, and its queue is that of this broker.
func (s *Service) queues(topic string, mode body.MessageRequestMode) ([]body.MessageQueue, error) {
	if _, stored := s.Tables.Topic(topic); !stored && s.Topic(topic) != nil {
		return appendQueues(nil, s.Config().BrokerName, topic, 1), nil
	}
	if err := meta.ValidateTopic(topic); err != nil { // This bounds the keys of the route cache.
		return nil, err
	}
	route, err := s.route(topic)
	if route.logical != nil && mode != body.ModePop {
		return route.logical, err
	}
	return route.queues, err
}

func (s *Service) route(topic string) (cachedRoute, error) {
	now := s.Clock.Now()
	s.mu.Lock()
	route, ok := s.routes[topic]
	s.mu.Unlock()
	if ok && now.Before(route.expires) {
		return route, nil
	}
	queues, logical, err := s.fetch(topic)
	if err != nil {
		return cachedRoute{}, err
	}
	if route = (cachedRoute{queues, logical, now.Add(routeTTL)}); logical != nil {
		route.expires = now.Add(staticRouteTTL)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.routes) >= maxRoutes {
		clear(s.routes)
	}
	s.routes[strings.Clone(topic)] = route
	return route, nil
}

// fetch returns the queues by broker name and id. Without a name server, they are the local ones.
func (s *Service) fetch(topic string) (queues, logical []body.MessageQueue, _ error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*routeTimeout)
	defer cancel()
	route, err := cluster.Via(s.Client, routeTimeout, s.NameServers()...).Route(ctx, topic)
	if errors.Is(err, cluster.ErrNoNameServer) {
		if c := s.Topic(topic); c != nil && c.Perm&rocketmq.PermRead != 0 {
			queues = appendQueues(nil, s.Config().BrokerName, topic, c.ReadQueueNums)
		}
	} else if err != nil && cluster.Code(err) != code.TopicNotExist {
		return nil, nil, code.New(code.SystemError, "the queues of topic %s are not known: %v", topic, err)
	}
	for _, shard := range cluster.Shards(route) {
		if len(queues)+int(shard.Readable) <= maxTopicQueues {
			queues = appendQueues(queues, shard.Broker, topic, shard.Readable)
		}
	}
	n, name := cluster.StaticQueues(route)
	return queues, appendQueues(nil, name, topic, min(n, maxTopicQueues)), nil
}

func appendQueues(queues []body.MessageQueue, broker, topic string, n int32) []body.MessageQueue {
	for id := range n {
		queues = append(queues, body.MessageQueue{Topic: topic, BrokerName: broker, QueueID: id})
	}
	return queues
}
