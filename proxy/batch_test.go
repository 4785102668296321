package proxy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// several returns a request with a message for each body. They differ in all that a producer can set.
func (c *client) several(bodies ...string) *mqv2.SendMessageRequest {
	req := &mqv2.SendMessageRequest{}
	for i, text := range bodies {
		n := fmt.Sprint(i)
		req.Messages = append(req.Messages, &mqv2.Message{
			Topic: c.name, Body: []byte(text), UserProperties: map[string]string{"user" + n: n},
			SystemProperties: &system{
				MessageId: "id" + n, Tag: new("tag" + n), Keys: []string{"a" + n, "b" + n}, BornHost: "host" + n,
				BornTimestamp: timestamppb.New(time.Unix(int64(i+1), 0)), TraceContext: new("trace" + n),
			},
		})
	}
	return req
}

// outcomes sends a request, and returns the code and the offset of each of its messages.
func (c *client) outcomes(req *mqv2.SendMessageRequest) string {
	var all []string
	for _, e := range next[mqv2.SendMessageResponse](c.call(req)).Entries {
		all = append(all, fmt.Sprint(e.Status.Code, e.Offset))
	}
	return strings.Join(all, ", ")
}

// useOneQueue turns the client to a new topic with one queue.
func (c *client) useOneQueue(attributes string) {
	c.name = &mqv2.Resource{Name: c.name.Name + "one"}
	c.admin(code.UpdateAndCreateTopic, &header.CreateTopicRequest{
		Topic: c.name.Name, ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6, TopicFilterType: "SINGLE_TAG",
		Attributes: attributes,
	}, "")
	check.Eventually(c.T, "the route", func() bool { return c.queryRoute() == nil })
}

func TestAMessageOfABatchArrivesAsASingleOneDoes(t *testing.T) {
	c := start(t, shared, nil)
	c.useOneQueue("+message.type=MIXED")
	req := c.several("normal", "ordered", "ordered otherwise")
	req.Messages[1].SystemProperties.MessageGroup = new("g")
	req.Messages[2].SystemProperties.MessageGroup = new("h")
	check.Equal(t, "the batch", c.outcomes(req), "OK 0, OK 1, OK 2")
	for _, m := range req.Messages {
		c.expect(ok, &mqv2.SendMessageRequest{Messages: []*mqv2.Message{m}})
	}

	var got [6]*mqv2.Message
	pull := c.call(&mqv2.PullMessageRequest{Group: c.name, MessageQueue: c.queue(), BatchSize: 9})
	check.Equal(t, "pull", next[mqv2.PullMessageResponse](pull).GetStatus().Code, ok)
	for i := range got {
		got[i] = next[mqv2.PullMessageResponse](pull).GetMessage()
		got[i].SystemProperties.QueueOffset, got[i].SystemProperties.StoreTimestamp = nil, nil
	}
	for i, single := range got[3:] {
		check.Equal(t, fmt.Sprint(got[i], " is ", single), proto.Equal(got[i], single), true)
	}
}

func TestABatchIsStoredUpToTheMessageThatTheBrokerRefuses(t *testing.T) {
	t.Parallel()
	c := start(t, startCluster(t, 1, keys{"maxMessageSize": "1024"}), nil)
	c.useOneQueue("+cleanup.policy=COMPACTION")
	fits := strings.Repeat("x", 1024)
	check.Equal(t, "too large together", c.outcomes(c.several(fits, fits)), "OK 0, OK 1")
	check.Equal(t, "too large", c.outcomes(c.several("x", fits+"x", "x")), "OK 2, BAD_REQUEST 0, BAD_REQUEST 0")
	keyless := c.several("x", "x")
	keyless.Messages[1].SystemProperties.Keys = nil
	check.Equal(t, "without a key", c.outcomes(keyless), "OK 3, BAD_REQUEST 0")
	check.Equal(t, "afterwards", c.outcomes(c.several("x", "x")), "OK 4, OK 5")
}

func TestABatchHasTheRightsAndTheRateOfItsUser(t *testing.T) {
	withTenants(t, func(c *client) {
		for _, user := range tenants {
			c.setQuota(user, "messagesIn", 1)
			batch := c.several(strings.Fields(strings.Repeat("x ", 100))...)
			c.as(user).expect(ok, batch) // A rate can allow one request of any size.
			c.expectQuota(c.as(user).try(batch), "messagesIn")
		}
	})
}
