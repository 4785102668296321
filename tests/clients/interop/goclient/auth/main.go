// Command auth is a producer and a push consumer that sign their requests.
// tests/clients/interop/auth/run.py describes the commands.
package main

import (
	"context"
	"log"
	"os"
	"time"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/castor-mq/castor/tests/clients/interop/goclient/driver"
)

func main() {
	namesrv := os.Args[1:2]
	keys := primitive.Credentials{AccessKey: os.Args[3], SecretKey: os.Args[4], SecurityToken: "unsigned"}
	p, err := rocketmq.NewProducer(producer.WithNameServer(namesrv), producer.WithInstanceName("producer"),
		producer.WithCredentials(keys), producer.WithSendMsgTimeout(20*time.Second))
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		log.Fatal(err)
	}
	driver.Serve(func(ctx context.Context, words []string) (any, error) {
		if words[0] == "push" {
			return "", driver.Push(namesrv, words[2], words[1], "*", consumer.WithCredentials(keys))
		}
		return p.SendSync(ctx, primitive.NewMessage(words[1], []byte(words[2])))
	})
}
