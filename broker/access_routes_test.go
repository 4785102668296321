package broker

import (
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/rpc"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/race"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const noPermission = "has no permission"

// secured returns the keys of Apache RocketMQ's manual, with the super user root.
func secured(more map[string]string) map[string]string {
	const authn, authz = "org.apache.rocketmq.auth.authentication.", "org.apache.rocketmq.auth.authorization."
	keys := map[string]string{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser":         `{"username":"root","password":"root-password"}`,
		"authenticationProvider":         authn + "provider.DefaultAuthenticationProvider",
		"authenticationMetadataProvider": authn + "provider.LocalAuthenticationMetadataProvider",
		"authenticationStrategy":         authn + "strategy.StatefulAuthenticationStrategy",
		"authorizationProvider":          authz + "provider.DefaultAuthorizationProvider",
		"authorizationMetadataProvider":  authz + "provider.LocalAuthorizationMetadataProvider",
		"authorizationStrategy":          authz + "strategy.StatefulAuthorizationStrategy",
	}
	maps.Copy(keys, more)
	return keys
}

func credentialsOf(name string) auth.Credentials {
	return auth.Credentials{AccessKey: name, SecretKey: name + "-password"}
}

// login returns a client that signs as a user.
func (b *testBroker) login(name string) *peer {
	p := b.connect()
	p.user = credentialsOf(name)
	p.SignWith(p.user.Sign)
	return p
}

// addUser creates a user who may do everything with the resources, and returns its client.
func (p *peer) addUser(name string, resources ...string) *peer {
	p.b.t.Helper()
	p.ok(code.AuthCreateUser, rawHeader{"username": name}, body.UserInfo{Password: credentialsOf(name).SecretKey})
	for _, resource := range resources {
		p.setRule(name, "Allow", "All", resource)
	}
	return p.b.login(name)
}

func (p *peer) setRule(name, decision, action, resource string, sources ...string) {
	p.b.t.Helper()
	e := body.PolicyEntryInfo{Resource: resource, Actions: []string{action}, Decision: decision, SourceIps: sources}
	acl := body.AclInfo{Subject: "User:" + name, Policies: []body.PolicyInfo{{Entries: []body.PolicyEntryInfo{e}}}}
	p.ok(code.AuthCreateACL, nil, acl)
}

func (p *peer) cannotSend(topic, remark string) {
	p.b.t.Helper()
	p.refused(code.SendMessageV2, &header.SendMessageRequestV2{Topic: topic}, "x", code.NoPermission, remark)
}

type rawHeader map[string]string

func (h rawHeader) AppendFields(w *header.Writer) {
	for key, value := range h {
		w.String(key, value)
	}
}

// requestAbout returns a header and a body that name a topic, a group and a message in every way
// that some request does.
func requestAbout(topic, group, msgID string) (rawHeader, string) {
	_, offset, _ := message.ParseID(msgID)
	at := strconv.FormatInt(offset, 10)
	h := rawHeader{"topic": topic, "parentTopic": topic, "offset": at, "commitLogOffset": at, "msgId": msgID}
	for _, key := range []string{"consumerGroup", "group", "groupName", "compareGroup", "srcGroup", "destGroup"} {
		h[key] = group
	}
	return h, strings.NewReplacer("$T", topic, "$G", group).Replace(`{
		"topic":"$T", "consumerGroup":"$G", "group":"$G", "groupName":"$G", "mqSet":[{"topic":"$T"}],
		"acks":[{"t":"$T","c":"$G"}], "topicConfigList":[{"topicName":"$T"}], "groupConfigList":[{"groupName":"$G"}],
		"topicList":["$T"], "groupNameList":["$G"], "subscriptionSet":[{"topic":"$T","group":"$G"}],
		"consumerDataSet":[{"groupName":"$G","subscriptionDataSet":[{"topic":"$T"}]}]}`)
}

func TestAccessIsDeniedByDefaultOnEveryRoute(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(nil))
	root := b.login("root")
	owner, other := root.addUser("owner", "Topic:T", "Group:G"), root.addUser("other", "Topic:O*", "Group:O*")
	forger := b.connect()
	forger.SignWith(auth.Credentials{AccessKey: "root", SecretKey: "guessed"}.Sign)
	h, text := requestAbout("T", "G", owner.send("T", 0, "private").MsgID)
	// Every user may send these, and gets only what its rules allow.
	open := []code.Request{
		code.GetBrokerRuntimeInfo, code.GetAllSubscriptionGroupConfig, code.FindMessages, code.GetDeadLetters,
		code.GetBacklogs, code.ListOwnTopics, code.GetMissed, code.DismissMissed, code.GetReconciliation,
		code.GetHistory, code.ListDeletions,
	}
	// No signature admits this request. See TestOnlyMembersReconcile.
	codes := slices.DeleteFunc(rpc.Codes(), func(rc code.Request) bool { return rc == code.ExchangeDefinitions })
	for _, rc := range codes {
		b.client.refused(rc, h, text, code.NoPermission, "username cannot be null.")
		b.client.refused(rc, nil, nil, code.NoPermission, "username cannot be null.")
		forger.refused(rc, h, text, code.NoPermission, "check signature failed.")
		if !slices.Contains(open, rc) {
			other.refused(rc, h, text, code.NoPermission, "")
		}
	}
	if got := b.access.Audit.Unauthorized.Load(); got != int64(len(codes)-len(open)) {
		t.Errorf("authorization refused %d of %d requests", got, len(codes))
	}
	beyondTenant := regexp.MustCompile("Cluster:DefaultCluster|super user|REPLY_TOPIC|CID_RMQ_SYS_MIRROR")
	for _, rc := range rpc.Codes() {
		text := text
		switch rc {
		case code.ListPendingTimers, code.ListOpenTransactions:
			text = "T"
		case code.GetDeadLetters:
			text = "G"
		case code.UndoDeletion:
			text = `{"subject":"Topic:T"}`
		}
		if r := owner.call(rc, h, text); code.Response(r.Code) == code.NoPermission && !beyondTenant.Match(r.Remark) {
			t.Errorf("%s is refused to the owner: %s", rc, r.Remark)
		}
	}
}

