package twin

import (
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// retryQueue stands for the only queue of the group's retry topic.
const retryQueue = -1

// reportTime outlasts the second after which a follower of Castor reports its pulls.
const reportTime = 3 * time.Second

// puller is a push consumer, an orderly one, a broadcasting one or a lite pull consumer. It commits after each
// answer, unless it broadcasts.
type puller struct {
	remotingMember
	mu   sync.Mutex
	next map[int]int64 // By the queues that it reads.
}

func (s *side) place(queue int, more ...any) []any {
	if queue == retryQueue {
		return append(more, "consumerGroup", s.group, "topic", s.retryTopic(), "queueId", 0)
	}
	return append(more, "consumerGroup", s.group, "topic", s.topic, "queueId", queue)
}

func (p *puller) rebalance() (queues []int) {
	p.beatIfDue()
	ids := p.memberIDs(p.client)
	for len(ids) != len(p.running()) && p.followSwitch() {
		ids = p.memberIDs(p.client)
	}
	for queue := range p.readQueues {
		isOwn := len(ids) > 0 && ids[queue%len(ids)] == p.id
		if isOwn || p.kind == broadcast {
			queues = append(queues, queue)
		}
	}
	if p.kind == push && slices.Contains(queues, 0) {
		queues = append(queues, retryQueue)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for queue := range p.next {
		if !slices.Contains(queues, queue) {
			delete(p.next, queue)
			p.unlock(queue)
		}
	}
	if p.kind == orderly {
		queues = p.lock(queues...)
	}
	for _, queue := range queues {
		if _, isRead := p.next[queue]; !isRead {
			p.next[queue] = p.start(queue)
		}
	}
	return queues
}

// start returns where the member begins to read a queue.
func (p *puller) start(queue int) int64 {
	if p.kind == broadcast {
		return 0
	}
	return p.committed(p.client, queue)
}

// committed returns the group's offset in a queue. A member begins at 0 if there is none.
func (s *side) committed(c *remoting.Client, queue int) int64 {
	if reply := s.call(c, s.Broker, code.QueryConsumerOffset, nil, s.place(queue)...); reply.Err() == nil {
		return number(reply, "offset")
	}
	return 0
}

// commit waits for the answer, so that the next step finds the offset.
func (p *puller) commit(c *remoting.Client, queue int, offset int64) {
	if p.kind != broadcast {
		p.call(c, p.Broker, code.UpdateConsumerOffset, nil, p.place(queue, "commitOffset", offset)...)
	}
}

// awaitCommits gives a follower the time to report its pulls. The commits of a member that was sent to the start of
// a recreated topic count only then. A pending reset or a closed queue can keep the offsets apart for good.
func (p *puller) awaitCommits() {
	deadline := time.Now().Add(reportTime)
	for queue, next := range p.next {
		for p.kind != broadcast && p.committed(p.client, queue) != next && time.Now().Before(deadline) {
			time.Sleep(reportTime / 10)
		}
	}
}

// commitOneway is the periodic commit of a client.
func (p *puller) commitOneway(offsets map[int]int64) {
	if p.kind == broadcast {
		return
	}
	for queue, offset := range offsets {
		fields := headerOf(p.place(queue, "commitOffset", offset))
		check.Must(0, p.client.Oneway(p.ctx, p.Broker, code.UpdateConsumerOffset, fields, nil))
	}
	p.memberIDs(p.client) // The broker has read the commits when it answers.
	p.settle()
}

func (p *puller) forgetOffsets() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for queue := range p.next {
		if queue != retryQueue {
			p.next[queue] = 0
		}
	}
}

func (p *puller) lockRequest(queues []int) object {
	set := []object{}
	for _, queue := range queues {
		set = append(set, object{"topic": p.topic, "brokerName": brokerName, "queueId": queue})
	}
	return object{"consumerGroup": p.group, "clientId": p.id, "mqSet": set}
}

func (p *puller) lock(queues ...int) (granted []int) {
	if len(queues) == 0 {
		return nil
	}
	var answer struct{ LockOKMQSet []struct{ QueueID int } }
	reply := p.call(p.client, p.Broker, code.LockBatchMQ, p.lockRequest(queues))
	check.Must(0, json.Unmarshal(check.Must(reply.Body, reply.Err()), &answer))
	for _, queue := range answer.LockOKMQSet {
		granted = append(granted, queue.QueueID)
	}
	slices.Sort(granted)
	return granted
}

func (p *puller) unlock(queues ...int) {
	if p.kind == orderly && len(queues) > 0 {
		check.Must(0, p.call(p.client, p.Broker, code.UnlockBatchMQ, p.lockRequest(queues)).Err())
	}
}

// tryAllLocks is the rebalance of a member that has not yet heard of the other one.
func (p *puller) tryAllLocks() {
	all := []int{0, 1, 2}[:p.readQueues]
	own := slices.Collect(maps.Keys(p.next))
	p.unlock(slices.DeleteFunc(slices.Clone(all), func(queue int) bool { return slices.Contains(own, queue) })...)
	p.note("locked %v", p.lock(all...))
}

func (p *puller) poll(queue, limit int, wait time.Duration) func() ([]delivery, string, bool) {
	client, request := p.client, p.pull(queue, limit, wait)
	return func() ([]delivery, string, bool) {
		a := request()
		if a.isAnswered && wait == 0 { // A read follows a held pull, unless its consumer has stopped.
			p.commit(client, queue, a.next)
		}
		return a.got, a.status, a.isAnswered && a.code != code.PullNotFound
	}
}

// pulled is the outcome of a pull. next is valid if isAnswered is set.
type pulled struct {
	got        []delivery
	status     string
	code       code.Response
	next       int64
	isAnswered bool
}

// pull prepares one request, which its result makes. That of a push consumer commits the offset at which it reads.
func (p *puller) pull(queue, limit int, wait time.Duration) func() pulled {
	client, f, offset := p.client, p.filter, p.next[queue]
	if queue == retryQueue {
		f = "*"
	}
	rc, flags := code.PullMessage, 0
	fields := p.place(queue, "queueOffset", offset, "maxMsgNums", limit, "commitOffset", offset,
		"suspendTimeoutMillis", wait.Milliseconds(), "subVersion", p.version, "expressionType", f.kind())
	if p.kind == litePull {
		rc, flags, fields = code.LitePullMessage, rocketmq.PullSubscription, append(fields, "subscription", f)
	}
	if p.pushes() && p.kind != broadcast && offset > 0 {
		flags |= rocketmq.PullCommit
	}
	if wait > 0 {
		flags |= rocketmq.PullSuspend
	}
	return func() pulled {
		var got []delivery
		reply := p.call(client, p.Broker, rc, nil, append(fields, "sysFlag", flags)...)
		answer := code.Response(reply.Code)
		if queue == retryQueue && answer == code.TopicNotExist { // A client waits for its route in silence.
			return pulled{status: ok}
		}
		switch answer {
		case code.Success, code.PullNotFound, code.PullRetryImmediately, code.PullOffsetMoved:
		default:
			return pulled{status: statusOf(reply)}
		}
		for _, v := range records(reply.Body) {
			if f.passes(string(v.Properties().Lookup(message.PropTags))) {
				got = append(got, delivery{queue, f, p.describe(&v), p.finisher(&v)})
			}
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.next[queue] = number(reply, "nextBeginOffset")
		return pulled{got: got, status: ok, code: answer, next: p.next[queue], isAnswered: true}
	}
}

// giveUp sends a copy to the retry topic, as an orderly consumer does after its last attempt.
func (p *puller) giveUp(v *message.View) string {
	properties := v.Properties().Map()
	delete(properties, "TRAN_MSG")
	maps.Copy(properties, map[string]string{"RETRY_TOPIC": p.topic, "ORIGIN_MESSAGE_ID": "first", "DELAY": "4"})
	var props []byte
	for name, value := range properties {
		props = message.AppendProp(props, name, value)
	}
	fields := append(sendFields(p.retryTopic(), 0, 0, string(props)), "j", 2, "l", 1)
	return statusOf(p.call(p.application, p.Broker, code.SendMessageV2, v.Body(), fields...))
}

// finisher sends a message back. A lite pull consumer never does that.
func (p *puller) finisher(v *message.View) func(string) string {
	return func(how string) string {
		if how == "bury" && p.kind == orderly {
			return p.giveUp(v)
		}
		level, sendsBack := map[string]int{"retry": 1, "bury": -1}[how]
		if !sendsBack || p.kind != push {
			return ""
		}
		return statusOf(p.call(p.application, p.Broker, code.ConsumerSendMsgBack, nil, "group", p.group,
			"offset", v.PhyOffset(), "delayLevel", level, "originMsgId", p.idOf(string(v.Body())),
			"originTopic", p.topic, "unitMode", false, "maxReconsumeTimes", 1))
	}
}
