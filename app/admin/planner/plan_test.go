package planner

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

// pairs parses "name=value name=value".
func pairs(text string) map[string]string {
	all := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		all[name] = value
	}
	return all
}

func topic(read, write int32, attributes string) body.TopicConfig {
	return body.TopicConfig{TopicName: "T", ReadQueueNums: read, WriteQueueNums: write, Perm: 6,
		Attributes: pairs(attributes)}
}

var topicKey = adminclient.TopicKey("T")

// twoGroups returns a cluster whose topic has four queues on each group, and messages in the first two.
func twoGroups(attributes string) *Cluster {
	c := &Cluster{}
	c.HasMessages = func(_ *Group, _ string, first int32) (bool, error) { return first < 2, nil }
	for _, name := range []string{"a", "b"} {
		c.Add(adminclient.Broker{Name: name}, nil).Values[topicKey] = topic(4, 4, attributes)
	}
	return c
}

func everywhere(c *Cluster, request body.TopicConfig) *Plan {
	var change Change
	for _, g := range c.Groups {
		change.PutTopic(g, request)
	}
	return c.Plan(change)
}

func TestRulesForQueues(t *testing.T) {
	const fifo, compacted = "message.type=FIFO", "cleanup.policy=COMPACTION"
	usual := func(*Cluster) {}
	answer := func(err error) func(*Cluster) {
		return func(c *Cluster) { c.HasMessages = func(*Group, string, int32) (bool, error) { return false, err } }
	}
	listed := func(c *Cluster) { c.OrderLists = pairs("T=a:4;b:4") }
	for i, c := range []struct {
		attributes  string
		state       func(*Cluster)
		read, write int32
		want        []Rule
	}{
		{"", usual, 8, 8, nil},
		{"", usual, 2, 2, nil},
		{"", usual, 1, 4, []Rule{UnreadQueues, HidesQueues}},
		{"", answer(io.EOF), 2, 2, []Rule{HidesQueues}},
		{"", func(c *Cluster) { c.UseUnknown = io.EOF }, 8, 8, []Rule{Unchecked}},
		{"", func(c *Cluster) { c.Holds = pairs("T=add") }, 8, 8, []Rule{Held}},
		{"", func(c *Cluster) { c.Holds = pairs("T=add") }, 4, 4, nil},
		{"", func(c *Cluster) { c.Groups[1].Retiring = true }, 8, 8, []Rule{Retiring}},
		{"", func(c *Cluster) { c.Groups[0].Static["T"] = true }, 8, 8, []Rule{StaticQueues}},
		{"", listed, 8, 8, []Rule{OutdatesList, MovesKeys}},
		{"", listed, 4, 3, []Rule{ExceedsList, MovesKeys}},
		{fifo, usual, 8, 4, nil},
		{fifo, usual, 8, 8, []Rule{MovesKeys}},
		{fifo, answer(nil), 8, 8, nil},
		{compacted, usual, 1, 1, []Rule{MovesValues}},
		{compacted, answer(nil), 8, 8, nil},
	} {
		present := twoGroups(c.attributes)
		c.state(present)
		var got []Rule
		for _, f := range everywhere(present, topic(c.read, c.write, "")).Refusals {
			got = append(got, f.Rule)
		}
		check.Equal(t, fmt.Sprint("case ", i), fmt.Sprint(got), fmt.Sprint(c.want))
	}
}

func TestNewQueuesGetOffsetsOnlyIfAllOffsetsAreKnown(t *testing.T) {
	c := twoGroups("")
	c.Groups[0].addConsumers(map[string]body.SubscriptionGroupConfig{"g": {}})
	c.Groups[0].Offsets = map[adminclient.Subscription]map[int32]int64{{Group: "g", Topic: "T"}: {4: 7}}
	check.Equal(t, "offsets", fmt.Sprint(everywhere(c, topic(6, 6, "")).Updates["a"].Offsets), "[{{g T} 5 0}]")
	c.UseUnknown = io.EOF
	check.Equal(t, "offsets", len(everywhere(c, topic(6, 6, "")).Updates["a"].Offsets), 0)
}

