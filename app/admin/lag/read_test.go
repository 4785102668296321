package lag

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// fixture is a broker with a manual clock, a topic T of two queues, and a group G that reads it.
type fixture struct {
	*testcluster.Cluster
	t       *testing.T
	clock   *clock.Manual
	addr    string
	brokers []adminclient.Broker
	admin   *adminclient.Client
}

func start(t *testing.T, keys testcluster.Keys) *fixture {
	t.Parallel()
	f := &fixture{Cluster: testcluster.Start(t, testcluster.Options{}), t: t, clock: clock.NewManual(time.Now())}
	b := f.NewBroker(testcluster.Merge(keys, testcluster.Keys{"namesrvAddr": "", "messageDelayLevel": "2m 2m 2m 99d"}))
	b.Clock = f.clock
	f.Restart(b)
	f.addr, f.brokers = b.Addr, []adminclient.Broker{{Name: "b", Addr: b.Addr}}
	f.admin = adminclient.New(adminclient.Config{Transport: f.Transport, Timeout: check.Timeout})
	if keys["authenticationEnabled"] != "" {
		f.Client, f.admin.Credentials = f.As("root", "secret"), auth.Credentials{AccessKey: "root", SecretKey: "secret"}
	}
	f.OK(f.addr, code.UpdateAndCreateTopic, testcluster.NewTopic("T", 2), nil)
	f.OK(f.addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"G"}`))
	return f
}

// ticking runs a request that waits for a short timer of the broker.
func (f *fixture) ticking(rc code.Request, h header.Appender) *remoting.Reply {
	type result struct {
		reply *remoting.Reply
		err   error
	}
	done := make(chan result, 1)
	go func() {
		reply, err := f.Call(f.addr, rc, h, nil)
		done <- result{reply, err}
	}()
	for {
		select {
		case r := <-done:
			check.NoError(f.t, r.err)
			return r.reply
		case <-time.After(5 * time.Millisecond):
			f.clock.Advance(5 * time.Millisecond)
		}
	}
}

func (f *fixture) send(queue int32, n int) (position int64) {
	for range n {
		var sent header.SendMessageResponse
		check.NoError(f.t, f.OK(f.addr, code.SendMessage, testcluster.Send("T", queue), []byte("x")).Decode(&sent))
		_, position, _ = message.ParseID(sent.MsgID)
	}
	return position
}

func (f *fixture) commit(queue int32, offset int64) {
	f.ticking(code.UpdateConsumerOffset, testcluster.Commit("G", "T", queue, offset))
}

func (f *fixture) join(client testcluster.Client, id, expression string) {
	client.OK(f.addr, code.HeartBeat, nil, fastjson.Marshal(&body.HeartbeatData{
		ClientID: id, ConsumerDataSet: []body.ConsumerData{{
			GroupName: "G", MessageModel: body.Clustering, ConsumeType: body.ConsumePassively,
			SubscriptionDataSet: []body.SubscriptionData{{
				Topic: "T", SubString: expression, ExpressionType: "TAG", SubVersion: f.clock.Now().UnixMilli(),
			}},
		}},
	}))
}

func (f *fixture) group() *Group {
	for _, g := range check.Must(Read(f.t.Context(), f.admin, f.brokers, adminext.BacklogQuery{})) {
		if g.Group == "G" {
			return g
		}
	}
	f.t.Fatal("the group is not listed")
	return nil
}

// pass lets five seconds pass and has the broker take a sample.
func (f *fixture) pass() {
	f.clock.Advance(5 * time.Second)
	f.join(f.Client, "c1", "*")
	f.group()
}

func (f *fixture) expect(want string) {
	f.t.Helper()
	check.Until(f.t, fmt.Sprintf("the diagnosis is %q", want), func() (any, bool) {
		got := describe(f.group())
		return got, strings.HasPrefix(got, want)
	})
}

func TestTheRateIsWhatAGroupCompletes(t *testing.T) {
	f := start(t, nil)
	f.expect("Idle")
	f.commit(0, 0)
	f.send(0, 1)
	f.expect("No consumer")
	f.join(f.Client, "c1", "*")
	f.expect("Keeping up")
	check.Equal(t, "rates before the second sample", f.group().Rates, nil)
	for i := range int64(14) {
		f.send(0, 20)
		f.OK(f.addr, code.PullMessage, testcluster.Pull("G", "T", 0, 20*i), nil) // It fetches everything.
		f.commit(0, 5*(i+1))
		f.pass()
	}
	f.expect("Too slow: It completes ")
	g := f.group()
	if r := g.Rates; r.Completed < 0.8 || r.Completed > 1.1 || r.Produced < 3.2 || r.Produced > 4.4 {
		t.Errorf("the rates are %+v instead of 1 completed and 4 produced", *r)
	}
	if n := len(g.Trend); n < 7 || g.Trend[0] >= g.Trend[n-2] || g.Trend[n-1] != 211 {
		t.Errorf("the trend %v does not rise to 211", g.Trend)
	}
	for range 6 {
		f.pass()
	}
	f.expect("Stuck: The queue T/b/0 has stayed at offset 70 for 3")
	f.OK(f.addr, code.UpdateAndGetGroupForbidden,
		&header.UpdateGroupForbiddenRequest{Group: "G", Topic: "T", Readable: header.Some(false)}, nil)
	f.expect("Blocked: The permission of T")
	f.commit(0, 281)
	f.expect("Keeping up")
}

func TestFailedMessagesKeepAGroupFromBeingWell(t *testing.T) {
	f := start(t, nil)
	f.pass()
	sendBack := func(position int64, level int32) {
		h := &header.ConsumerSendMsgBackRequest{Offset: position, Group: "G", DelayLevel: level}
		f.OK(f.addr, code.ConsumerSendMsgBack, h, nil)
	}
	f.OK(f.addr, code.SendMessage, testcluster.Send("T", 0, message.PropDelay, "3"), []byte("no retry"))
	sendBack(f.send(0, 1), 0)
	sendBack(f.send(0, 1), 0)
	sendBack(f.send(0, 1), 4)
	f.commit(0, 3)
	f.pass()
	f.expect("Failing: Most messages fail: 0.6 a second, while 0.0 succeed.")
	for range 13 {
		f.pass()
	}
	f.expect("Retrying: Failed messages that wait for a retry: 3.")
	check.Eventually(t, "two of them in the retry topic", func() bool {
		f.pass()
		g := check.Must(Read(t.Context(), f.admin, f.brokers, One("G")))[0]
		return g.Queues[0].Topic == "%RETRY%G" && g.Queues[0].Lag == 2 && g.Retries == 3
	})
	sendBack(f.send(0, 1), -1)
	f.commit(0, 5)
	for range 13 {
		f.pass()
	}
	f.expect("Dead letters: Dead letters to resend or dismiss: 1.")
}

func TestAQueueWithAStuckKeyIsLateOnlyIfOtherKeysAre(t *testing.T) {
	f := start(t, nil)
	f.OK(f.addr, code.UpdateAndCreateSubscriptionGroup, nil,
		[]byte(`{"groupName":"G","attributes":{"+order.by":"key"}}`))
	f.join(f.Client, "c1", "*")
	f.send(0, 2)
	f.ticking(code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: "G", Topic: "T", MaxMsgNums: 2, InvisibleTime: 600_000, BornTime: f.clock.NowMs(),
		Order: true,
	})
	lateQueues := func() int {
		for range 7 {
			f.pass()
		}
		f.expect("Stuck: Stuck keys: 1, with 1 messages behind them.")
		return f.group().LateQueues
	}
	check.Equal(t, "late queues", lateQueues(), 0)
	f.OK(f.addr, code.SendMessage, testcluster.Send("T", 0, message.PropShardingKey, "other"), []byte("x"))
	check.Equal(t, "late queues with another key", lateQueues(), 1)
}

func TestPoppedMessagesCountUntilTheyAreAcknowledged(t *testing.T) {
	f := start(t, nil)
	f.join(f.Client, "c1", "*")
	f.send(0, 1)
	var popped header.PopMessageResponse
	check.NoError(t, f.ticking(code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: "G", Topic: "T", MaxMsgNums: 1, InvisibleTime: 60_000, BornTime: f.clock.NowMs(),
	}).Decode(&popped))
	check.Equal(t, "lag", f.group().Lag, 1)
	f.expect("Keeping up")
	handle := receipt.Handle{PopTimeMs: popped.PopTime, InvisibleMs: 60_000, BrokerName: "broker-a"}
	f.ticking(code.ChangeMessageInvisibleTime, &header.ChangeInvisibleTimeRequest{
		ConsumerGroup: "G", Topic: "T", ExtraInfo: handle.String(), InvisibleTime: 10_000,
	})
	f.expect("Retrying: Unacknowledged messages, of which clients have put some off: 1.")
	check.Eventually(t, "the message in its retry topic", func() bool {
		f.pass()
		g := f.group()
		return g.Lag == 0 && g.Retries == 1
	})
}

func TestBrokersSeeDifferentSubscriptions(t *testing.T) {
	f := start(t, nil)
	other := testcluster.NewClient(t, nil)
	f.join(f.Client, "c1", "a || b")
	f.join(other, "c2", "b||a")
	f.expect("Keeping up")
	f.clock.Advance(time.Millisecond) // Only a later version replaces a member's subscription.
	f.join(other, "c2", "a")
	f.expect("Mismatch")
	other.Transport.Close()
	f.expect("Keeping up")
}

func TestAQuotaIsNamed(t *testing.T) {
	f := start(t, nil)
	check.NoError(t, f.admin.UpdateQuotas(t.Context(), f.addr,
		adminext.Quota{Subject: "Group:G", Limits: map[string]int64{"bytesOut": 10}}))
	f.send(0, 3)
	for range 4 {
		f.pass()
	}
	f.OK(f.addr, code.PullMessage, testcluster.Pull("G", "T", 0, 0), nil)
	_, _ = f.CallWithin(100*time.Millisecond, f.addr, code.PullMessage, testcluster.Pull("G", "T", 0, 1), nil)
	f.expect("Throttled: The quota of Group:G")
}

func TestATenantSeesOnlyItsGroups(t *testing.T) {
	f := start(t, testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"secret"}`,
	})
	acl := body.AclInfo{Subject: "User:u", Policies: []body.PolicyInfo{{Entries: []body.PolicyEntryInfo{
		{Resource: "Group:G", Actions: []string{"Sub"}, Decision: "Allow"},
		{Resource: "Group:own", Actions: []string{"Get"}, Decision: "Allow"},
	}}}}
	check.NoError(t, f.admin.CreateUser(t.Context(), f.addr, body.UserInfo{Username: "u", Password: "secret"}))
	check.NoError(t, f.admin.CreateACL(t.Context(), f.addr, acl))
	f.send(0, 3)
	for _, group := range []string{"G", "own", "foreign"} {
		f.OK(f.addr, code.UpdateAndCreateSubscriptionGroup, nil, fmt.Appendf(nil, `{"groupName":%q}`, group))
		f.ticking(code.UpdateConsumerOffset, testcluster.Commit(group, "T", 0, 1))
	}
	f.admin.Credentials.AccessKey = "u"
	for _, q := range []adminext.BacklogQuery{{}, {Groups: []string{"G", "own", "foreign", "own"}, Queues: true}} {
		groups := check.Must(Read(t.Context(), f.admin, f.brokers, q))
		SortWorstFirst(groups)
		var got []string
		for _, g := range groups {
			got = append(got, fmt.Sprint(g.Group, " ", g.Lag, g.Topics, g.LagKnown()))
		}
		check.Equal(t, "groups", strings.Join(got, ", "), "G 2 [(hidden)] true, own 2 [T] true")
	}
}

