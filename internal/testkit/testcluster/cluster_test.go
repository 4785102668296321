package testcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// This is the one failover in make test.
func TestMessageSurvivesTheCrashOfTheMaster(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		c := Start(t, Options{Controllers: 3, Brokers: 3})
		consume := func(addr string, offset int64, want string) {
			t.Helper()
			got := Texts(t, c.OK(addr, code.PullMessage, Pull("g", "T", 0, offset), nil))
			check.Equal(t, "messages", fmt.Sprint(got), want)
		}
		old := c.AwaitMaster("")
		c.OK(old, code.SendMessage, Send("T", 0), []byte("read"))
		consume(old, 0, "[read]")
		c.OK(old, code.UpdateConsumerOffset, Commit("g", "T", 0, 1), nil)
		c.OK(old, code.SendMessage, Send("T", 0), []byte("unread"))
		c.Crash(c.Broker(old))

		next := c.AwaitMaster(old)
		c.Served(next, code.SendMessage, Send("T", 0), []byte("later"))
		var committed header.QueryConsumerOffsetResponse
		query := &header.QueryConsumerOffsetRequest{ConsumerGroup: "g", Topic: "T"}
		check.NoError(t, c.OK(next, code.QueryConsumerOffset, query, nil).Decode(&committed))
		consume(next, committed.Offset, "[unread later]")
	})
}

func TestBrokerRunsOnItsOwnClock(t *testing.T) {
	c, now := Start(t, Options{}), time.UnixMilli(1_700_000_000_000)
	b := c.NewBroker(Keys{"namesrvAddr": ""})
	b.Clock = clock.NewManual(now)
	c.Restart(b)
	c.OK(b.Addr, code.SendMessage, Send("T", 0), []byte("text"))
	var v message.View
	check.NoError(t, v.Parse(c.OK(b.Addr, code.PullMessage, Pull("g", "T", 0, 0), nil).Body))
	check.Equal(t, "store timestamp", v.StoreTimestamp(), now.UnixMilli())
}
