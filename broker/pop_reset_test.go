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

func TestWhichResetsAndUndoingsMoveRetries(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]func(b popBroker, resetTo func(ms int64)){
		"a replay": func(b popBroker, resetTo func(int64)) {
			at := b.clk.NowMs()
			b.skip(time.Hour)
			resetTo(at)
			b.pop("a")
		},
		"a repeated reset": func(b popBroker, resetTo func(int64)) {
			for range 2 {
				resetTo(b.clk.NowMs())
				b.skip(time.Second)
			}
			b.client.undo(false)
			b.pop("a")
		},
		"an earlier reset with the same id": func(b popBroker, resetTo func(int64)) {
			resetTo(-1)
			b.fill(0, "b")
			b.ack(b.pop("b")...)
			b.skip(time.Hour)
			b.fill(0, "c")
			resetTo(-1)
			b.client.undo(false)
			b.pop("c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := startPopBroker(t, 1)
			b.fill(0, "a")
			b.pop("a")
			b.skip(popInvisible)
			b.until("the retry waits", func() bool { return len(b.all("%RETRY%G_T", 0)) == 1 })
			b.skip(time.Second)
			script(b, func(ms int64) {
				b.client.ok(code.InvokeBrokerToResetOffset,
					&header.ResetOffsetRequest{Group: "G", Topic: "T", Timestamp: ms}, nil)
			})
		})
	}
}
