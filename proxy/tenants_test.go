package proxy_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/proxy/internal/mqv2"
	fake "github.com/castor-mq/castor/proxy/internal/proxytest"
	"github.com/castor-mq/castor/proxy/internal/upstream"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// withTenants runs a test behind a proxy that is a member of the cluster, and behind one that is not.
// The proxy signs as the user plain, and with its own account for the user sourced.
func withTenants(t *testing.T, test func(*client)) {
	t.Parallel()
	for name, secret := range map[string]string{"member": testcluster.SecretFile(t), "no secret": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			common := fake.Guarded(keys{"clusterSecretFile": secret})
			c := start(t, startCluster(t, 1, common), common)
			c.addUser("plain", "Normal", c.name.Name)
			c.addUser("sourced", "Normal", c.name.Name)
			c.allowFrom("sourced", localhost)
			c.addUser("last", "Normal", c.name.Name)
			c.as("last").expect(ok, c.sending("first", &system{})) // The proxy has now read all rules.
			test(c)
		})
	}
}

var tenants = []string{"plain", "sourced"}

func (c *client) setQuota(user, kind string, limit int) {
	c.admin(code.UpdateQuotas, nil, fmt.Sprintf(`[{"subject":"User:%s","limits":{%q:%d}}]`, user, kind, limit))
}

// quotaOf returns the only quota of a user.
func (c *client) quotaOf(user string) adminext.QuotaUse {
	reply := c.connect("inner").OK(c.cluster.Brokers[0].Addr, code.ListQuotas, nil, []byte("User:"+user))
	return testcluster.Body[[]adminext.QuotaUse](c.T, reply)[0]
}

func (c *client) expectQuota(err error, kind string) {
	c.Helper()
	c.contains(fmt.Sprint(err), rocketmq.QuotaMarker, kind)
	check.Equal(c.T, fmt.Sprint("clients back off after ", err), hasStatus(err, mqv2.Code_TOO_MANY_REQUESTS) ||
		upstream.HasCode(err, code.SystemBusy, code.ServiceNotAvailable), true)
}

func TestAQuotaIsTheSameThroughAProxy(t *testing.T) {
	withTenants(t, func(c *client) {
		half := testcluster.Send(c.name.Name, 0, message.PropTransaction, "true", message.PropProducerGroup, "p")
		half.SysFlag = message.FlagPrepared
		for _, user := range tenants {
			c.setQuota(user, "transactions", 4)
			old := c.connect(user) // Its refusal has the code that a former master gives too.
			old.Transport.Represent(remoting.Origin{Language: code.Java, Version: code.V4_9_4})
			remote := func(via testcluster.Client, addr string) func() error {
				return func() error {
					_, err := via.Call(addr, code.SendMessage, half, []byte("x"))
					return err
				}
			}
			ways := []func() error{
				func() error {
					return c.as(user).try(c.sending("x", &system{MessageType: mqv2.MessageType_TRANSACTION}))
				},
				remote(old, c.addr()), remote(c.connect(user), c.addr()),
				remote(c.connect(user), c.cluster.Brokers[0].Addr),
			}
			for _, send := range ways {
				check.NoError(c.T, send())
			}
			for _, send := range ways {
				c.expectQuota(send(), "transactions")
			}
			use := c.quotaOf(user)
			check.Equal(c.T, "use and refusals of "+user, fmt.Sprint(use.Use, use.Throttled), "4 4")
		}
	})
}

func TestARateIsTheSameThroughAProxy(t *testing.T) {
	withTenants(t, func(c *client) {
		for _, user := range tenants {
			c.setQuota(user, "bytesIn", 10)
			_ = c.as(user).try(c.sending(bulk, &system{})) // A rate can allow one message of any size.
			c.expectQuota(c.as(user).try(c.sending(bulk, &system{})), "bytesIn")
			c.as("last").expect(ok, c.sending(bulk, &system{}))
		}
	})
}

func TestAClientOfAProxyCountsAsOneConnection(t *testing.T) {
	withTenants(t, func(c *client) {
		for _, user := range tenants {
			c.setQuota(user, "connections", 2)
			send := func(addr string) error {
				_, err := c.connect(user).Call(addr, code.SendMessage, testcluster.Send(c.name.Name, 0), []byte("x"))
				return err
			}
			first, second := c.withID("first").as(user), c.withID("second").as(user)
			check.NoError(c.T, send(c.addr()))
			first.join(true)
			first.receive()
			check.Equal(c.T, "connections of "+user, c.quotaOf(user).Use, 2)
			c.expectQuota(send(c.addr()), "connections")
			c.expectQuota(send(c.cluster.Brokers[0].Addr), "connections")
			second.join(true)
			c.expectQuota(second.try(c.receiving(time.Minute)), "connections")
			second.expect(ok, c.sending("x", &system{})) // Sends share the proxy's own connection.
		}
	})
}

func TestAClientCannotChargeAnotherUser(t *testing.T) {
	withTenants(t, func(c *client) {
		h := anyHeader{
			"producerGroup": "p", "topic": c.name.Name, "defaultTopic": "TBW102", "defaultTopicQueueNums": "4",
			"queueId": "0", "sysFlag": "0", "bornTimestamp": "1", "flag": "0", rocketmq.UserField: "last",
		}
		for _, user := range tenants {
			c.setQuota(user, "bytesIn", 10)
			_, err := c.connect(user).Call(c.addr(), code.SendMessage, h, []byte("x"))
			c.contains(fmt.Sprint(err), "may not set "+rocketmq.UserField)
			direct := c.connect(user)
			_, _ = direct.Call(c.cluster.Brokers[0].Addr, code.SendMessage, h, []byte(bulk))
			_, err = direct.Call(c.cluster.Brokers[0].Addr, code.SendMessage, h, []byte(bulk))
			c.expectQuota(err, "User:"+user)
		}
	})
}

