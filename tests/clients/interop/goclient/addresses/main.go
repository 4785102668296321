// Command addresses drives the Go client for tests/clients/addresses. Its argument lists the name servers.
package main

import (
	"context"
	"log"
	"os"
	"strings"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"github.com/castor-mq/castor/tests/clients/interop/goclient/driver"
)

func main() {
	nameServers := strings.Split(os.Args[1], ";")
	p, err := rocketmq.NewProducer(producer.WithNameServer(nameServers))
	if err == nil {
		err = p.Start()
	}
	if err != nil {
		log.Fatal(err)
	}
	driver.Serve(func(ctx context.Context, words []string) (any, error) {
		if words[0] == "push" {
			return "", driver.Push(nameServers, words[2], words[1], "*")
		}
		return p.SendSync(ctx, primitive.NewMessage(words[1], []byte(words[2])).WithTag("tag"))
	})
}