func TestATopicThatCannotBeReadIsNotWidened(t *testing.T) {
	c := &Cluster{Hidden: "b"}
	_, err := c.Spread(c.Add(adminclient.Broker{Name: "a"}, nil), &body.TopicConfig{TopicName: "T"})
	check.Equal(t, "refused", strings.Contains(fmt.Sprint(err), "attributes are unknown while b"), true)
}

// expectOne fails unless there is one override with some words, or none if those are empty.
func expectOne(t *testing.T, got []Sentence, want string) {
	t.Helper()
	if len(got) != min(len(want), 1) || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTopicOverrides(t *testing.T) {
	const apache = "fileReservedTime=24 "
	const castor = apache + "coldStoreReservedTime=48 minLiteTTl=900000 "
	for _, c := range []struct {
		attributes, broker string
		hours              int64
		want               string
	}{
		{"", castor + "coldStorePath=/c", 48, ""},
		{"reserve.time=2", castor, 2, ""},
		{"reserve.time=72", castor, 24, "fileReservedTime=72"},
		{"reserve.time=72", castor + "coldStorePath=/c", 72, ""},
		{"reserve.time=72", "", 72, ""},
		{"reserve.time=2", apache, 24, "ignore reserve.time"},
		{"reserve.time=72", apache + "messageStorePlugIn=Tiered", 72, ""},
		{"cleanup.policy=COMPACTION", castor, -1, ""},
		{"lite.topic.expiration=20", castor, 24, "without the type LITE"},
		{"lite.topic.expiration=20 message.type=LITE", castor, 24, ""},
		{"lite.topic.expiration=1 message.type=LITE", castor, 24, "minLiteTTl=60000"},
		{"dedup.window.seconds=9 message.type=TRANSACTION", castor, 24, "transactional"},
	} {
		hours, _ := RetentionHours(pairs(c.attributes), pairs(c.broker))
		check.Equal(t, fmt.Sprint(c), hours, c.hours)
		expectOne(t, TopicOverrides(topic(1, 1, c.attributes), pairs(c.broker)), c.want)
	}
}

func TestGroupOverrides(t *testing.T) {
	grpc := &body.ConsumerConnection{ConsumeType: body.ConsumePop}
	push := &body.ConsumerConnection{ConsumeType: body.ConsumePassively}
	broadcast := &body.ConsumerConnection{ConsumeType: body.ConsumePassively, MessageModel: body.Broadcasting}
	for _, c := range []struct {
		fields, attributes string
		members            *body.ConsumerConnection
		want               string
	}{
		{`"retryMaxTimes":2`, "", nil, "maxReconsumeTimes"},
		{`"retryMaxTimes":2`, "", push, "maxReconsumeTimes"},
		{`"retryMaxTimes":2`, "message.model=broadcasting", grpc, ""},
		{`"retryMaxTimes":2`, "message.model=broadcasting", broadcast, "none of the 2 retries"},
		{`"retryQueueNums":0`, "", nil, "no retry"},
		{`"consumeTimeoutMinute":1`, "", grpc, "renewMaxTimeMillis"},
		{`"groupRetryPolicy":{"type":"EXPONENTIAL"}`, "", push, "messageDelayLevel"},
		{`"groupRetryPolicy":{"exponentialRetryPolicy":{}}`, "", nil, "without the type EXPONENTIAL"},
		{`"consumeMessageOrderly":true`, "order.by=key", nil, ""},
		{`"consumeMessageOrderly":true`, "", push, "orderly listener"},
		{"", "order.by=key", grpc, "-ordered"},
		{"", "order.by=key message.model=broadcasting", grpc, "order.by=key has no effect"},
		{"", "message.model=broadcasting", push, "divide the messages"},
		{"", "message.model=broadcasting lite.bind.topic=T", nil, "together with lite.bind.topic"},
		{"", "lite.sub.model=Exclusive", nil, "without the attribute lite.bind.topic"},
	} {
		var usual, g body.SubscriptionGroupConfig
		usual.SetDefaults()
		check.NoError(t, fastjson.Unmarshal([]byte("{"+c.fields+"}"), &g))
		g.Attributes = pairs(c.attributes)
		expectOne(t, Added(GroupOverrides(usual, c.members), GroupOverrides(g, c.members)), c.want)
	}
}
