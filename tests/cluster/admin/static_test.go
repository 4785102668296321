package admin

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// ofStaticTopics are the commands that need two groups.
var ofStaticTopics = []string{"updateStaticTopic", "remappingStaticTopic"}

// dying is the transport of a tool that ends before it reads the ends of the old items.
type dying struct {
	adminclient.Transport
	die context.CancelFunc
}

func (d dying) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if rc == code.GetTopicStatsInfo {
		d.die()
	}
	return d.Transport.Call(ctx, addr, rc, h, data)
}

func TestStaticTopics(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	servers := testcluster.Start(t, testcluster.Options{})
	a := servers.AddBroker(testcluster.Keys{"brokerName": "a"}).Addr
	b := servers.AddBroker(testcluster.Keys{"brokerName": "b"}).Addr
	c := &cluster{t: t, names: servers.Names, ran: map[string]bool{}}
	c.words = strings.NewReplacer("$A", a, "$B", b, "$DIR", dir, "$LOGICAL", "__syslo__global__")
	c.until("both groups", "clusterList", "(?s)$A.*$B")
	send := func(bodies ...string) {
		for _, body := range bodies {
			c.must("sendMessage -t S -b $LOGICAL -i 1 -p "+body, `$LOGICAL +1 +SEND_OK`)
		}
	}
	const files = `^The old mapping data is written to file ($DIR/S-\d+\.before)\nThe (\w+) .* ($DIR/S-\d+\.after)\n$`
	check.Equal(t, "the second file", c.must("updateStaticTopic -b a -t S -qn 2", files)[1], "new")
	c.refused("updateStaticTopic -b a -t S -qn 1", "cannot decrease")
	c.refused("updateStaticTopic -b a -t TBW102 -qn 1", "an ordinary topic")
	c.must("updateTopic -c DefaultCluster -t S -a +message.type=NORMAL", "success")
	c.refused("updateTopic -b $A -t S -w 1", "static topic")
	c.must("updateSubGroup -b $A -g G -r 7", "success")
	c.must("updateTopic -b $A -t %RETRY%G -r 1 -w 1", "success")
	c.until("the retry topic", "topicRoute -t %RETRY%G", "$A")
	send("m0", "m1", "m2")
	c.must("resetOffsetByTime -g G -t S -s 0 -b $A -q 1 -o 1", "offset to 1")

	ctx, die := context.WithCancel(t.Context())
	defer die()
	transport := dying{servers.Transport, die}
	tool := adminclient.New(adminclient.Config{NameServers: []string{c.names}, Transport: transport})
	_, err := static.Remap(ctx, tool, "S", []string{"b"})
	check.Equal(t, "the tool has died", errors.Is(err, context.Canceled), true)
	c.refused("status", `the static topic "S" has an unfinished remapping.*on its way to b`)
	send("m3")
	c.must("remappingStaticTopic -b b -t S", files)
	c.must("status", "name servers")
	c.must("getConsumerConfig -g G", `(?s)retryMaxTimes += +7.*retryMaxTimes += +7`)
	send("m4")

	c.must("topicStatus -t S", `(?s)$LOGICAL +1 +0 +10002 .*\na +1 +0 +3 .*\nb +1 +0 +2 `)
	c.until("the lag", "consumerProgress -g G", "Diff Total: 4\n")
	c.must("printMsg -t S", `(?s)m0.*m1.*m2.*queueOffset=10000.*m3.*m4`)
	check.Equal(t, "rest", c.must("consumeMessage -t S -b $LOGICAL -i 1 -o 2 -c 2", `(?s)m2.*BODY: m3(.*)`)[0], "\n")
	c.refused("consumeMessage -t S -b a", "static topic, whose queues have the broker name")
	c.must("queryMsgByOffset -t S -b $LOGICAL -i 1 -o 10001 -f UTF-8", `(?s)Queue Offset: +10001.*m4`)
	c.must("queryMsgByOffset -t S -b a -i 1 -o 2 -f UTF-8", `m2`)
	c.refused("queryMsgByOffset -t S -b $LOGICAL -i 2 -o 0", "no broker group leads a logical queue 2")
	c.skips("skipAccumulatedMessage -g G -t S", "#offset")
	c.must("consumerProgress -g G", "Diff Total: 0\n")
	c.must("undoResetOffset -g G -t S", `(?s)a +1 +3 +1\n.*b +1 +2 +0\n`)
	c.must("consumerProgress -g G", "Diff Total: 4\n")
	c.skips("skipAccumulatedMessage -g G -t S", "#offset")
	c.must("resetOffsetByTime -g G -t S -s 0 -f false", "#offset")
	c.must("consumerProgress -g G", "Diff Total: 5\n")

	saved := c.must("remappingStaticTopic -b a -t S", files)
	c.refused("remappingStaticTopic -b a -t Other -mf "+saved[0], `describes the topic "S"`)
	c.refused("updateStaticTopic -b a -t S -qn 3 -mf "+saved[0], "has 2 queues, and -qn says 3")
	c.refused("remappingStaticTopic -b a -t S -mf "+saved[0], "-fr true moves it back to b")
	c.warns("remappingStaticTopic -b a -t S -fr true -mf "+saved[0], "-b had no effect")
	send("m5")
	c.must("topicStatus -t S", `\nb +3 +0 +1 `)
	c.must("printMsg -t S", `(?s)m0.*m1.*m2.*m3.*m4.*m5`)

	c.must("exportMetadata -c DefaultCluster -f $DIR", "success")
	c.must("deleteTopic -c DefaultCluster -t S", "success")
	topics := func() []static.Topic {
		brokers := check.Must(tool.Brokers(t.Context(), ""))
		return check.Must(static.TopicsIn(tool.ReadSettings(t.Context(), brokers)))
	}
	check.Equal(t, "static topics", len(topics()), 0)
	c.refused("updateTopicList -b $A -f $DIR/metadata.json", "only with -c")
	c.must("updateTopicList -c DefaultCluster -f $DIR/metadata.json", "success")
	imported := topics()[0]
	check.Equal(t, "queues", len(imported.Layout.Queues), 2)
	check.Equal(t, "type", imported.Layout.Stored["b"].Attributes["message.type"], "NORMAL")
}

// rocketmq-streams creates its state topic with these two commands.
func TestStaticTopicTakesMorePhysicalQueues(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	servers := testcluster.Start(t, testcluster.Options{})
	a := servers.AddBroker(testcluster.Keys{"brokerName": "a"}).Addr
	b := servers.AddBroker(testcluster.Keys{"brokerName": "b"}).Addr
	c := &cluster{t: t, names: servers.Names, ran: map[string]bool{}}
	c.words = strings.NewReplacer("$A", a, "$B", b, "$LOGICAL", "__syslo__global__")
	c.until("both groups", "clusterList", "(?s)$A.*$B")
	c.must("updateStaticTopic -c DefaultCluster -t S -qn 4", "mapping")
	c.must("updateTopic -c DefaultCluster -t S -r 4 -w 4", "success")
	c.refused("updateTopic -b $A -t S -r 3 -w 8", "unreachable")
	c.refused("updateTopic -b $A -t S -r 8 -w 3", "unreachable")
	c.refused("updateTopic -b $A -t S -r 40000 -w 40000", "physical queues")
	for _, queue := range "0123" { // Each group now has physical queues with all these ids.
		servers.OK(a, code.SendMessage, testcluster.Send("S", queue-'0'), []byte{'m', byte(queue)})
	}
	c.must("remappingStaticTopic -b b -t S", "mapping")
	c.must("printMsg -t S", `(?s)m0.*m1.*m2.*m3`)
}
