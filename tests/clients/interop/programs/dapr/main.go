// Command dapr drives Dapr's component for RocketMQ, without the sidecar. ../run.py describes the commands.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/components-contrib/pubsub/rocketmq"
	"github.com/dapr/kit/logger"
)

const topic = "Dapr"

func main() {
	ctx := context.Background()
	component := rocketmq.NewRocketMQ(logger.NewLogger("dapr"))
	settings := map[string]string{
		"nameServer": os.Args[1], "consumerGroup": topic, "producerGroup": "dapr",
		"accessKey": os.Getenv("APP_USER"), "secretKey": os.Getenv("APP_PASSWORD"),
	}
	if err := component.Init(ctx, pubsub.Metadata{Base: metadata.Base{Properties: settings}}); err != nil {
		log.Fatal(err)
	}
	if err := component.Subscribe(ctx, pubsub.SubscribeRequest{Topic: topic}, report); err != nil {
		log.Fatal(err)
	}
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		words := strings.Split(in.Text(), "\t")
		if err := component.Publish(ctx, &pubsub.PublishRequest{Topic: words[1], Data: []byte(words[2])}); err != nil {
			fmt.Printf("@ failed %q\n", err)
		} else {
			fmt.Println("@ done sent")
		}
	}
}

// report prints the body, which the component has wrapped in a CloudEvent.
func report(_ context.Context, m *pubsub.NewMessage) error {
	var event struct {
		Data string `json:"data"`
	}
	if err := json.Unmarshal(m.Data, &event); err != nil {
		return fmt.Errorf("decode the event: %w", err)
	}
	fmt.Println("@", topic, event.Data)
	return nil
}
