package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	queues, bodySize, groupsPerClient = 8, 1024, 50
	fillBatch, fillWindow             = 8, 64
	// These are the defaults of Java's clients.
	attempts, sendTimeout          = 3, 3 * time.Second
	heartbeatInterval, pullBackoff = 30 * time.Second, 3 * time.Second
	// holdTime is the mean wait of a pull. With Java's 15 s, idle pulls alone would occupy a small machine.
	holdTime = time.Minute
	// maxWait is the timeout of requests that are not measured.
	maxWait = 3 * time.Minute
)

// call repeats a request until it succeeds, or until its attempts or its time are used up.
func (f *fleet) call(c *remoting.Client, timeout time.Duration, rc code.Request, h header.Appender, data []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		reply, err := c.Call(ctx, f.addr(), rc, h, data)
		if err == nil {
			err = reply.Err()
		}
		if err == nil || attempt == attempts || ctx.Err() != nil {
			return err
		}
	}
}

func (f *fleet) addr() string { return fmt.Sprint("127.0.0.1:", f.port.Load()) }

func (f *fleet) newProperties() string {
	return fmt.Sprintf("KEYS\x01order-%d\x02UNIQ_KEY\x01%032[1]X\x02WAIT\x01true\x02TAGS\x01paid\x02", f.serial.Add(1))
}

// sendHeader returns the header for the nth of all queues, which are counted round and round.
func (f *fleet) sendHeader(n int, properties string) *header.SendMessageRequestV2 {
	return &header.SendMessageRequestV2{
		ProducerGroup: "p", Topic: fmt.Sprint("t", n%f.topics), QueueID: int32(n / f.topics % queues),
		DefaultTopic: "TBW102", BornTimestamp: time.Now().UnixMilli(), Properties: properties,
	}
}

func (f *fleet) fill(perQueue int) {
	c := remoting.NewClient(nil, nil)
	defer c.Close()
	var senders sync.WaitGroup
	var next atomic.Int64
	for range fillWindow {
		senders.Go(func() {
			var batch []byte
			for n := int(next.Add(1)); n <= f.topics*queues*perQueue/fillBatch; n = int(next.Add(1)) {
				batch = batch[:0]
				for range fillBatch {
					batch = message.AppendBatchItem(batch, 0, make([]byte, bodySize), message.Props(f.newProperties()))
				}
				h := f.sendHeader(n, "WAIT\x01true\x02")
				h.Batch = header.Some(true)
				must(f.call(c, maxWait, code.SendBatchMessage, h, batch))
			}
		})
	}
	senders.Wait()
}

// produce begins each send on time, however many are under way.
func (f *fleet) produce() {
	c, data := remoting.NewClient(nil, nil), make([]byte, bodySize)
	last, owed := time.Now(), 0.0
	for now := range time.Tick(5 * time.Millisecond) {
		last, owed = now, owed+now.Sub(last).Seconds()*float64(f.rate.Load())
		f.mu.Lock()
		for p := f.period; owed >= 1; owed-- {
			p.sends.Go(func() { f.send(c, p, data) })
		}
		f.mu.Unlock()
	}
}

func (f *fleet) send(c *remoting.Client, p *period, data []byte) {
	began := time.Now()
	err := f.call(c, sendTimeout, code.SendMessageV2, f.sendHeader(rand.Int(), f.newProperties()), data)
	f.mu.Lock()
	defer f.mu.Unlock()
	p.times = append(p.times, time.Since(began))
	if err != nil {
		p.Failed, p.Failure = p.Failed+1, err.Error()
	}
}

// heartbeat announces one client as a member of a range of consumer groups.
func (f *fleet) heartbeat(c *remoting.Client, first, end, step int) error {
	beat := body.HeartbeatData{ClientID: fmt.Sprint("app", first)}
	for n := first; n < end; n += step {
		consumer := body.ConsumerData{
			GroupName: fmt.Sprint("g", n), ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
			ConsumeFromWhere: body.ConsumeFromFirstOffset,
		}
		for _, topic := range []string{fmt.Sprint("t", n), message.RetryPrefix + consumer.GroupName} {
			all := body.SubscriptionData{Topic: topic, SubString: "*", ExpressionType: "TAG"}
			consumer.SubscriptionDataSet = append(consumer.SubscriptionDataSet, all)
		}
		beat.ConsumerDataSet = append(beat.ConsumerDataSet, consumer)
	}
	return f.call(c, maxWait, code.HeartBeat, nil, fastjson.Marshal(&beat))
}

func (f *fleet) register(first, end int) {
	c := remoting.NewClient(nil, nil)
	defer c.Close()
	for ; first < end; first += groupsPerClient {
		must(f.heartbeat(c, first, min(end, first+groupsPerClient), 1))
	}
}

func (f *fleet) consume(offset int64) {
	for first := 0; first < f.topics; first += 2 * groupsPerClient {
		c, end := remoting.NewClient(nil, nil), min(f.topics, first+2*groupsPerClient)
		must(f.heartbeat(c, first, end, 2))
		go func() {
			for time.Sleep(rand.N(heartbeatInterval)); ; time.Sleep(heartbeatInterval) {
				_ = f.heartbeat(c, first, end, 2) // The next one makes up for it.
			}
		}()
		for n := first; n < end; n += 2 {
			for queue := range int32(queues) {
				go f.pull(c, n, queue, offset)
			}
		}
	}
}

// pull reads one queue for ever. Each request commits what the one before has brought.
func (f *fleet) pull(c *remoting.Client, n int, queue int32, offset int64) {
	for {
		reply, err := c.Call(context.Background(), f.addr(), code.PullMessage, &header.PullMessageRequest{
			ConsumerGroup: fmt.Sprint("g", n), Topic: fmt.Sprint("t", n), QueueID: queue, MaxMsgNums: 32,
			QueueOffset: offset, CommitOffset: offset, Subscription: "*", ExpressionType: "TAG",
			SysFlag:              rocketmq.PullCommit | rocketmq.PullSuspend | rocketmq.PullSubscription,
			SuspendTimeoutMillis: rand.N(2 * holdTime).Milliseconds(),
		}, nil)
		var h header.PullMessageResponse
		if err != nil || reply.Decode(&h) != nil || h.MaxOffset == 0 { // A refusal has no offsets.
			time.Sleep(pullBackoff)
			continue
		}
		offset = h.NextBeginOffset
		if len(reply.Body) > 0 {
			f.mu.Lock()
			f.period.Pulls++
			f.mu.Unlock()
		}
	}
}
