package broker

import (
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestAnOversizedRequestLeavesTheForwardingConnectionOpen(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, map[string]string{"autoCreateTopicEnable": "true"})
		link := func() string {
			g.replica.client.send("T", 0, "ordinary", "long", strings.Repeat("\x03", 32000))
			return check.Must(g.replica.Broker.client.Conn(t.Context(), g.master.Addr())).LocalAddr()
		}
		before := link()
		many := rocketmq.WithFields(nil, append(slices.Repeat([]string{"k", "v"}, 1023), "pollTime", "5000")...)
		for _, rc := range []code.Request{code.SendMessageV2, code.UpdateConsumerOffset, code.PopMessage} {
			g.replica.client.refused(rc, many, nil, code.MessageIllegal, "1024 header fields")
		}
		g.replica.client.refused(code.UpdateConsumerOffset, nil, make([]byte, remoting.MaxFrame-128),
			code.MessageIllegal, "too large to forward")
		check.Equal(t, "the follower's end of the connection", link(), before)
	})
}
