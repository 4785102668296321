// Command driver drives the Go gRPC SDK for tests/clients/interop/grpc/run.py, which lists the commands.
// It knows send, fifo, push and simple. Its first argument is the address of a proxy.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	mq "github.com/apache/rocketmq-clients/golang/v5"
	"github.com/apache/rocketmq-clients/golang/v5/credentials"
)

const (
	pollTime      = 5 * time.Second
	invisibleTime = 10 * time.Second
)

// producers holds one for each topic, because the SDK starts none without a topic.
var producers = map[string]mq.Producer{}

func main() {
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		words := strings.Split(in.Text(), "\t")
		if err := run(words[0], words[1], words[2]); err != nil {
			fmt.Println("@ failed", strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			fmt.Println("@ done ")
		}
	}
}

func config(group string) *mq.Config {
	user := &credentials.SessionCredentials{AccessKey: os.Getenv("APP_USER"), AccessSecret: os.Getenv("APP_PASSWORD")}
	return &mq.Config{Endpoint: os.Args[1], ConsumerGroup: group, Credentials: user}
}

func run(verb, topic, word string) error {
	subscription := map[string]*mq.FilterExpression{topic: mq.SUB_ALL}
	m := &mq.Message{Topic: topic, Body: []byte(word)}
	switch {
	case verb == "push":
		return push(word, subscription)
	case verb == "simple":
		return simple(word, subscription)
	case verb == "fifo" && strings.HasPrefix(word, "other"):
		m.SetMessageGroup("other")
	case verb == "fifo":
		m.SetMessageGroup("key")
	case verb != "send":
		return fmt.Errorf("this driver cannot %s", verb)
	}
	return send(m)
}

func send(m *mq.Message) error {
	if producers[m.Topic] == nil {
		p, err := mq.NewProducer(config(""), mq.WithTopics(m.Topic))
		if err != nil {
			return err
		}
		if err := p.Start(); err != nil {
			return err
		}
		producers[m.Topic] = p
	}
	_, err := producers[m.Topic].Send(context.Background(), m)
	return err
}

// consume reports a delivery, and fails on the poison.
func consume(group string, m *mq.MessageView) mq.ConsumerResult {
	fmt.Println("@", group, string(m.GetBody()))
	if string(m.GetBody()) == "poison" {
		return mq.FAILURE
	}
	return mq.SUCCESS
}

func push(group string, subscription map[string]*mq.FilterExpression) error {
	listener := &mq.FuncMessageListener{Consume: func(m *mq.MessageView) mq.ConsumerResult { return consume(group, m) }}
	c, err := mq.NewPushConsumer(config(group), mq.WithPushAwaitDuration(pollTime),
		mq.WithPushMessageListener(listener), mq.WithPushSubscriptionExpressions(subscription))
	if err != nil {
		return err
	}
	return c.Start()
}

func simple(group string, subscription map[string]*mq.FilterExpression) error {
	c, err := mq.NewSimpleConsumer(config(group), mq.WithSimpleAwaitDuration(pollTime),
		mq.WithSimpleSubscriptionExpressions(subscription))
	if err != nil {
		return err
	}
	if err := c.Start(); err != nil {
		return err
	}
	go poll(c, group)
	return nil
}

func poll(c mq.SimpleConsumer, group string) {
	for {
		messages, err := c.Receive(context.Background(), 16, invisibleTime)
		for _, m := range messages {
			if consume(group, m) == mq.SUCCESS {
				err = c.Ack(context.Background(), m)
			}
		}
		if err != nil {
			log.Print(err)
			time.Sleep(500 * time.Millisecond)
		}
	}
}
