// Command resets runs push consumers of the official Go client. tests/clients/interop/resets/run.py describes the
// commands.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"

	"github.com/castor-mq/castor/tests/clients/interop/goclient/driver"
)

const buffer = 10

func main() {
	consumers := map[string]rocketmq.PushConsumer{}
	driver.Serve(func(_ context.Context, words []string) (_ any, err error) {
		switch verb, group := words[0], words[1]; verb {
		case "push", "orderly":
			consumers[group], err = start(group, verb == "orderly")
		case "suspend":
			consumers[group].Suspend()
		case "resume":
			consumers[group].Resume()
		case "close":
			err = consumers[group].Shutdown()
		default:
			err = fmt.Errorf("there is no command %s", verb)
		}
		return "", err
	})
}

func start(group string, isOrderly bool) (rocketmq.PushConsumer, error) {
	c, err := rocketmq.NewPushConsumer(consumer.WithCredentials(driver.User()), consumer.WithNameServer(os.Args[1:2]),
		consumer.WithGroupName(group), consumer.WithInstance(fmt.Sprint(group, "-", time.Now().UnixNano())),
		consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset), consumer.WithConsumerOrder(isOrderly),
		consumer.WithPullThresholdForQueue(buffer))
	if err != nil {
		return nil, err
	}
	receive := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		body := string(messages[0].Body)
		driver.Report(group, body)
		if body == "bad" {
			return consumer.SuspendCurrentQueueAMoment, nil
		}
		return consumer.ConsumeSuccess, nil
	}
	if err := c.Subscribe(group, consumer.MessageSelector{}, receive); err != nil {
		return nil, err
	}
	return c, c.Start()
}
