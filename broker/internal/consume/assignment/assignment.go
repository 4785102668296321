// Package assignment distributes a topic's queues, on all brokers, among the members of a consumer
// group. It serves clients that leave load balancing to the broker.
//
// Java: QueryAssignmentProcessor.
package assignment

import (
	"slices"
	"sync"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/consume/session"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// Deps holds the dependencies of a Service.
type Deps struct {
	Tables   *state.Tables
	Clock    clock.Clock
	Config   func() *conf.Broker
	Sessions *session.Registry
	// Client calls the name servers, whose addresses NameServers returns.
	Client      *remoting.Client
	NameServers func() []string
	// Topic returns a local topic's configuration, or nil.
	Topic func(name string) *body.TopicConfig
}

// Service computes assignments. It is safe for concurrent use.
type Service struct {
	Deps

	mu     sync.Mutex
	routes map[string]cachedRoute // by topic
}

// New returns a service with an empty route cache.
func New(d Deps) *Service { return &Service{Deps: d, routes: map[string]cachedRoute{}} }

// Assign returns the queues that a client is to consume. It may block on the name servers.
func (s *Service) Assign(
	caller brokerapi.Session, req *body.QueryAssignmentRequestBody,
) ([]body.MessageQueueAssignment, error) {
	mode, shared := s.requestMode(req.Topic, req.ConsumerGroup)
	queues, err := s.queues(req.Topic, mode)
	if err != nil {
		return nil, err
	}
	if req.MessageModel != body.Broadcasting && s.Config().ServerLoadBalancerEnable {
		ids, err := s.Sessions.ConsumerIDs(req.ConsumerGroup, caller)
		if err != nil {
			return nil, err
		}
		if mode == body.ModePop {
			queues = allocateShared(req.StrategyName, req.ClientID, ids, queues, int(shared))
		} else {
			queues = allocate(req.StrategyName, req.ClientID, ids, queues)
		}
	}
	var assignments []body.MessageQueueAssignment
	for _, mq := range queues {
		assignments = append(assignments, body.MessageQueueAssignment{MessageQueue: mq, Mode: mode})
	}
	return assignments, nil
}

// requestMode returns how a group consumes a topic, and with how many other members a POP consumer
// shares its queues. Retry topics are always pulled.
func (s *Service) requestMode(topic, group string) (mode body.MessageRequestMode, shared int32) {
	if message.IsRetryTopic(topic) {
		return body.ModePull, 0
	}
	if stored, ok := s.Tables.RequestMode(topic, group); ok {
		return stored.Mode, stored.PopShareQueueNum
	}
	c := s.Config()
	return body.MessageRequestMode(c.DefaultMessageRequestMode), c.DefaultPopShareQueueNum
}

// allocate returns a client's share of the queues: a contiguous range for AVG, and every n-th queue
// for AVG_BY_CIRCLE. It is empty for other strategies, or if the client is not in sortedIDs.
func allocate(strategy, clientID string, sortedIDs []string, queues []body.MessageQueue) (share []body.MessageQueue) {
	index, ok := slices.BinarySearch(sortedIDs, clientID)
	if !ok {
		return nil
	}
	switch members := len(sortedIDs); strategy {
	case "AVG":
		start := func(i int) int { return i*(len(queues)/members) + min(i, len(queues)%members) }
		return queues[start(index):start(index+1)]
	case "AVG_BY_CIRCLE":
		for i := index; i < len(queues); i += members {
			share = append(share, queues[i])
		}
	}
	return share
}
