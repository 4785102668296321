// Package driver is the program's side of the protocol of tests/lib/drivers.py.
package driver

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	rocketmq "github.com/apache/rocketmq-client-go/v2"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/rlog"
)

// Serve answers commands until its input ends.
func Serve(run func(ctx context.Context, words []string) (any, error)) {
	rlog.SetLogLevel("fatal")
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		if result, err := run(context.Background(), strings.Split(in.Text(), "\t")); err != nil {
			Report("failed", err)
		} else {
			Report("done", result)
		}
	}
}

// User returns the ordinary user of tests/lib/recommended.py. It is empty on an open cluster.
func User() primitive.Credentials {
	return primitive.Credentials{AccessKey: os.Getenv("APP_USER"), SecretKey: os.Getenv("APP_PASSWORD")}
}

// Push starts a consumer at the first offset. It reports each message as BODY@LOG_OFFSET@STORE_TIME_MS.
func Push(namesrv []string, group, topic, tags string, options ...consumer.Option) error {
	options = append([]consumer.Option{consumer.WithCredentials(User())}, options...)
	c, err := rocketmq.NewPushConsumer(append(options, consumer.WithNameServer(namesrv),
		consumer.WithGroupName(group), consumer.WithConsumeFromWhere(consumer.ConsumeFromFirstOffset))...)
	if err != nil {
		return err
	}
	receive := func(_ context.Context, messages ...*primitive.MessageExt) (consumer.ConsumeResult, error) {
		for _, m := range messages {
			Report(group, fmt.Sprintf("%s@%d@%d", m.Body, m.CommitLogOffset, m.StoreTimestamp))
		}
		return consumer.ConsumeSuccess, nil
	}
	if err := c.Subscribe(topic, consumer.MessageSelector{Type: consumer.TAG, Expression: tags}, receive); err != nil {
		return err
	}
	return c.Start()
}

// Report prints a line of the protocol, such as the body that a consumer of a group has received.
func Report(group string, body any) {
	fmt.Println("@", group, strings.ReplaceAll(fmt.Sprint(body), "\n", " "))
}
