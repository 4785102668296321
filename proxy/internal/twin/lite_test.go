package twin

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/code"
)

// In a program of lite topics, the queue of a step stands for the lite topic with that number.

const litePrefix = "session-"

func liteName(number int) string { return fmt.Sprint(litePrefix, number) }

func liteNumber(name string) int {
	return check.Must(strconv.Atoi(strings.TrimPrefix(name, litePrefix)))
}

func (s *side) liteQueue(number int) string { return rocketmq.LiteQueue(s.topic, liteName(number)) }

// liteConsumer is a lite simple consumer. The members divide the lite topics as others divide queues, because Apache
// picks one of several subscribers by chance.
type liteConsumer struct {
	grpcClient
	isSecond bool
	names    []string // Its subscriptions.
	// synced is side.topicChanges at the time when it last sent them all, or 0 if that has failed.
	synced int
}

func (c *liteConsumer) announce() {
	c.grpcClient.announce()
	c.syncAll()
}

// syncAll is what a client does every 30 s. A change of the parent topic can need that to take effect.
func (c *liteConsumer) syncAll() {
	c.synced = 0
	hasRoute := c.permission&4 != 0 // Apache's proxy would tell no broker, and report success.
	if hasRoute && c.sync(mqv2.LiteSubscriptionAction_COMPLETE_ADD, nil, c.names...) {
		c.synced = c.topicChanges
	}
}

func (c *liteConsumer) sync(action mqv2.LiteSubscriptionAction, start *mqv2.OffsetOption, names ...string) bool {
	status := c.status(&mqv2.SyncLiteSubscriptionRequest{
		Action: action, Topic: resource(c.topic), Group: resource(c.group), LiteTopicSet: names, OffsetOption: start,
	})
	if status != ok {
		c.note("%s %v: %s", action, names, status)
	}
	return status == ok
}

func (c *liteConsumer) add(name string, start *mqv2.OffsetOption) {
	if !slices.Contains(c.names, name) && c.sync(mqv2.LiteSubscriptionAction_PARTIAL_ADD, start, name) {
		c.names = append(c.names, name)
	}
}

func (c *liteConsumer) remove(name string) {
	if i := slices.Index(c.names, name); i >= 0 && c.sync(mqv2.LiteSubscriptionAction_PARTIAL_REMOVE, nil, name) {
		c.names = slices.Delete(c.names, i, i+1)
	}
}

// rebalance names one queue, because a receive reads all subscriptions.
func (c *liteConsumer) rebalance() []int {
	if !c.isReadable() { // It could not empty the lite topics that it gives up.
		return []int{0}
	}
	if c.synced != c.topicChanges {
		c.syncAll()
	}
	for number := range maxQueues {
		isOwn := len(c.running()) == 1 || c.isSecond == (number%2 == 1)
		if isOwn && number < c.readQueues {
			c.add(liteName(number), nil)
		} else if slices.Contains(c.names, liteName(number)) {
			c.allows(endedSubscription)
			c.receive(append(c.readQueue(c, 0, 0), c.readPastDeadLetters(c)...))
			c.remove(liteName(number))
		}
	}
	return []int{0}
}

// poll asks Apache's broker to look at the subscriptions if it has answered with nothing.
func (c *liteConsumer) poll(queue, limit int, wait time.Duration) func() ([]delivery, string, bool) {
	request, again := c.grpcClient.poll(queue, limit, wait), c.grpcClient.poll(queue, limit, wait)
	return func() ([]delivery, string, bool) {
		got, status, more := request()
		if len(got) > 0 || status != ok || wait > 0 || !c.allows(waitingLiteTopic) {
			return got, status, more
		}
		c.must(c.Broker, code.TriggerLiteDispatch, nil, "group", c.group, "clientId", c.id)
		return again()
	}
}

func (c *liteConsumer) disconnect(goodbye bool) {
	if c.allows(waitingLiteTopic) { // Its broker would go on choosing this subscriber.
		c.status(&mqv2.SyncLiteSubscriptionRequest{
			Action: mqv2.LiteSubscriptionAction_COMPLETE_REMOVE, Topic: resource(c.topic), Group: resource(c.group),
		})
	}
	c.grpcClient.disconnect(goodbye)
}

// seek subscribes to a lite topic anew, from an offset on.
func (c *liteConsumer) seek(number int, offset int64) {
	name := liteName(number)
	if !slices.Contains(c.names, name) {
		return
	}
	c.acknowledgeAll()
	c.remove(name)
	offset = min(offset, c.maxOffset(c.liteQueue(number), 0))
	c.add(name, &mqv2.OffsetOption{OffsetType: &mqv2.OffsetOption_Offset{Offset: offset}})
}

// wouldRepeatAsDeadLetter reports whether Apache would append a message to its lite topic once more.
func (s *side) wouldRepeatAsDeadLetter(d delivery, how string) bool {
	s.allows(singleDeadLetter)
	isLastAttempt := how == "retry" && strings.Contains(d.text, "attempt=2")
	isGivenUp := how == "bury" || isLastAttempt
	return s.kind == liteTopics && isGivenUp && strings.Contains(d.text, " at=0/0 ")
}

// postpone puts a new message off several times, as a listener does that returns ConsumeResultSuspend.
func (s *side) postpone(times int) {
	s.do(step{verb: "send", how: "plain", tags: []string{"a"}})
	s.rebalance() // A batch of a lite topic that is being given up would return in a later step, without the discount.
	s.acknowledgeAll()
	s.read(0, 0, nil)
	for ; times > 0 && len(s.unfinished) > 0; times-- {
		epoch, first := s.epoch(), s.unfinished[0]
		isPutOff := func(d delivery) bool { return d.queue == first.queue }
		batch := slices.DeleteFunc(slices.Clone(s.unfinished), func(d delivery) bool { return !isPutOff(d) })
		s.unfinished = slices.DeleteFunc(s.unfinished, isPutOff)
		for _, d := range batch { // Java: LiteFifoConsumeService.
			s.note("%s", d.finish("postpone"))
		}
		s.acknowledgeAll()
		s.hasRetried = true
		s.outlastLease(epoch)
		s.read(0, 0, nil)
		if s.allows(sparedPostponement) {
			s.discount(batch)
		}
	}
	s.acknowledgeAll()
}

// discount takes back the retry that Apache counts when a batch is put off for the first time.
func (s *side) discount(batch []delivery) {
	for _, d := range batch {
		charged := strings.Replace(d.text, "attempt=1", "attempt=2", 1)
		if i := slices.Index(s.notes, charged); i >= 0 {
			s.notes[i] = d.text
		}
		if i := slices.IndexFunc(s.unfinished, func(again delivery) bool { return again.text == charged }); i >= 0 {
			s.unfinished[i].text = d.text
		}
	}
}
