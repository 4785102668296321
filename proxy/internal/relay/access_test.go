package relay

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/remoting/code"
)

func stored(topic string) fake.Handler {
	return fake.Answer(nil, fake.Record(message.Draft{Topic: topic}, 1))
}

func TestWhoMaySendEachRequest(t *testing.T) {
	const (
		publishers = "writer topiconly"
		consumers  = "reader"
		members    = "reader grouponly"
		describers = "reader getter writer topiconly"
		text       = `{"topic":"t", "consumerGroup":"g", "group":"g", "acks":[{"t":"t","c":"g"}],
			"mqSet":[{"topic":"t"}], "consumerDataSet":[{"groupName":"g", "subscriptionDataSet":[{"topic":"t"}]}]}`
	)
	run(t, fake.Guarded(nil), func(c *tester) {
		c.SetUsers(slices.Concat(fake.DefaultUsers,
			[]string{"getter Get Topic:t Group:g", "updater Update Topic:t Group:g"},
			[]string{"replier Pub Topic:t Topic:DefaultCluster_REPLY_TOPIC"})...)
		c.Pass(time.Second)
		c.A.On(code.ViewMessageByID, stored("t"))
		h := fake.Fields{
			"bname": "a", "topic": "t", "consumerGroup": "g", "group": "g", "offset": "1", "commitLogOffset": "1",
		}
		tested := 0
		for allowed, requests := range map[string][]code.Request{
			publishers: {
				code.SendMessage, code.SendMessageV2, code.SendBatchMessage, code.RecallMessage, code.EndTransaction,
			},
			"replier": {code.SendReplyMessage, code.SendReplyMessageV2},
			consumers: {
				code.ConsumerSendMsgBack, code.PullMessage, code.LitePullMessage, code.PopMessage, code.Notification,
				code.AckMessage, code.ChangeMessageInvisibleTime, code.BatchAckMessage, code.LockBatchMQ,
				code.UnlockBatchMQ, code.HeartBeat, code.QueryAssignment,
			},
			members:                {code.UnregisterClient, code.CheckClientConfig},
			consumers + " updater": {code.UpdateConsumerOffset},
			consumers + " getter":  {code.QueryConsumerOffset, code.GetConsumerListByGroup},
			"getter":               {code.GetConsumerConnectionList},
			describers: {
				code.GetRouteInfoByTopic, code.GetMaxOffset, code.GetMinOffset, code.SearchOffsetByTimestamp,
				code.GetEarliestMsgStoreTime,
			},
		} {
			for _, rc := range requests {
				tested++
				c.Takes(0, func() { c.expect(code.NoPermission, rc, h, text) })
				for _, user := range strings.Fields(describers + " owner grouponly updater other stranger") {
					want := code.NoPermission
					if user == "owner" && allowed != "replier" || slices.Contains(strings.Fields(allowed), user) {
						want = code.Success
					}
					reply := <-c.as(user).ask(rc, h, text)
					check.Equal(c, fmt.Sprintf("%v by %s: %s", rc, user, reply.Remark), code.Response(reply.Code), want)
				}
			}
		}
		c.as("replier").expect(code.Success, code.SendReplyMessage, h, text)
		check.Equal(c, "requests", tested, len(brokerRequests)+len(clusterRequests)+3) // See Relay.Router.
	})
}

func TestAnOffsetMustLeadToAPermittedTopic(t *testing.T) {
	run(t, fake.Guarded(nil), func(c *tester) {
		for rc, key := range map[code.Request]string{
			code.EndTransaction: "commitLogOffset", code.ConsumerSendMsgBack: "offset",
		} {
			owner, h := c.as("owner"), fake.Fields{"bname": "a", "topic": "t", "group": "g", key: "100"}
			c.A.On(code.ViewMessageByID,
				stored("other"), fake.Refuse(code.SystemError), fake.Answer(nil, "damaged"), stored("t"))
			for _, want := range []code.Response{code.NoPermission, code.SystemError, code.ServiceNotAvailable} {
				owner.expect(want, rc, h, "")
				c.A.One(code.ViewMessageByID, "offset=100", "AccessKey=inner")
			}
			owner.expect(code.InvalidParameter, rc, fake.Fields{"bname": "a", "group": "g", key: "x"}, "")
			owner.expect(code.VersionNotSupported, rc, fake.Fields{"group": "g", key: "100"}, "")
			c.A.Count(rc, 0)
			owner.expect(code.Success, rc, h, "")
			c.as("inner").expect(code.Success, rc, h, "")
			c.A.Count(code.ViewMessageByID, 1)
		}
	})
}

func TestWhoseSignatureReachesTheBroker(t *testing.T) {
	exempt := fmt.Sprint(int(code.GetMinOffset))
	keys := fake.Guarded(fake.Keys{"authenticationWhitelist": exempt, "authorizationWhitelist": exempt})
	run(t, keys, func(c *tester) {
		c.SetUsers("new Sub Topic:t", "local Sub Topic:t@"+fake.ClientHost, "far Sub Topic:t@"+fake.ProxyHost)
		h := fake.Fields{"bname": "a", "topic": "t"}
		for user, signer := range map[string]string{"new": "new", "local": "inner"} {
			c.as(user).expect(code.Success, ping, h, "")
			c.A.One(ping, "AccessKey="+signer)
		}
		c.as("far").expect(code.NoPermission, ping, h, "")
		c.expect(code.Success, code.GetMinOffset, h, "")
		c.A.One(code.GetMinOffset, "AccessKey=inner")
	})
}

func TestARevocationClosesPollsAndMembers(t *testing.T) {
	for rc, closes := range map[code.Request]bool{code.PopMessage: true, code.HeartBeat: true, code.AckMessage: false} {
		run(t, fake.Guarded(nil), func(c *tester) {
			h := fake.Fields{"bname": "a", "topic": "t", "consumerGroup": "g"}
			text := `{"consumerDataSet":[{"groupName":"g"}]}`
			c.as("other").expect(code.NoPermission, rc, h, text)
			c.as("reader").expect(code.Success, rc, h, text)
			c.SetUsers("reader Sub Topic:t")
			c.Pass(time.Second)
			check.Equal(c, "closed after "+rc.String(), !c.conn.Alive(), closes)
		})
	}
}

func TestTransactionChecksAreWithheldFromOtherTenants(t *testing.T) {
	run(t, fake.Guarded(nil), func(c *tester) {
		const txn = code.CheckTransactionState
		c.as("writer").expect(code.Success, code.HeartBeat, nil, "{}")
		broker := c.A.Take(code.HeartBeat)[0].Conn
		c.gets(fake.Ask(broker, txn, fake.Fields{"topic": "other"}, ""), code.NoPermission)
		c.gets(fake.Ask(broker, txn, fake.Fields{"topic": "t"}, ""), code.Success)
		c.events.One(txn, "topic=t")
		c.gets(fake.Ask(broker, code.GetConsumerRunningInfo, nil, ""), code.Success)
	})
}

func TestASendNeedsTheRightToItsLMQs(t *testing.T) {
	run(t, fake.Guarded(nil), func(c *tester) {
		for queue, want := range map[string]code.Response{"%LMQ%x": code.NoPermission, "%LMQ%$t$x": code.Success} {
			h := fake.Fields{"bname": "a", "topic": "t", "properties": "INNER_MULTI_DISPATCH\x01" + queue}
			c.as("writer").expect(want, code.SendMessage, h, "x")
		}
	})
}
