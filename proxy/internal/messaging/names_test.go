package messaging

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
)

func TestASessionIsChargedForItsNames(t *testing.T) {
	run(t, nil, func(c *client) {
		c.join(producer)
		session := c.s.sessions["me"]
		session.subscribe("G", "T")
		check.Equal(c, "the charge of an ordinary client", c.s.Names.Used(), 0)

		c.s.Names.Limit = 4096
		for i := range 100 {
			session.subscribe("G", fmt.Sprintf("%0127d", i))
		}
		check.Equal(c, "the topics are bounded", len(session.subscriptions) < 20, true)
		longest := c.with("x-mq-client-id", strings.Repeat("c", maxClientIDLen))
		longest.expect(mqv2.Code_TOO_MANY_REQUESTS, "Heartbeat", "")
		check.Equal(c, "sessions", c.s.Sessions.Used(), 1)
		c.with("x-mq-client-id", "ordinary").join(producer)

		c.expect(mqv2.Code_OK, "NotifyClientTermination", "")
		check.Equal(c, "the charge after its end", c.s.Names.Used(), 0)
	})
}
