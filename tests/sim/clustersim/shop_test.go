package clustersim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This file has the application of a disaster. Unlike the workload, it never starts over: its consumers keep their
// offsets in memory and go on polling, as the official clients do, whatever happens to the log.

const (
	shopTopic  = "orders"
	shopQueues = 2
	// pullCommits and pullFilters are bits of a pull's sysFlag.
	pullCommits, pullFilters = 1, 4
)

// shopGroups says of each consumer group whether it is a push consumer, which commits in its pulls too.
var shopGroups = map[string]bool{"push": true, "lite": false}

// orders is a set of message bodies.
type orders map[string]bool

var orderSyntax = regexp.MustCompile(`order \d+\.`)

// ordersIn finds the orders in a log, in a pull's answer or in a saved file.
func ordersIn(data []byte) orders {
	found := orders{}
	for _, order := range orderSyntax.FindAll(data, -1) {
		found[string(order)] = true
	}
	return found
}

// without returns the orders that none of the others has, sorted.
func (o orders) without(others ...orders) []string {
	return filter(slices.Sorted(maps.Keys(o)), func(order string) bool {
		return !slices.ContainsFunc(others, func(other orders) bool { return other[order] })
	})
}

type shop struct {
	sim *sim

	mu           sync.Mutex // It guards the fields below.
	sends        int
	acknowledged orders
	received     map[string]orders // The keys are those of shopGroups.
}

// openShop starts the clients. The returned function ends the producers.
func openShop(ctx context.Context, s *sim) (_ *shop, stopSending func()) {
	p := &shop{sim: s, acknowledged: orders{}, received: map[string]orders{}}
	_, err := s.operator.mqadmin("updateTopic -t %s -b %s -r %d -w %[3]d", shopTopic, s.master().addr, shopQueues)
	must(err)
	for _, group := range slices.Sorted(maps.Keys(shopGroups)) {
		_, err := s.operator.mqadmin("updateSubGroup -g %s -b %s", group, s.master().addr)
		must(err)
		p.received[group] = orders{}
		c := &shopConsumer{shopClient: p.newClient(ctx), shop: p, group: group}
		s.helpers.Go(func() { c.run(ctx) })
	}
	producing, cancel := context.WithCancel(ctx)
	routed, stray := p.newClient(ctx), p.newClient(ctx)
	s.workers.Go(s.every(producing, 150*time.Millisecond, func() { p.send(routed.client, routed.master()) }))
	// This producer stands for those with an old route, which a site that is only cut off goes on serving.
	s.workers.Go(s.every(producing, 400*time.Millisecond, func() {
		p.send(stray.client, pick(stray.rng, s.brokers...).addr)
	}))
	return p, func() {
		cancel()
		s.workers.Wait()
	}
}

// send reports whether a new order is acknowledged.
func (p *shop) send(c *client, addr string) bool {
	p.mu.Lock()
	p.sends++
	order := fmt.Sprintf("order %d.", p.sends)
	queue := int32(p.sends % shopQueues)
	id := fmt.Sprintf("%032X", p.sends)
	p.mu.Unlock()
	h := &header.SendMessageRequestV2{
		ProducerGroup: "P", Topic: shopTopic, QueueID: queue, BornTimestamp: time.Now().UnixMilli(),
	}
	h.Properties = string(message.AppendProp(nil, message.PropUniqueKey, id))
	if c.do(addr, code.SendMessageV2, h, []byte(order)) != nil {
		return false
	}
	trace("app", fmt.Sprintf("%s acknowledges %s in queue %d", addr, order, queue))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.acknowledged[order] = true
	return true
}

func (p *shop) acknowledgedSoFar() orders {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.acknowledged)
}

// undelivered returns those of some orders that a consumer group has not received.
func (p *shop) undelivered(all orders) (missing []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, group := range slices.Sorted(maps.Keys(p.received)) {
		for _, order := range all.without(p.received[group]) {
			missing = append(missing, group+": "+order)
		}
	}
	return missing
}

// shopClient keeps a route for some time, and also while the name server has none.
type shopClient struct {
	*client
	rng       *rand.Rand
	addrs     map[int64]string
	routeEnds time.Time
}