func TestAccessFollowsTheMessage(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(nil))
	root := b.login("root")
	owner, other := root.addUser("owner", "Topic:T", "Group:G"), root.addUser("other", "Topic:*", "Group:O")
	root.setRule("other", "Deny", "All", "Topic:T")
	for _, props := range [][]string{
		nil, {"REAL_TOPIC", "O"}, {"DELAY", "18"}, {"TIMER_DELAY_SEC", "900"}, {"TRAN_MSG", "true", "PGROUP", "P"},
	} {
		h, _ := requestAbout("O", "O", owner.send("T", 0, "private", props...).MsgID)
		for _, rc := range []code.Request{
			code.ViewMessageByID, code.ConsumerSendMsgBack, code.ConsumeMessageDirectly, code.EndTransaction,
			code.ResumeCheckHalfMessage,
		} {
			other.refused(rc, h, nil, code.NoPermission, "access Topic:T ")
		}
		owner.ok(code.ViewMessageByID, h, nil)
	}
	for _, topic := range []string{
		"T", "%RETRY%G", "%RETRY%G_T", "%RETRY%G+T", "%RETRY%O_T", "SCHEDULE_TOPIC_XXXX", "rmq_sys_wheel_timer",
	} {
		h, text := requestAbout(topic, "O", "")
		for _, rc := range []code.Request{
			code.PullMessage, code.LitePullMessage, code.PopMessage, code.PeekMessage, code.QueryMessage,
			code.AckMessage, code.BatchAckMessage, code.ChangeMessageInvisibleTime, code.HeartBeat, code.LockBatchMQ,
		} {
			other.refused(rc, h, text, code.NoPermission, noPermission)
		}
	}
	other.send("O", 0, "creates the topic")
	handle := owner.send("T", 0, "timed", "TIMER_DELAY_SEC", "900").RecallHandle
	root.ok(code.UpdateBrokerConfig, nil, "recallMessageEnable=true")
	recall := rawHeader{"topic": "O", "recallHandle": handle}
	other.refused(code.RecallMessage, recall, nil, code.IllegalOperation, "topic not match")

	before := len(b.all("T", 0))
	for range 40 { // The order of the two names varies.
		other.call(code.SendMessageV2, rawHeader{
			"b": "O", "topic": "T", "a": "P", "c": "TBW102", "d": "1", "e": "0", "f": "0", "g": "0", "h": "0",
		}, "x")
	}
	if len(b.all("T", 0)) != before {
		t.Error("an alias of the topic field bypassed the rules")
	}
}

func TestAccessKeepsTransactionChecksFromOtherTenants(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(quickChecks(map[string]string{"transactionCheckMax": "100000"})))
	root := b.login("root")
	owner, other := root.addUser("owner", "Topic:T"), root.addUser("other", "Topic:O")
	other.joinProducers("P")
	owner.beat(&body.HeartbeatData{ClientID: "owner", ProducerDataSet: []body.ProducerData{{GroupName: "P"}}})
	owner.begin("private")
	for range 3 {
		owner.nextCheck()
	}
	owner.answerCheck(owner.nextCheck(), message.FlagCommit)
	b.wantCommitted("private")
	if len(other.pushed) > 0 {
		t.Error("another tenant received the half message")
	}
}

func TestAccessAllocatesNothing(t *testing.T) {
	if race.Enabled {
		t.Skip("the race detector allocates")
	}
	b := startBroker(t, secured(nil))
	b.login("root").addUser("app", "Topic:T*", "Group:G").send("T", 0, "x")
	for rc, h := range map[code.Request]header.Appender{
		code.SendMessageV2: &header.SendMessageRequestV2{ProducerGroup: "P", Topic: "T"},
		code.PullMessage:   pullRequest("G", "T", 0, 0),
	} {
		nc, err := net.Dial("tcp", b.Addr())
		check.NoError(t, err)
		requests, text := &burst{nc: nc, count: 64, buf: make([]byte, 1<<20)}, []byte("x")
		for range requests.count {
			signed := credentialsOf("app").Sign(h, text)
			requests.frames = remoting.AppendCommand(requests.frames, &remoting.Command{Code: int32(rc)}, signed, text)
		}
		// The first checkpoint allocates for each setting, so it must not fall into the run.
		check.NoError(t, b.store.Sync())
		if n := testing.AllocsPerRun(50, func() { requests.run(t) }); n >= 32 {
			t.Errorf("%s: %v allocations for 64 signed requests", rc, n)
		}
		_ = nc.Close()
	}
}

// A name server would otherwise take any caller for a super user.
func TestBrokerWithoutUsersConfirmsNoSuperUser(t *testing.T) {
	t.Parallel()
	startBroker(t, nil).login("root").refused(code.CheckSuperUser, nil, nil, code.NoPermission, "super user")
}
