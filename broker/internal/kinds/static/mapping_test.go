package static

import (
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func sample() *Mapping {
	return &Mapping{
		TopicQueueMappingInfo: body.TopicQueueMappingInfo{
			Topic: "T", BrokerName: "a", Epoch: 5, Scope: "s", TotalQueues: 2,
		},
		HostedQueues: map[int32][]Item{
			0: {{BrokerName: "b", EndOffset: -1}, {BrokerName: "a", Gen: 1, LogicOffset: 10, EndOffset: -1}},
			1: {{BrokerName: "a", QueueID: 1, EndOffset: -1}},
		},
	}
}

func TestUpdatesAreChecked(t *testing.T) {
	topic := &body.TopicConfig{TopicName: "T", ReadQueueNums: 2, WriteQueueNums: 2}
	for _, c := range []struct {
		refusal string
		forced  bool // Force overrides the refusal.
		change  func(*Mapping)
	}{
		{"small epoch", true, func(m *Mapping) { m.Epoch-- }},
		{"unmatched scope", true, func(m *Mapping) { m.Scope = "other" }},
		{"null data", true, func(m *Mapping) { delete(m.HostedQueues, 1) }},
		{"cannot change", true, func(m *Mapping) { m.HostedQueues[0][1].LogicOffset++ }},
		{"cannot change", true, func(m *Mapping) { m.HostedQueues[0][0].BrokerName = "c" }},
		{"leader is different", true, func(m *Mapping) { m.HostedQueues[0] = m.HostedQueues[0][:1] }},
		{"meanwhile moved", true, func(m *Mapping) { m.Epoch, m.HostedQueues[0] = 6, m.HostedQueues[0][:1] }},
		{"that of topic", false, func(m *Mapping) { m.Topic = "U" }},
		{"that of broker", false, func(m *Mapping) { m.BrokerName = "b" }},
		{"scope", false, func(m *Mapping) { m.Scope = "" }},
		{"1 to 32768", false, func(m *Mapping) { m.TotalQueues = rocketmq.MaxStaticQueues + 1 }},
		{"not among", false, func(m *Mapping) { m.TotalQueues = 1 }},
		{"is empty", false, func(m *Mapping) { m.Epoch, m.HostedQueues[1] = 6, nil }},
		{"out of range", false, func(m *Mapping) { m.HostedQueues[0][0].Gen = -1 }},
		{"ends before", false, func(m *Mapping) { m.HostedQueues[0][0].EndOffset = -2 }},
		{"logic offset does not", false, func(m *Mapping) { m.HostedQueues[0][0].EndOffset = 11 }},
		{"names no broker", false, next(Item{Gen: 1, LogicOffset: -1})},
		{"out of range", false, next(Item{BrokerName: "b", Gen: 1, QueueID: 1 << 15, LogicOffset: -1})},
		{"topic lacks", false, next(Item{BrokerName: "a", Gen: 1, QueueID: 2, LogicOffset: -1})},
		{"share", false, next(Item{BrokerName: "a", Gen: 1, LogicOffset: -1})},
		{"gen does not", false, next(Item{BrokerName: "b", LogicOffset: -1})},
		{"only the last", false, next(Item{BrokerName: "b", Gen: 1, LogicOffset: -1}, Item{BrokerName: "c", Gen: 2})},
	} {
		for _, force := range []bool{false, true} {
			update := sample()
			c.change(update)
			m, err := merge(sample(), update, force)
			if err == nil {
				err = validate(m, topic, "a")
			}
			if refused := err != nil && strings.Contains(err.Error(), c.refusal); refused == (force && c.forced) {
				t.Errorf("%s, with force %t: %v", c.refusal, force, err)
			}
		}
	}
}

func next(items ...Item) func(*Mapping) {
	return func(m *Mapping) { m.Epoch, m.HostedQueues[1] = 6, append(m.HostedQueues[1], items...) }
}

func TestOmittedQueuesKeepTheirItems(t *testing.T) {
	update := sample()
	update.Epoch, update.HostedQueues = 6, nil
	check.Equal(t, "queues", len(check.Must(merge(sample(), update, false)).HostedQueues), 2)
}

func TestPositionLooksPastItemsThatAreNotBegun(t *testing.T) {
	items := Items{
		{Gen: 0, EndOffset: -1}, {Gen: 1, LogicOffset: 100, StartOffset: 7, EndOffset: -1},
		{Gen: 2, LogicOffset: 200, EndOffset: -1}, {Gen: 3, LogicOffset: -1, EndOffset: -1},
	}
	for committed, want := range map[[4]int64]int64{
		{-1, -1, -1, -1}: -1, {3, -1, -1, -1}: 3, {3, 7, 0, 0}: 3, {3, 9, 0, -1}: 102, {3, 9, 1, 5}: 201,
		{-1, -1, -1, 0}: 0,
	} {
		got, found, err := items.position(func(item Item) (int64, bool, error) {
			return committed[item.Gen], committed[item.Gen] >= 0, nil
		})
		if err != nil || found != (want >= 0) || found && got != want {
			t.Errorf("%v: %d, %t, %v; want %d", committed, got, found, err, want)
		}
	}
}
