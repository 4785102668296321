package bench

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// popInvisibleMs outlasts the longest load, so that a second delivery is always wrong.
const popInvisibleMs = 3 * 3600 * 1000

func popFlags(f *flag.FlagSet, o *options) {
	warmupFlag(f, o)
	f.IntVar(&o.queues, "queues", 8, "queues of the topic, each with one consumer")
	f.IntVar(&o.batch, "batch", 32, "messages per pop")
	f.Int64Var(&o.fill, "fill", 200_000, "fill the topic with `count` messages first")
	f.StringVar(&o.ack, "ack", "each", "acknowledge \"each\" message, each \"batch\", or \"none\" and stop at the end")
	f.BoolVar(&o.allowRepeats, "allow-repeats", false, "count a repeated delivery as a message instead of failing")
}

func benchPop(ctx context.Context, t *target, o *options) (outcome, error) {
	if o.fill < int64(o.queues) || !slices.Contains([]string{"each", "batch", "none"}, o.ack) {
		return nil, errors.New("--fill is at least one message for each queue, and --ack is each, batch or none")
	}
	bounds, filled, err := fillTopic(ctx, t, o)
	if bounds == nil {
		return filled, err
	}
	if warm, err := runPop(ctx, t, o, bounds, duration(o.warmup)); err != nil || warm.Violations > 0 {
		return warm, err
	}
	return runPop(ctx, t, o, bounds, duration(o.seconds))
}

func runPop(ctx context.Context, t *target, o *options, bounds []queueBounds, limit time.Duration) (*Result, error) {
	ctx, cancel := context.WithTimeout(ctx, limit+adminTimeout)
	defer cancel()
	conn, err := t.connect(ctx)
	if err != nil {
		return nil, err
	}
	start := time.Now()
	total, spent, err := runConsumers(len(bounds), o.pids, func(i int, counts *tally) error {
		c := popConsumer{tally: counts, target: t, options: o, conn: conn, queueID: int32(i)}
		return c.run(ctx, bounds[i], start.Add(limit))
	})
	return total.result(time.Since(start), spent), err
}

// runConsumers runs n consumers to their end, and returns their statistics and the processor time.
func runConsumers(n int, pids []int, run func(i int, counts *tally) error) (tally, cpuTimes, error) {
	total := newTally()
	tallies := make([]tally, n)
	before, err := readCPU(pids)
	if err != nil {
		return total, before, err
	}
	var g errgroup.Group
	for i := range tallies {
		tallies[i] = newTally()
		g.Go(func() error { return run(i, &tallies[i]) })
	}
	failure := g.Wait()
	for i := range tallies {
		total.add(&tallies[i])
	}
	after, err := readCPU(pids)
	return total, after.since(before), cmp.Or(failure, err)
}

// popConsumer consumes one queue. At its end it starts over as a new group.
type popConsumer struct {
	*tally
	target  *target
	options *options
	conn    signedConn
	queueID int32
	group   string
	next    int64 // the offset that must arrive next
}

func (c *popConsumer) run(ctx context.Context, bounds queueBounds, end time.Time) error {
	for pass := 0; time.Now().Before(end); pass++ {
		if pass > 0 && c.options.ack == "none" {
			break
		}
		c.group = fmt.Sprintf("bench-pop-%d-%d", end.UnixMilli(), pass)
		c.next = bounds.first
		for began := time.Now(); c.next < bounds.next && began.Before(end); began = time.Now() {
			handles, err := c.pop(ctx)
			if err == nil && len(handles) > 0 && c.options.ack != "none" {
				err = c.ack(ctx, handles)
			}
			if err != nil {
				return err
			}
			now := time.Now()
			for range handles {
				c.count(now.Sub(began), now)
			}
		}
	}
	return nil
}

func (c *popConsumer) pop(ctx context.Context) (handles []receipt.Handle, _ error) {
	reply, err := c.conn.Call(ctx, code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: c.group, Topic: c.options.topic, QueueID: c.queueID, MaxMsgNums: int32(c.options.batch),
		InvisibleTime: popInvisibleMs,
	}, nil)
	if err != nil || code.Response(reply.Code) == code.PollingTimeout {
		return nil, err
	}
	var h header.PopMessageResponse
	if err := cmp.Or(reply.Err(), reply.Decode(&h)); err != nil {
		return nil, fmt.Errorf("pop messages: %w", err)
	}
	handle := receipt.Handle{
		StartOffset: c.next, PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid,
		BrokerName: cmp.Or(c.target.name, "broker"), QueueID: c.queueID,
	}
	var v message.View
	for rest := reply.Body; len(rest) > 0; rest = rest[v.Size():] {
		if err := v.Parse(rest); err != nil {
			return nil, err
		}
		if c.options.allowRepeats && len(handles) == 0 && v.QueueOffset() < c.next {
			handle.StartOffset = v.QueueOffset()
			c.next = v.QueueOffset()
		}
		handle.Offset = v.QueueOffset()
		if handle.Offset != c.next {
			c.violate("queue %d: popped offset %d instead of %d", c.queueID, handle.Offset, c.next)
			return nil, errors.New(c.first)
		}
		handles = append(handles, handle)
		c.next++
	}
	return handles, nil
}

// ack acknowledges the messages of one pop and waits for the answers.
func (c *popConsumer) ack(ctx context.Context, handles []receipt.Handle) error {
	outcomes := make(ackOutcomes, len(handles))
	requests := len(handles)
	done := outcomes.add
	if c.options.ack == "batch" {
		c.conn.Go(code.BatchAckMessage, nil, c.batchAck(handles), done)
		handles = nil
		requests = 1
	}
	for _, h := range handles {
		c.conn.Go(code.AckMessage, &header.AckMessageRequest{
			ConsumerGroup: c.group, Topic: c.options.topic, QueueID: c.queueID, ExtraInfo: h.String(), Offset: h.Offset,
		}, nil, done)
	}
	return outcomes.await(ctx, requests)
}

// ackOutcomes has room for the answers to the acks of one pop.
type ackOutcomes chan error

func (outcomes ackOutcomes) add(reply *remoting.Reply, err error) {
	if err == nil {
		err = reply.Err()
	}
	outcomes <- err
}

func (outcomes ackOutcomes) await(ctx context.Context, requests int) error {
	for range requests {
		select {
		case err := <-outcomes:
			if err != nil {
				return fmt.Errorf("ack popped messages: %w", err)
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (c *popConsumer) batchAck(handles []receipt.Handle) []byte {
	h := handles[0]
	ack := body.BatchAck{
		ConsumerGroup: c.group, Topic: c.options.topic, Retry: "0", QueueID: c.queueID, StartOffset: h.StartOffset,
		PopTime: h.PopTimeMs, InvisibleTime: h.InvisibleMs, ReviveQueueID: h.ReviveQueue,
	}
	for i := range handles {
		ack.BitSet.Set(i)
	}
	return fastjson.Marshal(&body.BatchAckMessageRequestBody{BrokerName: h.BrokerName, Acks: []body.BatchAck{ack}})
}
