package broker

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

// createQueues sends to new LMQs or lite topics until one is refused, and returns their number.
func (p *peer) createQueues(topic string, areLite bool) (n int) {
	for ; n < 200; n++ {
		h := sendToQueueZero(topic)
		h.Properties = propText(multiDispatch, fmt.Sprint("%LMQ%", topic, n))
		if areLite {
			h.Properties = propText(rocketmq.PropLiteTopic, fmt.Sprint(n))
		}
		if code.Response(p.call(code.SendMessage, h, "x").Code) == code.LMQQuotaExceeded {
			break
		}
	}
	return n
}

func TestLightQueuesAreChargedToTheirUserAlsoAfterARestart(t *testing.T) {
	for _, areLite := range []bool{false, true} {
		t.Run(fmt.Sprint("lite=", areLite), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				s := startTeams(t, nil)
				for _, user := range []string{"a", "b"} {
					s.root.setRule(user, "Allow", "All", "Topic:%LMQ%"+user+"-*")
				}
				s.derived.lmqs.Memory = brokertest.Account(limits.LMQKind, 30)
				check.Equal(t, "the queues of one user", s.a.createQueues("a-1", areLite), 30)
				s.restart()
				s.derived.lmqs.Memory = brokertest.Account(limits.LMQKind, 30)
				check.Equal(t, "those in its next topic", s.login("a").createQueues("a-2", areLite), 0)
				check.Equal(t, "those of another user", s.login("b").createQueues("b-1", areLite), 6)
			})
		})
	}
}