// refusing is a transport to a broker that does not know one request.
type refusing struct {
	adminclient.Transport
	request code.Request
}

func (x refusing) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	switch {
	case addr == "silent":
		return nil, errors.New("no answer")
	case rc == x.request:
		rc = 1999
	}
	return x.Transport.Call(ctx, addr, rc, h, data)
}

func TestMissingFiguresAreNeverWell(t *testing.T) {
	f := start(t, nil)
	f.join(f.Client, "c1", "*")
	f.commit(0, 0)
	f.expect("Keeping up")
	f.admin.Transport = refusing{f.Transport, code.GetBacklogs}
	f.expect("Unknown: A broker of another release")
	f.send(0, 3)
	f.clock.Advance(90 * time.Second)
	for _, q := range []adminext.BacklogQuery{{}, One("G")} {
		g := check.Must(Read(t.Context(), f.admin, f.brokers, q))[0]
		check.Equal(t, "clients", g.Clients, Unknown)
		check.NoError(t, g.Refine(t.Context(), f.admin))
		check.Equal(t, "lag, clients and minutes", fmt.Sprint(g.Lag, g.Clients, g.AgeMs/60_000), "3 1 1")
		check.Equal(t, "state", g.Diagnose()[0].State, "Behind")
	}
	f.commit(0, 3)
	f.admin.Transport = refusing{f.Transport, 0}
	f.brokers = append(f.brokers, adminclient.Broker{Name: "c", Addr: "silent"})
	groups, err := Read(t.Context(), f.admin, f.brokers, One("G"))
	check.Equal(t, "an error", err != nil, true)
	check.Equal(t, "diagnosis", describe(groups[0]), "Unknown: No figures from c.")
}
