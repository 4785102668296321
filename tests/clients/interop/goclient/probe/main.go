// Command probe runs six kinds of official Go client with default settings and reports each send
// and delivery. tests/clients/failover/probes.py describes the commands it reads and the events it prints.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

const keyCount = 32

var everything = consumer.MessageSelector{Type: consumer.TAG, Expression: "*"}

// session is the set of clients on one topic. Each has a client instance of its own.
type session struct {
	topic, namesrv string
	periodMs       atomic.Int64 // Zero stops the producers.
	closed         atomic.Bool
	senders        sync.WaitGroup
	clients        []interface{ Shutdown() error }
}

func main() {
	rlog.SetLogLevel("warn")
	// Client 2.1.2 dereferences a nil response after it reports the timeout of an async send.
	primitive.PanicHandler = func(cause any) { log.Print("panic in the client: ", cause) }
	sessions := map[string]chan []string{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		topic := words[0]
		if sessions[topic] == nil {
			sessions[topic] = make(chan []string, 1)
			go (&session{topic: topic}).serve(sessions[topic])
		}
		sessions[topic] <- words[1:]
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func (s *session) serve(commands <-chan []string) {
	for words := range commands {
		switch words[0] {
		case "start":
			s.namesrv = words[1]
			s.setPeriod(words[2])
			s.startPush("push")
			s.startPush("orderly", consumer.WithConsumerOrder(true))
			s.startPull()
			s.startProducer("plain")
			s.startProducer("async")
			s.startProducer("ordered", producer.WithQueueSelector(producer.NewHashQueueSelector()))
		case "period":
			s.setPeriod(words[1])
		case "stop":
			s.periodMs.Store(0)
			s.awaitSenders()
			s.startPush("backlog", consumer.WithConsumerOrder(true),
				consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
		case "close":
			s.periodMs.Store(0)
			s.closed.Store(true)
			for _, c := range s.clients {
				_ = c.Shutdown()
			}
		}
		s.emit("done %s", words[0])
	}
}

func (s *session) setPeriod(text string) {
	ms, err := strconv.ParseInt(text, 10, 64)
	check(err)
	s.periodMs.Store(ms)
}

func (s *session) emit(format string, args ...any) {
	fmt.Printf("%s %d %s\n", s.topic, time.Now().UnixMilli(), fmt.Sprintf(format, args...))
}

func (s *session) startProducer(role string, options ...producer.Option) {
	name := s.topic + "-" + role
	p, err := rocketmq.NewProducer(append(options, producer.WithNameServer([]string{s.namesrv}),
		producer.WithGroupName(name), producer.WithInstanceName(name))...)
	check(err)
	check(p.Start())
	s.clients = append(s.clients, p)
	s.senders.Go(func() {
		for n := 0; s.periodMs.Load() > 0; n++ {
			next := time.Now().Add(time.Duration(s.periodMs.Load()) * time.Millisecond)
			s.send(p, role, n)
			time.Sleep(time.Until(next))
		}
	})
}

func (s *session) send(p rocketmq.Producer, role string, n int) {
	key := strconv.Itoa(n % keyCount)
	body := fmt.Sprintf("%s:%s:%d", role, key, n)
	m := primitive.NewMessage(s.topic, []byte(body))
	report := func(_ context.Context, result *primitive.SendResult, err error) {
		switch {
		case err != nil:
			s.emit("failed %s %q", body, err)
		case result.Status != primitive.SendOK:
			s.emit("failed %s status %d", body, result.Status)
		default:
			s.emit("acked %s", body)
		}
	}
	ctx := context.Background()
	s.emit("sent %s", body)
	switch role {
	case "async":
		if err := p.SendAsync(ctx, report, m); err != nil {
			report(ctx, nil, err)
		}
		return
	case "ordered":
		m.WithShardingKey(key)
	}
	result, err := p.SendSync(ctx, m)
	report(ctx, result, err)
}

func (s *session) consumerOptions(role string) []consumer.Option {
	name := s.topic + "-" + role
	return []consumer.Option{
		consumer.WithNameServer([]string{s.namesrv}), consumer.WithGroupName(name), consumer.WithInstance(name),
	}
}

func (s *session) received(role string, messages []*primitive.MessageExt) {
	for _, m := range messages {
		s.emit("received %s %s %d", m.Body, role, m.Queue.QueueId)
	}
}

func (s *session) startPush(role string, options ...consumer.Option) {
	c, err := rocketmq.NewPushConsumer(append(s.consumerOptions(role), options...)...)
	check(err)
	check(c.Subscribe(s.topic, everything,
		func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			s.received(role, messages)
			return consumer.ConsumeSuccess, nil
		}))
	check(c.Start())
	s.clients = append(s.clients, c)
}

// startPull starts a polling consumer, the counterpart of Java's lite pull consumer.
func (s *session) startPull() {
	c, err := rocketmq.NewPullConsumer(s.consumerOptions("pull")...)
	check(err)
	check(c.Subscribe(s.topic, everything))
	check(c.Start())
	s.clients = append(s.clients, c)
	go func() {
		for !s.closed.Load() {
			batch, err := c.Poll(context.Background(), time.Second)
			if errors.Is(err, consumer.ErrNoNewMsg) {
				continue
			}
			check(err)
			s.received("pull", batch.GetMsgList())
			c.ACK(context.Background(), batch, consumer.ConsumeSuccess)
		}
	}()
}

// stopTimeout exceeds a synchronous send with all its retries.
const stopTimeout = 15 * time.Second

// awaitSenders waits for the last sends, but not for one that is blocked in a write to a lost host.
func (s *session) awaitSenders() {
	stopped := make(chan struct{})
	go func() {
		s.senders.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-time.After(stopTimeout):
	}
}
