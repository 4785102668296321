package acting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/castor-mq/castor/broker/internal/consume/pop"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	escapeInterval = 50 * time.Millisecond
	requestTimeout = 3 * time.Second
	// escapeBatch is the number of messages after which the target of a topic is chosen again.
	escapeBatch = 1024
	// escapingTopics bounds the topics that are sent at once, and so the messages in memory.
	escapingTopics = 4
)

// target is the master of another group that takes messages of a topic.
type target struct {
	addr   string
	queues int32
}

func (s *Service) enqueue(at int64, v *message.View) {
	topic := pop.SubscribedTopic(v)
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.outbox[topic]
	if invariant.Enabled && len(list) > 0 {
		last := list[len(list)-1]
		invariant.Check(at > last, "position %d enters the outbox of %s after %d", at, topic, last)
	}
	s.outbox[topic] = append(list, at)
	s.addWaitingLocked(1)
}

func (s *Service) dequeue(topic string, at int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := s.outbox[topic]
	if invariant.Enabled {
		invariant.Check(at == list[0], "position %d leaves the outbox of %s before %d", at, topic, list[0])
	}
	s.outbox[topic] = list[1:]
	s.addWaitingLocked(-1)
}

func (s *Service) addWaitingLocked(n int64) {
	waiting := s.waiting.Add(n)
	if invariant.Enabled {
		var held int64
		for _, list := range s.outbox {
			held += int64(len(list))
		}
		invariant.Check(waiting == held, "%d messages count as waiting, but the outbox holds %d", waiting, held)
	}
}

// Escape implements ha.Progress. A message that cannot escape is tried until the master returns.
func (s *Service) Escape(ctx context.Context, t *journal.Term) error {
	shipper := shipment.NewShipper(clock.Real{})
	defer shipper.Wait()
	sending := make(chan struct{}, escapingTopics)
	step := func(ctx context.Context) (time.Duration, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for topic, positions := range s.outbox {
			if len(positions) > 0 {
				shipper.Start(ctx, topic, func() error {
					sending <- struct{}{}
					defer func() { <-sending }()
					return s.escapeTopic(ctx, topic)
				})
			}
		}
		return escapeInterval, shipper.Err()
	}
	return t.Run(ctx, journal.Job{
		Step: step, OnFork: true, Clock: clock.Real{},
		Log: s.Log.Warn, Failure: "due messages cannot escape to another broker group, and wait",
	})
}

func (s *Service) escapeTopic(ctx context.Context, topic string) error {
	if !s.Config().EnableRemoteEscape {
		return nil
	}
	s.mu.Lock()
	positions := s.outbox[topic]
	s.mu.Unlock()
	to, err := s.findTarget(ctx, topic)
	for _, at := range positions[:min(len(positions), escapeBatch)] {
		if err != nil || ctx.Err() != nil {
			break
		}
		// Abandoning a send that may succeed would make the master deliver the message again.
		if err = s.send(context.WithoutCancel(ctx), to, topic, at); err != nil {
			break
		}
		s.dequeue(topic, at)
		s.escaped.Add(1)
		err = s.side.markEscaped(at)
	}
	return err
}

// findTarget picks one of the other groups in a topic's route.
func (s *Service) findTarget(ctx context.Context, topic string) (target, error) {
	c := s.Config()
	// Each name server is asked, because one that has just started knows no topic.
	route, err := cluster.First(cluster.SplitAddrs(c.NamesrvAddr), func(addr string) (*body.TopicRouteData, error) {
		return cluster.Via(s.Client, requestTimeout, addr).Route(ctx, topic)
	})
	targets := slices.DeleteFunc(cluster.Shards(route), func(other cluster.Shard) bool {
		return other.Broker == c.BrokerName || other.Writable == 0
	})
	if len(targets) == 0 {
		return target{}, cmp.Or(err, errors.New("no other broker group takes messages of the topic"))
	}
	shard := targets[rand.IntN(len(targets))]
	return target{cluster.RouteMasters(route)[shard.Broker], shard.Writable}, nil
}

func (s *Service) send(ctx context.Context, to target, subscribed string, at int64) error {
	e, err := s.side.read(at)
	if err != nil {
		return err
	}
	v := e.record
	c := s.Config()
	h := header.SendMessageRequest{
		ProducerGroup: fmt.Sprintf("InnerProducerGroup_%s_%d", c.BrokerName, c.BrokerId),
		Topic:         string(v.Topic()), DefaultTopic: rocketmq.AutoCreateTopic, DefaultTopicQueueNums: 1,
		SysFlag: v.SysFlag(), Flag: v.Flag(), BornTimestamp: v.BornTimestamp(), Properties: string(v.Properties()),
		ReconsumeTimes: header.Some(v.ReconsumeTimes()), MaxReconsumeTimes: header.Some[int32](math.MaxInt32),
	}
	if h.Topic == subscribed { // A POP retry topic may not exist there yet, and then gets one queue.
		h.QueueID = v.QueueID() % to.queues
	}
	req := cluster.Request{Code: code.SendMessage, Header: &h, Body: v.Body()}
	err = cluster.Via(s.Client, requestTimeout).Do(ctx, to.addr, req)
	switch cluster.Code(err) {
	case code.FlushDiskTimeout, code.FlushSlaveTimeout, code.SlaveNotAvailable:
		return nil // The message is stored, and each further attempt would be delivered too.
	}
	return err
}
