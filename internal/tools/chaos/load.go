package chaos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/clock"
	remote "github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	loadTopic      = "ChaosTopic"
	consumerGroup  = "chaos-readers"
	bodySize       = 100
	commitInterval = 5 * time.Millisecond
)

// load runs the measured producers and a committer of offsets. Each producer owns a queue and
// repeats a number until it is acknowledged, so the queue must hold all numbers in order.
type load struct {
	cluster *cluster
	master  atomic.Pointer[string]
	meter   meter
	cancel  context.CancelFunc
	workers sync.WaitGroup

	// The workers own these fields until stop returns.
	acked     []int // By queue.
	commitErr error
}

// startLoad starts the producers, each of which pauses after an acknowledgement.
func startLoad(ctx context.Context, c *cluster, producers int, pause time.Duration) (*load, error) {
	l := &load{cluster: c, acked: make([]int, producers)}
	first := c.brokers[0].addr
	l.master.Store(&first)
	l.findMaster(ctx)
	if err := l.createTopic(ctx, loadTopic, producers); err != nil {
		return nil, err
	}
	var group body.SubscriptionGroupConfig
	group.SetDefaults()
	group.GroupName = consumerGroup
	create := request{Code: code.UpdateAndCreateSubscriptionGroup, Body: fastjson.Marshal(&group)}
	if err := l.do(ctx, create); err != nil {
		return nil, fmt.Errorf("create the consumer group: %w", err)
	}
	ctx, l.cancel = context.WithCancel(ctx)
	for queue := range int32(producers) {
		l.workers.Go(func() { l.produce(ctx, queue, pause) })
	}
	l.workers.Go(func() { l.commitErr = l.commitOffsets(ctx) })
	return l, nil
}

// stop may be called more than once.
func (l *load) stop() {
	l.cancel()
	l.workers.Wait()
}

// findMaster directs further requests to the master that the controllers name.
func (l *load) findMaster(ctx context.Context) {
	if group, err := l.cluster.groupState(ctx); err == nil && group.MasterAddress != "" {
		l.master.Store(&group.MasterAddress)
	}
}

// call sends a request to the master, and looks for the master again if that fails.
func (l *load) call(ctx context.Context, r request) (*remoting.Reply, error) {
	reply, err := l.cluster.ask(requestTimeout).Call(ctx, *l.master.Load(), r)
	if err != nil {
		l.findMaster(ctx)
	}
	return reply, err
}

func (l *load) do(ctx context.Context, r request) error {
	_, err := l.call(ctx, r)
	return err
}

// createTopic creates a topic and waits for its route.
func (l *load) createTopic(ctx context.Context, topic string, queues int) error {
	h := header.CreateTopicRequest{
		Topic: topic, DefaultTopic: rocketmq.AutoCreateTopic, Perm: 6, TopicFilterType: "SINGLE_TAG",
		ReadQueueNums: int32(queues), WriteQueueNums: int32(queues),
	}
	err := retry(ctx, func() error { return l.do(ctx, request{Code: code.UpdateAndCreateTopic, Header: &h}) })
	if err != nil {
		return fmt.Errorf("create topic %s: %w", topic, err)
	}
	return retry(ctx, func() error {
		_, err := l.cluster.writeQueues(ctx, topic)
		return err
	})
}

// send sends a message that carries a number. A delayed one has the first delay level.
func (l *load) send(ctx context.Context, topic string, queue int32, number int, delayed bool) error {
	properties := message.AppendProp(nil, message.PropTags, "t")
	if delayed {
		properties = message.AppendProp(properties, message.PropDelay, "1")
	}
	h := header.SendMessageRequest{
		ProducerGroup: "chaos", Topic: topic, DefaultTopic: rocketmq.AutoCreateTopic, DefaultTopicQueueNums: 4,
		QueueID:       queue,
		BornTimestamp: time.Now().UnixMilli(), Properties: string(properties),
	}
	data := make([]byte, bodySize)
	binary.BigEndian.PutUint64(data, uint64(number))
	send := request{Code: code.SendMessage, Header: &h, Body: data}
	_, err := remote.Header[header.SendMessageResponse](l.call(ctx, send))
	return err
}

func numberOf(data []byte) int { return int(binary.BigEndian.Uint64(data)) }

func (l *load) committedOffset(ctx context.Context, topic string, queue int32) (int64, error) {
	h := header.QueryConsumerOffsetRequest{ConsumerGroup: consumerGroup, Topic: topic, QueueID: queue}
	query := request{Code: code.QueryConsumerOffset, Header: &h}
	response, err := remote.Header[header.QueryConsumerOffsetResponse](l.call(ctx, query))
	return response.Offset, err
}

func (l *load) produce(ctx context.Context, queue int32, pause time.Duration) {
	for ctx.Err() == nil {
		if err := l.send(ctx, loadTopic, queue, l.acked[queue], false); err != nil {
			l.meter.fail(err.Error())
			clock.Sleep(ctx, clock.Real{}, pollInterval)
			continue
		}
		l.acked[queue]++
		l.meter.ack()
		clock.Sleep(ctx, clock.Real{}, pause)
	}
}

// commitOffsets commits growing offsets and returns an error if one goes back.
func (l *load) commitOffsets(ctx context.Context) error {
	committed := make([]int64, len(l.acked))
	for next := int64(1); ctx.Err() == nil; next++ {
		for queue := range int32(len(committed)) {
			h := header.UpdateConsumerOffsetRequest{
				ConsumerGroup: consumerGroup, Topic: loadTopic,
				QueueID: header.Some(queue), CommitOffset: header.Some(next),
			}
			if l.do(ctx, request{Code: code.UpdateConsumerOffset, Header: &h}) == nil {
				committed[queue] = next
			}
			if got, err := l.committedOffset(ctx, loadTopic, queue); err == nil && got < committed[queue] {
				return fmt.Errorf("the offset of queue %d went back from %d to %d at %s",
					queue, committed[queue], got, time.Now().Format(time.StampMilli))
			}
		}
		clock.Sleep(ctx, clock.Real{}, commitInterval)
	}
	return nil
}

// audit compares the content of the queues with the acknowledgements. The load must be stopped.
func (l *load) audit(ctx context.Context) (v verdict, err error) {
	for queue, acked := range l.acked {
		stored := ledger{keys: 1, acked: acked}
		_, readErr := l.cluster.readQueue(ctx, *l.master.Load(), loadTopic, int32(queue), func(data []byte) {
			stored.deliveries = append(stored.deliveries, delivery{number: numberOf(data)})
		})
		err = errors.Join(err, readErr)
		stored.audit(&v, nil)
	}
	return v, errors.Join(err, l.commitErr)
}
