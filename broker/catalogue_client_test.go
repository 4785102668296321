package broker

import (
	"fmt"
	"strings"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// service is one application of the catalogues. Its consumer group and its topic have its name. The topic
// has two queues, and keeps its messages for an hour.
type service struct {
	popBroker // The present master.
	replicas  []*testBroker
	name      string
	minute    int
	instances []*instance
	plan      map[int][]func() // By minute.
}

// instance is a consumer. Each minute it sends a heartbeat to every replica, and then does its work at
// the replica that was the master when it started.
type instance struct {
	*peer
	links []*peer
	s     *service
	data  *body.HeartbeatData
	work  func(*instance)
	next  [2]int64
	ended bool
}

func (s *service) at(minute int, f func()) { s.plan[minute] = append(s.plan[minute], f) }

// produce sends some messages to each queue.
func (s *service) produce(n int) {
	for i := range 2 * n {
		s.client.send(s.name, int32(i%2), "m")
	}
}

func (s *service) define(change func(*body.SubscriptionGroupConfig)) {
	g := meta.DefaultGroup(s.name)
	change(&g)
	s.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, g)
}

func (s *service) decline(attribute string) {
	s.define(func(g *body.SubscriptionGroupConfig) { g.Attributes = map[string]string{"+" + attribute: "false"} })
}

func (s *service) run(consumeType body.ConsumeType, work func(*instance), topics ...string) *instance {
	i := &instance{s: s, work: work}
	for _, b := range s.replicas {
		link := b.connect()
		i.links = append(i.links, link)
		if b == s.testBroker {
			i.peer = link
		}
	}
	i.data = consumerBeat(fmt.Sprint(s.name, len(s.instances)), s.name, topics...)
	i.data.ConsumerDataSet[0].ConsumeType = consumeType
	for queue := range i.next {
		i.next[queue] = max(s.offset(s.name, s.name, int32(queue)), 0)
	}
	s.instances = append(s.instances, i)
	i.step()
	return i
}

func (s *service) listener(work func(*instance)) *instance {
	return s.run(body.ConsumePassively, work, s.name)
}

func (s *service) worker(work func(*instance)) *instance { return s.run(body.ConsumePop, work, s.name) }

func (i *instance) step() {
	if i.ended {
		return
	}
	for _, link := range i.links {
		for len(link.pushed) > 0 {
			<-link.pushed
		}
		link.beat(i.data)
	}
	i.work(i)
}

// subscribe changes the filter of the first topic.
func (i *instance) subscribe(tags string) {
	sub := &i.data.ConsumerDataSet[0].SubscriptionDataSet[0]
	sub.SubString = tags
	sub.SubVersion++
}

func (i *instance) kill() {
	i.ended = true
	for _, link := range i.links {
		link.Close()
	}
}

func (i *instance) shutDown() {
	h := &header.UnregisterClientRequest{ClientID: i.data.ClientID, ConsumerGroup: i.s.name}
	for _, link := range i.links {
		link.ok(code.UnregisterClient, h, nil)
	}
	i.kill()
}

// consume pulls and commits up to n messages of a queue.
func (i *instance) consume(queue, n int32) {
	i.fetch(queue, n)
	i.s.commitOffset(i.s.name, i.s.name, queue, i.next[queue])
}

func (i *instance) fetch(queue, n int32) {
	h := pullRequest(i.s.name, i.s.name, queue, i.next[queue])
	h.MaxMsgNums = n
	if subscriptions := i.data.ConsumerDataSet[0].SubscriptionDataSet; len(subscriptions) > 0 {
		h.Subscription = subscriptions[0].SubString
	}
	var answer header.PullMessageResponse
	if r := i.call(code.PullMessage, h, nil); code.Response(r.Code) != code.NoPermission && r.Decode(&answer) == nil {
		i.next[queue] = answer.NextBeginOffset
	}
}

func (i *instance) receive(invisible time.Duration, options ...popOption) []popDelivery {
	h := popHeader(options...)
	h.ConsumerGroup, h.Topic, h.InvisibleTime = i.s.name, i.s.name, invisible.Milliseconds()
	return i.s.deliveries(i.call(code.PopMessage, h, nil))
}

func (i *instance) acknowledge(list []popDelivery) {
	for _, d := range list {
		h := ackHeader(d.handle)
		h.ConsumerGroup, h.Topic = i.s.name, d.handle.Source.Topic(i.s.name, i.s.name)
		i.ok(code.AckMessage, h, nil)
	}
}

func (i *instance) putOff(d popDelivery, invisible time.Duration, fields ...string) {
	h := changeHeader(d.handle, invisible)
	h.ConsumerGroup, h.Topic = i.s.name, d.handle.Source.Topic(i.s.name, i.s.name)
	i.call(code.ChangeMessageInvisibleTime, rocketmq.WithFields(h, fields...), nil)
}

func doesNothing(*instance) {}

func consumesFirstQueue(i *instance) { i.consume(0, 32) }

func consumesAll(i *instance) {
	i.consume(0, 32)
	i.consume(1, 32)
}

func fetchesAll(i *instance) {
	i.fetch(0, 32)
	i.fetch(1, 32)
}

func acknowledgesAll(i *instance) { i.acknowledge(i.receive(time.Minute)) }

// fromTheFault returns work that changes at faultMinute.
func fromTheFault(before, after func(*instance)) func(*instance) {
	return func(i *instance) {
		if i.s.minute < faultMinute {
			before(i)
		} else {
			after(i)
		}
	}
}

// namesIn returns the names of the conditions about the service.
func (s *service) namesIn(list []adminext.Condition) (names []string) {
	for _, c := range list {
		if c.Subject == s.name {
			names = append(names, strings.TrimPrefix(c.Name, "Castor"))
		}
	}
	return names
}

func (s *service) expect(names string) {
	check.Equal(s.t, s.name, strings.Join(s.namesIn(s.client.conditionsAndRemarks()), " "), names)
}

// missedCount returns the number of messages that the account has for the service.
func (s *service) missedCount() (n int64) {
	reply := s.client.ok(code.GetMissed, nil, &adminext.MissQuery{Group: s.name})
	for _, m := range decode[adminext.Misses](s.t, reply.Body).Misses {
		n += m.Count
	}
	return n
}
