package adminclient

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/remoting/body"
)

func TestResendsGoWhereTheGroupReads(t *testing.T) {
	route := func(perm int32, names ...string) *body.TopicRouteData {
		r := &body.TopicRouteData{}
		for _, name := range names {
			addrs := map[int64]string{0: name + ":1"}
			r.BrokerDatas = append(r.BrokerDatas, body.BrokerData{BrokerName: name, BrokerAddrs: addrs})
			r.QueueDatas = append(r.QueueDatas,
				body.QueueData{BrokerName: name, Perm: perm, ReadQueueNums: 2, WriteQueueNums: 3})
		}
		return r
	}
	online := func(kind body.ConsumeType, topic string) *body.ConsumerConnection {
		table := map[string]body.SubscriptionData{topic: {Topic: topic}}
		return &body.ConsumerConnection{ConsumeType: kind, SubscriptionTable: table}
	}
	pushed := online(body.ConsumePassively, "%RETRY%G")
	for i, c := range []struct {
		want   string
		change func(*retryReaders)
	}{
		{"[b/0]", func(*retryReaders) {}},
		{"[b/0]", func(r *retryReaders) { r.members = online(body.ConsumePop, "T") }},
		{"[b/0 b/1]", func(r *retryReaders) { r.retry = route(6, "a", "b") }},
		{"[a/0 a/1]", func(r *retryReaders) { r.retry = route(6, "a") }},
		{"[a/0]", func(r *retryReaders) { r.origin, r.retry = route(6, "a"), route(6, "b") }},
		{"[a/0]", func(r *retryReaders) { r.retry = route(2, "b") }},
		{"[b/0 b/1]", func(r *retryReaders) { r.origin, r.retry, r.members = nil, route(6, "b"), pushed }},
		{"[b/0 b/1]", func(r *retryReaders) { r.popsRead, r.retry = false, route(6, "b") }},
		{"both written and read", func(r *retryReaders) { r.retry = route(2, "a", "b") }},
		{"does not exist", func(r *retryReaders) { r.config = nil }},
		{"only lite topics", func(r *retryReaders) { r.config.Attributes = map[string]string{"lite.bind.topic": "T"} }},
		{"broadcasts", func(r *retryReaders) { r.members = &body.ConsumerConnection{MessageModel: body.Broadcasting} }},
		{"does not read", func(r *retryReaders) { r.members = online(body.ConsumeActively, "T") }},
		{"does not read", func(r *retryReaders) { r.popsRead = false }},
		{"does not read", func(r *retryReaders) {
			r.popsRead, r.retry, r.members = false, route(6, "b"), online(body.ConsumePop, "T")
		}},
		{"do not subscribe", func(r *retryReaders) { r.members = online(body.ConsumePop, "Other") }},
		{"missing or not readable", func(r *retryReaders) { r.origin = nil }},
		{"missing or not readable", func(r *retryReaders) { r.origin = route(2, "a") }},
	} {
		r := retryReaders{
			group: "G", topic: "T", home: Broker{Name: "b", Addr: "b:1"}, config: &body.SubscriptionGroupConfig{},
			origin: route(6, "a", "b"), popsRead: true,
		}
		c.change(&r)
		var names []string
		err := r.check()
		if err == nil {
			var queues []Queue
			queues, err = r.queues()
			for _, q := range queues {
				names = append(names, fmt.Sprint(q.BrokerName, "/", q.QueueID))
			}
		}
		if got := fmt.Sprint(names, err); !strings.Contains(got, c.want) {
			t.Errorf("case %d: got %s, want %s", i, got, c.want)
		}
	}
}
