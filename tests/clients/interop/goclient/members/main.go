// Command members runs push consumers of the official Go client. tests/clients/interop/members/run.py describes the
// command.
package main

import (
	"context"
	"os"
	"time"

	"github.com/apache/rocketmq-client-go/v2/consumer"

	"github.com/castor-mq/castor/tests/clients/interop/goclient/driver"
)

func main() {
	driver.Serve(func(_ context.Context, words []string) (any, error) {
		group, instance, kind, topic, tags := words[1], words[2], words[3], words[4], words[5]
		return "", driver.Push(os.Args[1:2], group, topic, tags, consumer.WithInstance(instance+"-"+group),
			consumer.WithConsumerOrder(kind == "orderly"), consumer.WithRebalanceLockInterval(2*time.Second))
	})
}
