// Transactions is the Go client's part of the transactions suite, whose run.py lists the commands.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/castor-mq/castor/tests/clients/interop/goclient/driver"
)

var namesrv, topic = []string{os.Getenv("NAMESRV")}, os.Getenv("TOPIC")

type application struct {
	plain            rocketmq.Producer
	transactional    rocketmq.TransactionProducer
	holding, decided chan struct{}
	sent             map[string]*primitive.Message
}

func main() {
	a := &application{holding: make(chan struct{}), decided: make(chan struct{}), sent: map[string]*primitive.Message{}}
	driver.Serve(a.run)
}

func (a *application) run(ctx context.Context, words []string) (any, error) {
	if a.plain == nil {
		if err := a.startProducers(); err != nil {
			return nil, err
		}
	}
	switch p := a.transactional; words[0] {
	case "transact":
		return p.SendMessageInTransaction(ctx, message(words[1]))
	case "hold":
		go func() { _, _ = p.SendMessageInTransaction(ctx, message(words[1])) }() // A failure is a timeout.
		return <-a.holding, nil
	case "decide":
		// Heartbeats are 30 s apart, so a new member of the group answers the checks sooner.
		close(a.decided)
		a.plain = nil
		return nil, nil
	case "send":
		if a.sent[words[1]] == nil {
			a.sent[words[1]] = message(words[1])
		}
		r, err := a.plain.SendSync(ctx, a.sent[words[1]])
		if err != nil {
			return nil, err
		}
		return fmt.Sprint(r.OffsetMsgID, "/", r.MessageQueue.QueueId, "/", r.QueueOffset), nil
	case "timer":
		m := message(words[1])
		m.WithProperty("TIMER_DELIVER_MS", words[2])
		return a.plain.SendSync(ctx, m)
	case "consume":
		return "", driver.Push(namesrv, topic+"-consumers", topic, "*")
	}
	return nil, fmt.Errorf("unknown command %s", words[0])
}

func (a *application) startProducers() (err error) {
	options := func(group string) []producer.Option {
		return []producer.Option{
			producer.WithNameServer(namesrv), producer.WithSendMsgTimeout(15 * time.Second),
			producer.WithGroupName(group), producer.WithInstanceName(primitive.CreateUniqID()),
			producer.WithCredentials(driver.User()),
		}
	}
	if a.plain, err = rocketmq.NewProducer(options(topic + "-plain")...); err != nil {
		return err
	}
	if a.transactional, err = rocketmq.NewTransactionProducer(a, options(topic+"-producers")...); err != nil {
		return err
	}
	if err := a.plain.Start(); err != nil {
		return err
	}
	return a.transactional.Start()
}

// ExecuteLocalTransaction implements primitive.TransactionListener.
func (a *application) ExecuteLocalTransaction(m *primitive.Message) primitive.LocalTransactionState {
	switch body := string(m.Body); {
	case strings.HasPrefix(body, "checked"):
		return primitive.UnknowState
	case strings.HasPrefix(body, "held"):
		close(a.holding)
		<-a.decided
	}
	return outcome(m.Body)
}

// CheckLocalTransaction implements primitive.TransactionListener.
func (a *application) CheckLocalTransaction(m *primitive.MessageExt) primitive.LocalTransactionState {
	select {
	case <-a.decided:
		return outcome(m.Body)
	default:
		return primitive.UnknowState
	}
}

func outcome(body []byte) primitive.LocalTransactionState {
	if strings.HasSuffix(string(body), "commit") {
		return primitive.CommitMessageState
	}
	return primitive.RollbackMessageState
}

func message(body string) *primitive.Message { return primitive.NewMessage(topic, []byte(body)) }
