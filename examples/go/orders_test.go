// Package orders shows how to test with castortest and the official Go client.
package orders

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"
	"github.com/apache/rocketmq-client-go/v2/rlog"

	"github.com/castor-mq/castor/castortest"
)

func TestMain(m *testing.M) {
	rlog.SetLogLevel("error")
	os.Exit(m.Run())
}

func TestAnOrderArrives(t *testing.T) {
	mq := castortest.Start(t, castortest.Topic("Orders"))
	send, await := startProducer(t, mq.NameServer), startConsumer(t, mq.NameServer)

	send("order-1")
	await("order-1")
}

func TestOrdersOutliveTheMaster(t *testing.T) {
	mq := castortest.Start(t, castortest.Topic("Orders"), castortest.Replicated())
	send, await := startProducer(t, mq.NameServer), startConsumer(t, mq.NameServer)

	send("order-1")
	await("order-1")
	mq.KillMaster()
	send("order-2")
	await("order-2")
}

// startProducer returns a function that sends an order.
func startProducer(t *testing.T, nameServer string) (send func(order string)) {
	// Clients with one instance name share their name server, so each cluster needs its own name.
	p, err := rocketmq.NewProducer(producer.WithNameServer([]string{nameServer}),
		producer.WithGroupName("shop"), producer.WithInstanceName(t.Name()+"-shop"))
	must(t, err)
	must(t, p.Start())
	t.Cleanup(func() { must(t, p.Shutdown()) })

	return func(order string) {
		t.Helper()
		result, err := p.SendSync(t.Context(), primitive.NewMessage("Orders", []byte(order)))
		must(t, err)
		if result.Status != primitive.SendOK {
			t.Fatalf("%s was not confirmed: %v", order, result)
		}
	}
}

// startConsumer returns a function that waits for an order. It skips others, because a message can arrive twice.
func startConsumer(t *testing.T, nameServer string) (await func(order string)) {
	c, err := rocketmq.NewPushConsumer(consumer.WithNameServer([]string{nameServer}),
		consumer.WithGroupName("billing"), consumer.WithInstance(t.Name()+"-billing"),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))
	must(t, err)
	received := make(chan string, 100)
	must(t, c.Subscribe("Orders", consumer.MessageSelector{},
		func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
			for _, m := range messages {
				received <- string(m.Body)
			}
			return consumer.ConsumeSuccess, nil
		}))
	must(t, c.Start())
	t.Cleanup(func() { must(t, c.Shutdown()) })

	return func(order string) {
		t.Helper()
		for timeout := time.After(time.Minute); ; {
			select {
			case got := <-received:
				if got == order {
					return
				}
			case <-timeout:
				t.Fatalf("%s has not arrived", order)
			}
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
