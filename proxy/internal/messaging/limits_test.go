package messaging

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

func TestProducersLearnTheBrokersLimits(t *testing.T) {
	run(t, nil, func(c *client) {
		producer := c.join(`settings{publishing{}}`)
		c.A.On(code.GetBrokerConfig, fake.Answer(nil, "maxMessageSize=5000000\ntimerMaxDelaySec=900000\n"))
		c.B.On(code.GetBrokerConfig, fake.Answer(nil, "maxMessageSize=6000000\ntimerMaxDelaySec=1\n"))
		began := time.Now()
		c.s.FollowBrokers(c.ctx)
		check.Equal(c, "size", producer.command().GetSettings().GetPublishing().GetMaxBodySize(), 6000000)
		check.Equal(c, "at once", time.Since(began) < time.Second, true)

		c.A.On(code.GetBrokerConfig, fake.Hold)
		c.B.On(code.GetBrokerConfig, fake.Refuse(code.NoPermission))
		c.B.Take(code.GetBrokerConfig)
		c.s.FollowBrokers(c.ctx)
		c.s.FollowBrokers(c.ctx)
		c.B.Count(code.GetBrokerConfig, 1)
		check.Equal(c, "kept size", c.s.Limits().MaxMessageSize, 6000000)
		check.Equal(c, "kept delay", c.s.Limits().MaxDelayMs, 900_000_000)
	})
}
