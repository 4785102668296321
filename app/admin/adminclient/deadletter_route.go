package adminclient

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// retryReaders is what decides whether, and where, a group reads the resent dead letters of one topic.
// Push consumers pull the group's retry topic on any broker. Pops take its messages along with their
// original topic, and so only on the brokers that have that topic.
type retryReaders struct {
	group, topic  string
	home          Broker                        // The broker that has the letters.
	config        *body.SubscriptionGroupConfig // Nil if home has no such group.
	members       *body.ConsumerConnection      // Nil if the group is offline.
	membersErr    error                         // Why members is nil.
	origin, retry *body.TopicRouteData          // Nil if the topic does not exist.
	popsRead      bool                          // The pops of Apache's brokers never read the retry topic.
}

// retryQueues returns the queues from which a group receives the resent letters of a topic. The first
// send creates a queue that does not exist yet.
func (c *Client) retryQueues(ctx context.Context, group, topic string, home Broker) ([]Queue, error) {
	r, err := c.retryReaders(ctx, group, topic, home)
	if err != nil {
		return nil, err
	}
	// The letters of a group that seems offline wait in the retry topic, and count as its lag.
	if err := r.check(); err != nil {
		return nil, err
	}
	return r.queues()
}

func (c *Client) retryReaders(ctx context.Context, group, topic string, home Broker) (_ *retryReaders, err error) {
	r := &retryReaders{group: group, topic: topic, home: home}
	if topic != "" {
		r.origin, err = c.Route(ctx, topic)
		if err != nil && Code(err) != code.TopicNotExist {
			return nil, err
		}
	}
	r.retry, err = c.Route(ctx, message.RetryPrefix+group)
	if err != nil && Code(err) != code.TopicNotExist {
		return nil, err
	}
	_, err = c.DeadLetterCounts(ctx, home.Addr, group)
	r.popsRead = Code(err) != code.RequestCodeNotSupported
	groups, err := c.OneGroup(ctx, home.Addr, group)
	if err != nil {
		return nil, err
	}
	if config, ok := groups[group]; ok || rocketmq.IsLMQGroup(group) {
		r.config = &config
	}
	r.members, r.membersErr = c.Consumers(ctx, append(readableBrokers(r.origin), home), group)
	return r, nil
}

// pulls reports whether the group is online and subscribes to its retry topic.
func (r *retryReaders) pulls() bool {
	return r.members != nil && r.members.SubscriptionTable[message.RetryPrefix+r.group].Topic != ""
}

// ErrNeedsOriginalTopic means that a consumer group receives resent letters only with Resend.ToTopic.
var ErrNeedsOriginalTopic = errors.New("resend to the original topic instead")

// check fails if no consumer would receive the letters.
func (r *retryReaders) check() error {
	online := r.members != nil
	mayPop := online || r.retry == nil // An offline group with a retry topic counts as one that pulls.
	switch {
	case r.config == nil:
		return fmt.Errorf("the consumer group %s does not exist", r.group)
	case r.config.Attributes["lite.bind.topic"] != "":
		return fmt.Errorf("the consumer group %s reads only lite topics, and would not get the dead letters; %w",
			r.group, ErrNeedsOriginalTopic)
	case online && r.members.MessageModel == body.Broadcasting:
		return fmt.Errorf("the consumer group %s broadcasts, and so reads no retries; %w",
			r.group, ErrNeedsOriginalTopic)
	case r.pulls():
		return nil
	case r.topic == "":
		return errNoOrigin
	case online && r.members.ConsumeType == body.ConsumeActively, !r.popsRead && mayPop:
		return fmt.Errorf("the consumer group does not read %s; %w", message.RetryPrefix+r.group, ErrNeedsOriginalTopic)
	case r.popsRead && len(readableBrokers(r.origin)) == 0:
		return fmt.Errorf(
			"the original topic %s is missing or not readable, and no push consumer of the group is online", r.topic)
	case online && r.members.SubscriptionTable[r.topic].Topic == "":
		return fmt.Errorf("the consumers of the group do not subscribe to its topic %s", r.topic)
	}
	return nil
}

// queues chooses a broker that has the original topic, so that the letters also arrive if the group
// changes its protocol. It prefers one that has the retry topic, and then the letters' own.
func (r *retryReaders) queues() (queues []Queue, _ error) {
	name := message.RetryPrefix + r.group
	brokers := readableBrokers(r.origin)
	if i := IndexOf(brokers, r.home.Name); i >= 0 {
		brokers[0], brokers[i] = brokers[i], brokers[0]
	} else if len(brokers) == 0 {
		brokers = []Broker{r.home}
	}
	shards := cluster.Shards(r.retry)
	for _, b := range brokers {
		i := slices.IndexFunc(shards, func(s cluster.Shard) bool { return s.Broker == b.Name })
		if i < 0 && queues == nil {
			queues = []Queue{b.Queue(name, 0)}
		} else if i >= 0 && min(shards[i].Readable, shards[i].Writable) > 0 {
			queues = nil
			for id := range min(shards[i].Readable, shards[i].Writable) {
				queues = append(queues, b.Queue(name, id))
			}
			break
		}
	}
	if queues == nil {
		return nil, fmt.Errorf("%s has no queue that can be both written and read", name)
	}
	return queues, nil
}

// readableBrokers returns the brokers on which consumers read a topic. route may be nil.
func readableBrokers(route *body.TopicRouteData) []Broker {
	if route == nil {
		return nil
	}
	queues := routeQueues(route, "", func(s cluster.Shard) int32 { return min(s.Readable, 1) })
	return slices.DeleteFunc(routeBrokers(route), func(b Broker) bool {
		return !slices.ContainsFunc(queues, func(q Queue) bool { return q.Addr == b.Addr })
	})
}
