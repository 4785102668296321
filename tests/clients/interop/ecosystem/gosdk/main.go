// Command gosdk is a producer and push consumers of the Go gRPC SDK. Its argument is the address of a proxy.
// ../run.py describes the commands, and tests/lib/drivers.py the protocol.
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

func main() {
	commit := func(*mq.MessageView) mq.TransactionResolution { return mq.COMMIT }
	p, err := mq.NewProducer(config(""), mq.WithTopics("GoTransaction"),
		mq.WithTransactionChecker(&mq.TransactionChecker{Check: commit}))
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		log.Fatal(err)
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if err := run(p, strings.Split(in.Text(), "\t")); err != nil {
			fmt.Println("@ failed", strings.ReplaceAll(err.Error(), "\n", " "))
		} else {
			fmt.Println("@ done ")
		}
	}
}

func config(group string) *mq.Config {
	return &mq.Config{Endpoint: os.Args[1], ConsumerGroup: group, Credentials: &credentials.SessionCredentials{}}
}

func run(p mq.Producer, words []string) error {
	if words[0] == "push" {
		return push(words[1])
	}
	ctx, m := context.Background(), &mq.Message{Topic: words[1], Body: []byte(words[2])}
	switch m.Topic {
	case "GoOrdered":
		key, _, _ := strings.Cut(words[2], ":")
		m.SetMessageGroup(key)
	case "GoDelayed":
		m.SetDelayTimestamp(time.Now().Add(2 * time.Second))
	case "GoTransaction": // The broker has to ask for the decision.
		_, err := p.SendWithTransaction(ctx, m, p.BeginTransaction())
		return err
	}
	_, err := p.Send(ctx, m)
	return err
}

func push(topic string) error {
	report := func(m *mq.MessageView) mq.ConsumerResult {
		fmt.Println("@", topic, string(m.GetBody()))
		return mq.SUCCESS
	}
	c, err := mq.NewPushConsumer(config(topic), mq.WithPushAwaitDuration(5*time.Second),
		mq.WithPushMessageListener(&mq.FuncMessageListener{Consume: report}),
		mq.WithPushSubscriptionExpressions(map[string]*mq.FilterExpression{topic: mq.SUB_ALL}))
	if err != nil {
		return err
	}
	return c.Start()
}
