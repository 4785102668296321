package testcluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

func TestMessageSurvivesTheCrashOfTheMaster(t *testing.T) {
	t.Parallel()
	c := Start(t, Options{Controllers: 3, Brokers: 3})
	old := c.AwaitMaster("")
	c.OK(old, code.SendMessage, Send("T", 0), []byte("text"))
	c.Crash(c.Broker(old))
	next := c.AwaitMaster(old)
	check.Eventually(t, "the new master serves the message", func() bool {
		return fmt.Sprint(Texts(t, c.Reply(next, code.PullMessage, Pull("g", "T", 0, 0), nil))) == "[text]"
	})
}

func TestBrokerRunsOnItsOwnClock(t *testing.T) {
	t.Parallel()
	c, now := Start(t, Options{}), time.UnixMilli(1_700_000_000_000)
	b := c.NewBroker(Keys{"namesrvAddr": ""})
	b.Clock = clock.NewManual(now)
	c.Restart(b)
	c.OK(b.Addr, code.SendMessage, Send("T", 0), []byte("text"))
	var v message.View
	check.NoError(t, v.Parse(c.OK(b.Addr, code.PullMessage, Pull("g", "T", 0, 0), nil).Body))
	check.Equal(t, "store timestamp", v.StoreTimestamp(), now.UnixMilli())
}