func (p *shop) newClient(ctx context.Context) *shopClient {
	c := &shopClient{client: newClient(p.sim.net.Endpoint(clientHost), p.sim.work.AnswerCheck), rng: p.sim.forkRand()}
	context.AfterFunc(ctx, c.Close)
	return c
}

// master returns the address that the route gives for the master.
func (c *shopClient) master() string {
	if time.Now().After(c.routeEnds) {
		if route, err := c.admin.Route(context.Background(), shopTopic); err == nil && len(route.BrokerDatas) > 0 {
			c.addrs = route.BrokerDatas[0].BrokerAddrs
			c.routeEnds = time.Now().Add(between(c.rng, time.Second, 20*time.Second))
		}
	}
	return c.addrs[0]
}

// shopConsumer is the only member of its group.
type shopConsumer struct {
	*shopClient
	shop  *shop
	group string
	// next has the offset of the next pull, and consumed the one to commit.
	next, consumed [shopQueues]int64
}

func (c *shopConsumer) run(ctx context.Context) {
	var beaten, committed time.Time
	for clock.Sleep(ctx, clock.Real{}, between(c.rng, 100*time.Millisecond, 600*time.Millisecond)) {
		addr := c.master()
		if time.Since(beaten) > 20*time.Second {
			beaten = time.Now()
			c.beat(addr)
		}
		for queue := range int32(shopQueues) {
			c.pull(ctx, addr, queue)
		}
		if time.Since(committed) > 5*time.Second {
			committed = time.Now()
			c.commit(addr)
		}
	}
}

func (c *shopConsumer) beat(addr string) {
	kind := map[bool]body.ConsumeType{false: body.ConsumeActively, true: body.ConsumePassively}[shopGroups[c.group]]
	_ = c.do(addr, code.HeartBeat, nil, fastjson.Marshal(&body.HeartbeatData{
		ClientID: c.group + "@1",
		ConsumerDataSet: []body.ConsumerData{{
			GroupName: c.group, ConsumeType: kind, MessageModel: body.Clustering,
			SubscriptionDataSet: []body.SubscriptionData{{Topic: shopTopic, SubString: "*", ExpressionType: "TAG"}},
		}},
	}))
}

func (c *shopConsumer) pull(ctx context.Context, addr string, queue int32) {
	h := &header.PullMessageRequest{
		ConsumerGroup: c.group, Topic: shopTopic, QueueID: queue, QueueOffset: c.next[queue], MaxMsgNums: 32,
		SysFlag: pullFilters, Subscription: "*", ExpressionType: "TAG",
	}
	if shopGroups[c.group] && c.consumed[queue] > 0 {
		h.SysFlag |= pullCommits
		h.CommitOffset = c.consumed[queue]
	}
	limited, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	reply, err := c.Call(limited, addr, code.PullMessage, h, nil)
	answers := []code.Response{code.Success, code.PullNotFound, code.PullRetryImmediately, code.PullOffsetMoved}
	if err != nil || !slices.Contains(answers, code.Response(reply.Code)) {
		return
	}
	var answer header.PullMessageResponse
	must(reply.Decode(&answer))
	got := ordersIn(reply.Body)
	if answer.NextBeginOffset != c.next[queue] {
		trace("app", fmt.Sprintf("%s takes %s from %d to %d in queue %d: %v",
			addr, c.group, c.next[queue], answer.NextBeginOffset, queue, got.without()))
	}
	c.next[queue] = answer.NextBeginOffset
	if len(got) > 0 || shopGroups[c.group] { // A lite pull consumer commits only what its application has polled.
		c.consumed[queue] = answer.NextBeginOffset
	}
	c.shop.mu.Lock()
	defer c.shop.mu.Unlock()
	maps.Copy(c.shop.received[c.group], got)
}

func (c *shopConsumer) commit(addr string) {
	for queue, offset := range c.consumed {
		_ = c.TryOneway(addr, code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{
			ConsumerGroup: c.group, Topic: shopTopic,
			QueueID: header.Some(int32(queue)), CommitOffset: header.Some(offset),
		}, nil)
	}
}
