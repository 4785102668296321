package dev

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	demoTopic    = "DevTopic"
	demoMessages = 6
	demoPause    = 150 * time.Millisecond
	demoTimeout  = time.Minute
)

type demo struct {
	cluster *Cluster
	client  *remoting.Client
	out     *log.Logger
	start   time.Time
}

// Demonstrate runs a producer and a consumer, kills the master between two messages and restarts
// it. It prints each step, and fails unless all messages arrive in order.
func (c *Cluster) Demonstrate(ctx context.Context, out io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, demoTimeout)
	defer cancel()
	client := remoting.NewClient(nil, nil)
	defer client.Close()
	if err := c.AwaitSet(ctx, client, Replicas); err != nil {
		return err
	}
	d := &demo{cluster: c, client: client, out: log.New(out, "", 0), start: time.Now()}
	first, err := d.send(ctx, 1) // This creates the topic.
	if err != nil {
		return err
	}
	consumed := make(chan error, 1)
	go func() { consumed <- d.consume(ctx, first) }()
	killed, err := d.produce(ctx)
	if err != nil {
		cancel()
	}
	if err := errors.Join(err, <-consumed); err != nil {
		return err
	}
	if err := c.StartAgain(killed); err != nil {
		return err
	}
	if err := c.AwaitSet(ctx, client, Replicas); err != nil {
		return err
	}
	for _, b := range c.Brokers {
		if err := c.awaitReady(ctx, client, b); err != nil {
			return err
		}
	}
	d.printf("cluster", "restarted the killed broker; all %d replicas are in sync", Replicas)
	d.out.Printf("\nAll %d messages arrived, in order. These two clients look up the master for each request;\n"+
		"docs/develop/guarantees.md says what official clients see.", demoMessages)
	return nil
}

func (d *demo) printf(actor, format string, args ...any) {
	d.out.Printf("%5d ms  %-9s %s", time.Since(d.start).Milliseconds(), actor, fmt.Sprintf(format, args...))
}

// produce sends the messages after the first, and kills the master halfway.
func (d *demo) produce(ctx context.Context) (killed *Server, err error) {
	for number := 2; number <= demoMessages; number++ {
		clock.Pause(ctx, demoPause)
		if number == demoMessages/2+1 {
			master, err := d.cluster.Master(ctx, d.client, "")
			if err != nil {
				return nil, err
			}
			d.printf("cluster", "KILLING THE MASTER  %s", master)
			killed = d.cluster.Broker(master)
			d.cluster.Kill(killed)
			if master, err = d.cluster.Master(ctx, d.client, master); err != nil {
				return nil, err
			}
			d.printf("cluster", "the new master is   %s", master)
		}
		if _, err := d.send(ctx, number); err != nil {
			return nil, err
		}
	}
	return killed, nil
}

// send sends a numbered message and returns its queue offset.
func (d *demo) send(ctx context.Context, number int) (int64, error) {
	h := header.SendMessageRequest{
		ProducerGroup: "dev", Topic: demoTopic, DefaultTopic: rocketmq.AutoCreateTopic, DefaultTopicQueueNums: 4,
		BornTimestamp: time.Now().UnixMilli(), Properties: string(message.AppendProp(nil, message.PropTags, "TagA")),
	}
	var sent header.SendMessageResponse
	err := d.onMaster(ctx, func(addr string) error {
		d.printf("producer", "sends message %d to  %s", number, addr)
		r, err := d.client.Call(ctx, addr, code.SendMessage, &h, []byte(strconv.Itoa(number)))
		if err != nil {
			return err
		}
		return errors.Join(r.Err(), r.Decode(&sent))
	})
	return sent.QueueOffset, err
}

// consume receives all messages by long polling, starting at a queue offset.
func (d *demo) consume(ctx context.Context, offset int64) error {
	h := header.PullMessageRequest{
		ConsumerGroup: "dev-readers", Topic: demoTopic, QueueOffset: offset, MaxMsgNums: 1,
		SysFlag: rocketmq.PullSuspend | rocketmq.PullSubscription, SuspendTimeoutMillis: 5000,
		Subscription: "TagA", ExpressionType: "TAG",
	}
	for last := 0; last < demoMessages; h.QueueOffset++ {
		var view message.View
		err := d.onMaster(ctx, func(addr string) error {
			r, err := d.client.Call(ctx, addr, code.PullMessage, &h, nil)
			if err == nil {
				err = errors.Join(r.Err(), view.Parse(r.Body))
			}
			if err == nil {
				d.printf("consumer", "got message %s from  %s", view.Body(), addr)
			}
			return err
		})
		if err != nil {
			return err
		}
		// A repeated send may store a message twice.
		number, err := strconv.Atoi(string(view.Body()))
		if err != nil || number < last || number > last+1 {
			return fmt.Errorf("the failover demo fails, as its consumer reads out of order: got message %q "+
				"after message %d", view.Body(), last)
		}
		last = number
	}
	return nil
}

// onMaster repeats a request on the current master until it succeeds.
func (d *demo) onMaster(ctx context.Context, request func(addr string) error) error {
	return clock.Retry(ctx, pollInterval, func() error {
		addr, err := d.cluster.Master(ctx, d.client, "")
		if err != nil {
			return err
		}
		return request(addr)
	})
}
