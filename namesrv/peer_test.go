package namesrv

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestJavaGetsTheQueuesOfTheTemplateOnlyForAMissingTopic(t *testing.T) {
	clk := clock.NewManual(time.Unix(1_700_000_000, 0))
	f := startOn(t, Options{Clock: clk}, nil)
	f.ok(code.RegisterBroker, registerHeader("a", 0, "h:1"), registerBody("T", rocketmq.AutoCreateTopic))
	newJava := func() *remoting.Client {
		c := f.newClient()
		c.Represent(remoting.Origin{Language: code.Java, Version: code.Current})
		return c
	}
	ask := func(c *remoting.Client, topic string) *remoting.Reply {
		return f.callBy(c, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic}, nil)
	}
	listOf := func(c *remoting.Client) string {
		route := decodeRoute(t, ask(c, rocketmq.AutoCreateTopic).Body)
		check.Equal(t, "what tools read", route.QueueDatas[0], f.lookup(rocketmq.AutoCreateTopic).QueueDatas[0])
		return route.OrderTopicConf
	}
	java := newJava()
	check.Equal(t, "as the first request", listOf(java), "a:0")
	check.Equal(t, "in another language", listOf(f.client), "")
	check.Equal(t, "of another topic", decodeRoute(t, ask(java, "T").Body).OrderTopicConf, "")
	check.Equal(t, "after a topic that exists", listOf(java), "a:0")
	check.Equal(t, "a new topic", code.Response(ask(java, "New").Code), code.TopicNotExist)
	for range 2 { // Several threads may have waited for that lookup.
		clk.Advance(2 * time.Second)
		check.Equal(t, "after a missing topic", listOf(java), "")
	}
	check.Equal(t, "of another client", listOf(newJava()), "a:0")
	clk.Advance(2 * time.Second)
	check.Equal(t, "too late", listOf(java), "a:0")
}
