package messaging

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	members       = code.GetConsumerConnectionList
	pushHeartbeat = "$G client_type:PUSH_CONSUMER"
)

func listing(id string) fake.Handler {
	return fake.Answer(nil, fmt.Sprintf(`{"connectionSet":[{"clientId":%q}]}`, id))
}

// leaseAndBreak receives a message, and then loses the connection. It returns the client with a new one.
func (c *client) leaseAndBreak(language string) *client {
	c = c.with("x-mq-language", language)
	c.join(consumer)
	c.lease(1)
	check.NoError(c, c.conn.Close())
	c.dial()
	c.Pass(0)
	return c
}

func TestTheMessagesOfAKilledConsumerAreGivenBack(t *testing.T) {
	for language, maxWait := range map[string]time.Duration{"JAVA": 2500 * ms, "GO": 12 * time.Second} {
		run(t, nil, func(c *client) {
			c.A.On(members, fake.Refuse(code.ConsumerNotOnline), listing("another"))
			for _, first := range []string{"true", "false"} {
				c = c.leaseAndBreak(language)
				c.Pass(maxWait - 1)
				c.A.Count(change, 0)
				c.Pass(1)
				got := c.A.One(change, "offset=1", "invisibleTime=0")
				check.Equal(c, "counts no retry", fmt.Sprint(got.Fields["suspend"] == "true"), first)
				check.Equal(c, "leases", c.s.Leases.Used(), 0)
			}
		})
	}
}

func TestAConsumerThatReconnectsKeepsItsMessages(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(members, fake.Hold)
		c = c.leaseAndBreak("JAVA")
		c.Pass(2 * time.Second)
		stream := c.join(consumer)
		c.Pass(10 * time.Second)
		c.A.Count(members, 0)

		check.NoError(c, stream.CloseSend())
		c.Pass(streamTimeout)
		question := c.A.One(members, "consumerGroup=g")
		c.join(consumer) // The broker's answer is outdated.
		listing("another")(question)
		c.A.Count(change, 0)
		check.Equal(c, "leases", c.s.Leases.Used(), 1)
	})
}

// A floating IP can leave a host and return. The messages that were written meanwhile have reached nobody.
func TestMessagesThatMayBeLostWithTheirConnectionAreNotRenewed(t *testing.T) {
	run(t, nil, func(c *client) {
		c.join(consumer)
		c.lease(1)
		c.Pass(time.Second)
		c.lease(2)
		check.NoError(c, c.conn.Close())
		c.dial()
		c.join(consumer)
		c.Pass(40 * time.Second)
		c.A.One(change, "offset=1", "invisibleTime=60000")
		check.Equal(c, "leases", c.s.Leases.Used(), 1)
	})
}

func TestAConsumerThatMayBeAtAnotherProxyKeepsItsMessages(t *testing.T) {
	for _, answer := range []fake.Handler{listing("me"), fake.Refuse(code.NoPermission), fake.Answer(nil, "{")} {
		run(t, fake.Keys{"defaultInvisibleTimeMills": "600000"}, func(c *client) {
			c.A.On(members, answer)
			c.leaseAndBreak("JAVA")
			c.Pass(sessionTimeout)
			check.Equal(c, "leases after 30 s", c.s.Leases.Used(), 1)
			c.Pass(sweepInterval)
			check.Equal(c, "leases", c.s.Leases.Used(), 0)
			check.Equal(c, "sessions", len(c.s.sessions), 0)
			c.A.Count(change, 0)
		})
	}
}

func TestAConsumerIsRegisteredFromItsHeartbeats(t *testing.T) {
	run(t, nil, func(c *client) {
		c.A.On(members, listing("another"))
		c.expect(mqv2.Code_OK, "Heartbeat", pushHeartbeat)
		beat := c.heartbeat()
		check.Equal(c, "heartbeat", fmt.Sprintln(beat.ClientID, beat.ConsumerDataSet[0].GroupName, beat.WithoutSub),
			"me g true\n")
		c.lease(1)
		conn := c.A.One(code.PopMessage).Conn
		check.Equal(c, "a question that needs a stream",
			string((<-fake.Ask(conn, code.ConsumeMessageDirectly, nil, record(1))).Remark), errNoStream.Remark)
		for _, text := range []string{pushHeartbeat, ""} {
			c.Pass(10 * time.Second)
			c.expect(mqv2.Code_OK, "Heartbeat", text)
		}
		check.Equal(c, "registered", conn.Alive(), true)
		c.A.Count(change, 0)

		c.Pass(heartbeatTimeout)
		check.Equal(c, "registered", conn.Alive(), false)
		c.A.Count(change, 2)[1].Expect(c, "invisibleTime=0") // The first is a renewal.

		c.expect(mqv2.Code_OK, "Heartbeat", "")
		conn = c.lastHeartbeat().Conn
		c.join(consumer)
		check.Equal(c, "with subscriptions", c.heartbeat().WithoutSub, false)
		check.Equal(c, "the earlier link is open", conn.Alive(), false)
		c.with("x-mq-client-id", "left at shutdown").expect(mqv2.Code_OK, "Heartbeat", pushHeartbeat)
	})
}

func TestHeartbeatsThatRegisterNothing(t *testing.T) {
	run(t, nil, func(c *client) {
		c.expect(mqv2.Code_UNRECOGNIZED_CLIENT_TYPE, "Heartbeat", "")
		c.expect(mqv2.Code_ILLEGAL_CONSUMER_GROUP, "Heartbeat", "client_type:PUSH_CONSUMER")
		c.expect(mqv2.Code_OK, "Heartbeat", "client_type:PRODUCER")
		c.A.Count(code.HeartBeat, 0)
	})
}

func TestAHeartbeatNeedsRoomForItsConnectionsToBrokers(t *testing.T) {
	run(t, nil, func(c *client) {
		budget := &c.Cluster.ClientLinks
		budget.Limit = 3
		c.expect(mqv2.Code_OK, "Heartbeat", pushHeartbeat)
		second := c.with("x-mq-client-id", "second")
		second.expect(mqv2.Code_TOO_MANY_REQUESTS, "Heartbeat", pushHeartbeat)
		check.Equal(c, "the first client's two broker groups", budget.Used(), 2)

		c.expect(mqv2.Code_OK, "NotifyClientTermination", "")
		second.expect(mqv2.Code_OK, "Heartbeat", pushHeartbeat)
	})
}
