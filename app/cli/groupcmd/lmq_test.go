package groupcmd

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestRetireWaitsForLMQsAndLiteTopics(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t plain", "updateTopic -c DefaultCluster -t P -a +message.type=LITE",
			"updateSubGroup -c DefaultCluster -g lite --attributes +lite.bind.topic=P")
		send := func(topic string, props ...string) {
			g.OK(g.addr["a"], code.SendMessage, testcluster.Send(topic, 0, props...), []byte("text"))
		}
		for _, name := range []string{"x", "x", "y"} {
			send("P", rocketmq.PropLiteTopic, name)
		}
		send("plain", message.PropMultiDispatch, "%LMQ%1,%LMQ%2,%LMQ%nobody")
		commit := func(lite, others int64) {
			g.commit("a", "lite", "%LMQ%$P$x", lite)
			g.commit("a", "%LMQ%device1", "%LMQ%1", others)
			g.commit("a", "%LMQ%device2", "%LMQ%2", others)
		}
		commit(0, 0)
		g.retire("a -dry-run", `lag: 2 of "lite" in "P"`, `unread: 1 in "P"`, `lag: 2 of "%LMQ%" in "%LMQ%"`,
			`"P": its type is LITE`)
		g.expect(g.watchRetire("a -yes -abandon plain", "", map[string]func(){
			`"lite" is 2 behind in "P"`: func() { commit(2, 0) },
			`Waiting: lag: 2 of "%LMQ%"`: func() {
				commit(2, 1)
				g.commit("a", "lite", "%LMQ%$P$y", 1)
			},
		}), "a is retired")
	})
}
