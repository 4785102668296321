package adminclient

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

func TestARedeliveryNeedsAConsumerThatReadsIt(t *testing.T) {
	subscribe := func(kind, text string) func(*retryReaders) {
		return func(r *retryReaders) {
			r.members.SubscriptionTable["T"] = body.SubscriptionData{Topic: "T", ExpressionType: kind, SubString: text}
		}
	}
	attribute := func(name, value string) func(*retryReaders) {
		return func(r *retryReaders) { r.config.Attributes = map[string]string{name: value} }
	}
	for i, c := range []struct {
		want   string
		change func(*retryReaders)
	}{
		{"[]", subscribe("TAG", "paid || sent")},
		{"[]", subscribe("SQL92", "a IS NULL")},
		{"[no consumer is online", func(r *retryReaders) { r.members = nil }},
		{"[the consumer group is disabled", func(r *retryReaders) { r.config.ConsumeEnable = false }},
		{"[the consumer group is ordered", func(r *retryReaders) { r.config.ConsumeMessageOrderly = true }},
		{"excludes", subscribe("TAG", "sent")},
		{"excludes", subscribe("SQL92", "a = 1")},
		{"broadcasts", attribute("message.model", "broadcasting")},
		{"lite topics or", attribute("lite.bind.topic", "T")},
		{"LMQs", func(r *retryReaders) { r.group = "%LMQ%G" }},
		{"group broadcasts", func(r *retryReaders) { r.members.MessageModel = body.Broadcasting }},
		{"pull consumers", func(r *retryReaders) { r.members.ConsumeType = body.ConsumeActively }},
		{"does not subscribe", func(r *retryReaders) { r.topic = "Other" }},
		{"does not exist", func(r *retryReaders) { r.config = nil }},
		{"does not read", func(r *retryReaders) { r.popsRead = false }},
		{"list the group's", func(r *retryReaders) { r.membersErr = &ResponseError{Code: code.SystemBusy} }},
		{"needs Get", func(r *retryReaders) { r.membersErr = &ResponseError{Code: code.NoPermission} }},
	} {
		r := retryReaders{
			group: "G", topic: "T", config: &body.SubscriptionGroupConfig{ConsumeEnable: true}, popsRead: true,
			members: &body.ConsumerConnection{
				ConsumeType: body.ConsumePop, SubscriptionTable: map[string]body.SubscriptionData{"T": {Topic: "T"}},
			},
			origin: &body.TopicRouteData{
				BrokerDatas: []body.BrokerData{{BrokerName: "a", BrokerAddrs: map[int64]string{0: "a:1"}}},
				QueueDatas:  []body.QueueData{{BrokerName: "a", Perm: 6, ReadQueueNums: 1}},
			},
		}
		c.change(&r)
		var got any = r.checkRedelivery(message.AppendProp(nil, message.PropTags, "paid"))
		if got == nil {
			got = r.warnings()
		}
		if !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("case %d: got %v, want %s", i, got, c.want)
		}
	}
}
