package broker

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestResetSkipsTheRetriesOfPoppedMessages(t *testing.T) {
	t.Parallel()
	for v2, retries := range map[string]string{"false": "%RETRY%G_T", "true": "%RETRY%G+T"} {
		b := startPopBroker(t, 1, "enableRetryTopicV2", v2)
		resetTo := func(ms int64) {
			b.client.ok(code.InvokeBrokerToResetOffset,
				&header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: ms}, nil)
		}
		b.fill(0, "a")
		b.pop("a")
		b.skip(popInvisible)
		b.until("the retry waits", func() bool { return len(b.all(retries, 0)) == 1 })
		b.skip(time.Second)
		resetTo(b.clk.NowMs())
		b.pop("")
		b.equal("the retry is in the account", b.client.missed() != "", true)

		b.client.undo(false)
		b.ack(b.pop("a")...)
		b.equal("the account after the undoing", b.client.missed(), "")
		resetTo(0) // A replay repeats the message, and not its retry too.
		b.pop("a")
	}
}
