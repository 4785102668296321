package clustercmd

import (
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/code"
)

func TestShowSumsWhatWaitsForATopic(t *testing.T) {
	withOrders(t, func(s *shell, a, b string) {
		s.prints("topic show Both", `Waiting messages: +none\n`)
		for _, addr := range []string{a, b} {
			h := testcluster.Send("Both", 0)
			h.Properties = "TIMER_DELAY_SEC\x01600\x02"
			s.OK(addr, code.SendMessage, h, []byte("later"))
		}
		s.prints("topic show Both", `Waiting messages: +timers 2\n`)
	})
}

func TestQuestionNeverHidesWaitingMessages(t *testing.T) {
	const more = " Further messages that wait for it: "
	for w, want := range map[*usage.Waiting]string{
		nil: more + "unknown.", {}: "", {Partial: true}: more + "unknown.",
		{Delayed: 2, Partial: true}: more + "delayed 2, and perhaps more.",
	} {
		check.Equal(t, "the remark", waitingRemark(w), want)
	}
}
