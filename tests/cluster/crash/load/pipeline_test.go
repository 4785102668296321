package main

import (
	"testing"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestPipelineMustFillItsQueueInOrder(t *testing.T) {
	for name, offsetsByMessage := range map[string][][]int64{
		"sound": {{0, 0}, {}, {1}}, "swapped": {{1}, {0}}, "gap": {{0}, {2}}, "stored twice": {{0, 1}},
	} {
		var messages []*workload.Message
		for _, offsets := range offsetsByMessage {
			m := &workload.Message{Flow: &workload.Flow{Queues: 1}}
			for _, offset := range offsets {
				m.Deliveries = append(m.Deliveries, workload.Delivery{Place: workload.Place{Offset: offset}})
			}
			messages = append(messages, m)
		}
		check.Equal(t, name, checkPipeline(messages) == nil, name == "sound")
	}
}
