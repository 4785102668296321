package broker

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestAnOversizedRequestLeavesTheForwardingConnectionOpen(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"autoCreateTopicEnable": "true"})
		link := func() string {
			g.replica.client.send("T", 0, "ordinary", "long", strings.Repeat("\x03", 32000))
			return check.Must(g.replica.Broker.client.Conn(t.Context(), g.master.Addr())).LocalAddr()
		}
		before := link()
		many := rawHeader{"pollTime": "5000"}
		for i := range 1023 {
			many[strconv.Itoa(i)] = "v"
		}
		for _, rc := range []code.Request{code.SendMessageV2, code.UpdateConsumerOffset, code.PopMessage} {
			g.replica.client.refused(rc, many, nil, code.MessageIllegal, "header fields, and the limit is 1024")
		}
		g.replica.client.refused(code.UpdateConsumerOffset, nil, make([]byte, remoting.MaxFrame-128),
			code.MessageIllegal, "too large to forward")
		check.Equal(t, "the follower's end of the connection", link(), before)
	})
}

func TestAHeaderThatMayOutgrowItsLengthFieldIsNotForwarded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"maxMessageSize": strconv.Itoa(4 * remoting.MaxFrame)})
		long := rocketmq.WithFields(nil, "k", strings.Repeat("\x00", remoting.MaxFrame/len(`\u0000`)))
		g.replica.client.UseEncoding(header.Binary)
		g.replica.client.refused(code.UpdateConsumerOffset, long, nil, code.MessageIllegal, "too large to forward")
	})
}

func TestAnOversizedReplyIsNotOfferedToTheReplicas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.master.until("the master knows its replica", func() bool { return g.master.readiness.KnownPeers() > 0 })
		link := func() string {
			return check.Must(g.master.Broker.client.Conn(t.Context(), g.replica.Addr())).LocalAddr()
		}
		before := link()
		fields := []string{"a", "repliers", "b", replies, "c", rocketmq.AutoCreateTopic, "d", "4", "e", "0", "f", "0",
			"g", "77", "h", "0", "i", replyTo("nobody").Properties}
		fields = append(fields, slices.Repeat([]string{"x", "v"}, 1024-len(fields)/2)...)
		g.master.client.refused(code.SendReplyMessageV2, rocketmq.WithFields(nil, fields...), "answer",
			code.SystemError, "channel of <nobody> not found")
		check.Equal(t, "the master's end of the connection", link(), before)
	})
}

func TestASendAboveMaxMessageSizeIsRefusedBeforeItsBodyArrives(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		_, network := newHost(t)
		conn := check.Must(netw.Dial(t.Context(), network, b.Addr()))
		defer func() { _ = conn.Close() }()
		send := remoting.Command{Code: int32(code.SendMessageV2)}
		frame := remoting.AppendCommand(nil, &send, rawHeader{"b": "T"}, make([]byte, 15<<20))
		check.Must(conn.Write(frame[:64<<10]))
		reply := make([]byte, 1<<10)
		text := string(reply[:check.Must(conn.Read(reply))])
		check.Equal(t, text, strings.Contains(text, "msg body length limit"), true)
	})
}
