package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func TestTimerOfTheONSClient(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := startBroker(t, nil)
		in := func(d time.Duration) string { return fmt.Sprint(time.Now().Add(d).UnixMilli()) }
		b.client.send("T", 0, "timed", "__STARTDELIVERTIME", in(10*time.Second))
		b.client.send("T", 0, "past", "__STARTDELIVERTIME", in(-time.Second))
		b.client.send("T", 0, "text", "__STARTDELIVERTIME", "soon")
		b.client.send("T", 0, "both", "TIMER_DELIVER_MS", in(time.Second), "__STARTDELIVERTIME", in(time.Hour))
		b.client.send("T", 0, "half", "__STARTDELIVERTIME", in(-time.Second), "TRAN_MSG", "true", "PGROUP", "P")
		time.Sleep(9 * time.Second)
		check.Equal(t, "after 9 s", fmt.Sprint(bodies(b.all("T", 0))), "[past text both]")
		time.Sleep(2 * time.Second)
		check.Equal(t, "after 11 s", fmt.Sprint(bodies(b.all("T", 0))), "[past text both timed]")
	})
}

func TestReceivedTransactionalMessageCanBeSentOn(t *testing.T) {
	t.Parallel()
	b := startBroker(t, nil)
	b.client.ok(code.EndTransaction, b.client.begin("key"), nil)
	h := sendToQueueZero("Next")
	h.Properties = string(b.all("T", 1)[0].Properties())
	// A client that begins a transaction sets PGROUP to its own group.
	for _, group := range []string{"P", "relay"} {
		h.ProducerGroup = group
		b.client.ok(code.SendMessage, h, "from "+group)
	}
	stored := b.all("Next", 0)
	check.Equal(t, "the visible messages", fmt.Sprint(bodies(stored)), "[from relay]")
	check.Equal(t, "TRAN_MSG", string(stored[0].Properties().Lookup("TRAN_MSG")), "")
}
