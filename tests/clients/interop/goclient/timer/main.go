// Command timer is a producer and a push consumer of the official Go client, which has no recall.
// tests/clients/interop/timer/run.py describes the commands.
package main

import (
	"context"
	"log"
	"os"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/castor-mq/castor/tests/clients/interop/goclient/driver"
)

func main() {
	namesrv, topic := os.Args[1:2], os.Args[2]
	p, err := rocketmq.NewProducer(producer.WithNameServer(namesrv), producer.WithInstanceName("producer"),
		producer.WithSendMsgTimeout(20*time.Second), producer.WithCredentials(driver.User()))
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		log.Fatal(err)
	}
	driver.Serve(func(ctx context.Context, words []string) (any, error) {
		if words[0] == "consume" {
			return "", driver.Push(namesrv, topic, topic, "timed")
		}
		m := primitive.NewMessage(topic, []byte(words[1])).WithTag("timed")
		m.WithProperty(words[2], words[3])
		return p.SendSync(ctx, m)
	})
}