// inbox is a remoting.Handler that keeps the bodies of the replies that are pushed to a requester.
type inbox chan string

func (in inbox) Serve(r *remoting.Request) {
	if code.Request(r.Code) == code.PushReplyMessageToClient {
		in <- string(r.Body)
	}
	r.Reply(code.Success, "", nil, nil)
}

func (inbox) Opened(*remoting.Conn)    {}
func (inbox) Closed(*remoting.Conn)    {}
func (inbox) BurstEnd()                {}
func (inbox) Answered(remoting.Answer) {}

func TestAReplyThroughAProxyReachesOnlyTheUserThatAsked(t *testing.T) {
	withTenants(t, func(c *client) {
		users := []string{"plain", "sourced", "inner", "last"}
		requesters, inboxes := map[string]testcluster.Client{}, map[string]inbox{}
		for _, user := range users {
			inboxes[user] = make(inbox, len(users))
			requester := testcluster.Client{T: c.T, Transport: remoting.NewClient(inboxes[user], nil)}
			c.Cleanup(requester.Transport.Close)
			requester.Transport.SignWith(login(user).Sign)
			requester.OK(c.addr(), code.HeartBeat, nil,
				[]byte(`{"clientID":"id","producerDataSet":[{"groupName":"p"}]}`))
			requesters[user] = requester
		}
		responder := c.connect("last")
		for _, user := range users {
			var sent header.SendMessageResponse
			request := testcluster.Send(c.name.Name, 0, message.PropReplyToClient, "id")
			check.NoError(c.T, requesters[user].OK(c.addr(), code.SendMessage, request, []byte("?")).Decode(&sent))
			var v message.View
			check.NoError(c.T, v.Parse(responder.OK(c.addr(), code.PullMessage,
				testcluster.Pull(c.name.Name, c.name.Name, 0, sent.QueueOffset), nil).Body))
			to, _ := v.Properties().Get(message.PropReplyToClient)
			reply := testcluster.Send("DefaultCluster"+rocketmq.ReplySuffix, 0, message.PropReplyToClient, to)
			responder.OK(c.addr(), code.SendReplyMessage, reply, []byte("for "+user))
			for other, in := range inboxes {
				check.Equal(c.T, "the reply for "+user+" has reached "+other, len(in) > 0, other == user)
			}
			check.Equal(c.T, "reply", <-inboxes[user], "for "+user)
		}
	})
}

func TestAProxyThatOnlyLogsServesEverybodyAndLendsNoRights(t *testing.T) {
	t.Parallel()
	for name, enforcing := range map[string]bool{"brokers log": false, "brokers enforce": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := startCluster(t, 1, fake.Guarded(keys{"authLogOnly": fmt.Sprint(!enforcing)}))
			c := start(t, cluster, fake.Guarded(keys{"authLogOnly": "true"}))
			c.addUser("far", "Normal", "other")
			c.allowFrom("far", "192.0.2.7")
			c.addUser("other", "Normal", "other")
			c.addUser("owner", "Normal", c.name.Name)
			check.Eventually(t, "the proxy knows the users", func() bool {
				before := c.logs.Len()
				return c.as("owner").try(c.sending("x", &system{})) == nil && c.logs.Len() == before
			})
			for _, user := range []auth.Credentials{
				{}, login("other"), login("far"), login("unknown"), {AccessKey: "inner", SecretKey: "wrong"},
			} {
				signed := c.withID("id")
				if user.AccessKey != "" {
					signed = signed.with(user)
				}
				for _, err := range []error{signed.try(c.sending("x", &system{})), c.sendTo(c.addr(), user)} {
					check.Equal(t, fmt.Sprintf("%q is refused (%v)", user, err), isRefusal(err), enforcing)
					check.Equal(t, fmt.Sprintf("%q is served (%v)", user, err), err == nil, !enforcing)
				}
			}
			check.Equal(t, "logged", c.logs.FilterMessage("request would be refused").Len() > 0, true)
			check.Equal(t, "refused by the proxy", c.logs.FilterMessage("request refused").Len(), 0)
			c.awaitMetric(`auth_refusals_total{check="authentication".* [1-9]\d*`)
			c.awaitMetric(`auth_refusals_total{check="authorization".* [1-9]\d*`)
		})
	}
}

func TestATransactionThroughAProxyBelongsToItsUser(t *testing.T) {
	withTenants(t, func(c *client) {
		for i, user := range tenants {
			owner := c.as(user)
			checks, _ := owner.join(false)
			owner.expect(ok, c.sending("half", &system{MessageType: mqv2.MessageType_TRANSACTION}))
			question := next[mqv2.TelemetryCommand](checks).GetRecoverOrphanedTransactionCommand()
			commit := &mqv2.EndTransactionRequest{
				Topic: c.name, TransactionId: question.TransactionId, Resolution: mqv2.TransactionResolution_COMMIT,
			}
			c.contains(fmt.Sprint(c.as(tenants[1-i]).try(commit)), "another user")
			owner.expect(ok, commit)
		}
	})
}
