package broker

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/race"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// teams is a broker that two users share.
type teams struct {
	*testBroker
	root, a, b *peer
}

func startTeams(t *testing.T, keys map[string]string) *teams {
	return addTeams(startBroker(t, secured(keys)))
}

func addTeams(b *testBroker) *teams {
	root := b.login("root")
	s := &teams{b, root, root.addUser("a", "Topic:a-*", "Group:a-*"), root.addUser("b", "Topic:b-*", "Group:b-*")}
	s.a.send("a-t", 0, "first")
	s.b.send("b-t", 0, "first")
	return s
}

// post sends a request, and returns a channel for its answer. The answer is nil if the connection ends.
func (p *peer) post(rc code.Request, h header.Appender, content any) chan *remoting.Reply {
	answer := make(chan *remoting.Reply, 1)
	p.start(rc, h, content, func(r *remoting.Reply, _ error) { answer <- r })
	return answer
}

func (p *peer) start(rc code.Request, h header.Appender, content any, done func(*remoting.Reply, error)) {
	text := textOf(content)
	check.Must(p.Conn(p.b.t.Context(), p.b.Addr())).Go(rc, p.user.Sign(h, text), text, done)
}

// ask sends a request message as the client "id", and returns the reply that a responder would make.
func (s *teams) ask(requester *peer, topic string) *header.SendMessageRequestV2 {
	requester.send(topic, 0, "request", message.PropReplyToClient, "id", message.PropCorrelationID, "42")
	request := s.last(topic, 0)
	to, _ := request.Properties().Get(message.PropReplyToClient)
	return replyTo(to)
}

func TestAReplyReachesOnlyTheUserThatAsked(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	responder := s.root.addUser("responder")
	s.root.setRule("responder", "Allow", "Sub", "Topic:b-t")
	s.root.setRule("a", "Allow", "Pub", "Topic:b-t") // Both teams use the service.
	later := s.login("a")
	for _, p := range []*peer{s.a, s.b, later} {
		p.beat(producerBeat("id"))
	}
	responder.ok(code.SendReplyMessageV2, s.ask(s.b, "b-t"), "for b")
	got := <-s.b.pushed
	s.want("the reply", got.body, "for b")
	s.want("its address", message.Props(got.ext("properties")).Map()[message.PropReplyToClient], "id")

	forB := s.ask(s.b, "b-t")
	s.b.ok(code.UnregisterClient, &header.UnregisterClientRequest{ClientID: "id", ProducerGroup: "requesters"}, nil)
	responder.refused(code.SendReplyMessageV2, forB, "for b", code.SystemError, "not found")
	s.want("replies that the other team received", len(s.a.pushed)+len(later.pushed), 0)
}

func TestAReplyToABareClientIDReachesItsFirstUser(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.b.beat(producerBeat("id"))
	s.a.beat(producerBeat("id"))
	s.root.ok(code.SendReplyMessageV2, replyTo("id"), "for b")
	s.want("replies of a and b", fmt.Sprint(len(s.a.pushed), len(s.b.pushed)), "0 1")
}

func TestATeamCannotPushRepliesToAnother(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.b.beat(producerBeat("id"))
	genuine, ownTopic := s.ask(s.b, "b-t"), replyTo("id")
	ownTopic.Topic = "a-t"
	for _, h := range []*header.SendMessageRequestV2{genuine, ownTopic, replyTo("id")} {
		s.a.refused(code.SendReplyMessageV2, h, "forged", code.NoPermission, replies)
	}
	genuine.Properties = strings.Replace(genuine.Properties, "#b-t", "#a-t", 1)
	s.a.refused(code.SendReplyMessageV2, genuine, "forged", code.SystemError, "push reply message")
	genuine.Topic = "b-t"
	s.a.refused(code.SendReplyMessageV2, genuine, "forged", code.NoPermission, "Topic:b-t")
	s.want("replies that b received", len(s.b.pushed), 0)
}

func TestADirectDeliveryNeedsTheConsumersRightToTheTopic(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.a.beat(consumerBeat("id", "a-g", "a-t"))
	deliver := func(id string) rawHeader { return rawHeader{"consumerGroup": "a-g", "clientId": "id", "msgId": id} }
	s.root.ok(code.ConsumeMessageDirectly, deliver(s.a.send("a-t", 0, "own").MsgID), nil)
	s.root.refused(code.ConsumeMessageDirectly, deliver(s.b.send("b-t", 0, "x").MsgID), nil, code.SystemError,
		"permission")
}

func TestHeartbeatsOfOneTeamBlockNeitherAnotherNorTheOperator(t *testing.T) {
	t.Parallel()
	s := startTeams(t, map[string]string{"waitTimeMillsInAdminBrokerQueue": "600000"})
	groups := 9000
	if race.Enabled { // It takes 20 s of processor time to encode and decode the full flood.
		groups = 2000
	}
	// Creations share their syncs, so the flood lasts only if it has to wait for a name.
	held, served := make(chan struct{}), make(chan struct{})
	claim := &meta.Restoration{Term: s.journal.Active(), Group: new(meta.DefaultGroup("a-held"))}
	go func() {
		err := s.meta.WhileReserved(claim, func(*definition.Batch) error {
			close(held)
			<-served
			return nil
		})
		if err != nil {
			t.Errorf("the name was not reserved: %v", err)
		}
	}()
	release := sync.OnceFunc(func() { close(served) })
	defer release()
	<-held
	var flood []chan *remoting.Reply
	for i := range 12 {
		beat := consumerBeat(fmt.Sprint(i), "a-held")
		for n := range groups {
			beat.ConsumerDataSet = append(beat.ConsumerDataSet,
				body.ConsumerData{GroupName: fmt.Sprint("a-", i, "-", n)})
		}
		flood = append(flood, s.login("a").post(code.HeartBeat, nil, beat))
	}
	s.until("the flood occupies the workers", func() bool {
		lane := s.server.Adapter.Lanes.Admin
		return lane.Busy()-lane.Depth() >= 8
	})
	s.b.beat(consumerBeat("b", "b-g", "b-t"))
	s.root.ok(code.GetTopicConfig, rawHeader{"topic": "b-t"}, nil)
	s.root.ok(code.AuthUpdateUser, rawHeader{"username": "a"}, body.UserInfo{UserStatus: "disable"})
	for _, answer := range flood {
		if r := <-answer; r != nil && r.Err() == nil {
			t.Fatal("a heartbeat of the flood ended before the other requests were served")
		}
	}
	release()
	s.until("the flood has stopped", func() bool { return s.server.Adapter.Lanes.Admin.Busy() == 0 })
}

func TestBuiltInTemplatesCreateNoTopicsUnderAccessControl(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(map[string]string{"autoCreateTopicEnable": "false"}))
	a := b.login("root").addUser("a", "Topic:a-*")
	for _, template := range []string{"DefaultCluster", "b", "TBW102"} {
		h := sendToQueueZero("a-new")
		h.DefaultTopic = template
		a.refused(code.SendMessage, h, "x", code.TopicNotExist, "")
	}
}

// costlySelector has about 57 KB, and matches the messages that have the property wanted.
func costlySelector() string {
	terms := []string{"wanted='yes'"}
	for i := range 4500 {
		terms = append(terms, fmt.Sprintf("q%d='z'", i))
	}
	return strings.Join(terms, " OR ")
}

func manyProperties(more ...string) (props []string) {
	for n := range 100 {
		props = append(props, fmt.Sprint("p", n), strings.Repeat("v", 20))
	}
	return append(props, more...)
}

func costlyReads(offset, waitMs int64) map[code.Request]header.Appender {
	pull := pullRequest("a-g", "a-t", 0, offset)
	pull.Subscription, pull.ExpressionType = costlySelector(), "SQL92"
	if pull.SuspendTimeoutMillis = waitMs; waitMs > 0 {
		pull.SysFlag |= pullSuspend
	}
	pop := popHeader(popAs("a-g"), popWhere("SQL92", costlySelector()))
	pop.Topic, pop.PollTime = "a-t", waitMs
	return map[code.Request]header.Appender{
		code.PullMessage: pull, code.PopMessage: pop,
		code.Notification: &header.NotificationRequest{
			ConsumerGroup: "a-n", Topic: "a-t", QueueID: -1, Exp: pop.Exp, ExpType: "SQL92", PollTime: waitMs,
		},
	}
}

// A request that follows on the same connection is answered first only if the read has left the reader.
func TestACostlySelectorLeavesTheReader(t *testing.T) {
	t.Parallel()
	s := startTeams(t, map[string]string{"enablePropertyFilter": "true"})
	for rc, h := range costlyReads(0, 0) {
		s.a.call(rc, h, nil) // This creates the group.
	}
	for range 100 {
		s.a.send("a-t", 0, "x", manyProperties()...)
	}
	for rc, h := range costlyReads(0, 0) {
		order := make(chan string, 2)
		s.a.start(rc, h, nil, func(*remoting.Reply, error) { order <- "read" })
		s.a.start(code.GetMaxOffset, rawHeader{"topic": "a-t", "queueId": "0"}, nil,
			func(*remoting.Reply, error) { order <- "next" })
		s.want(rc.String(), <-order+" "+<-order, "next read")
	}
}

func TestACostlySelectorStillFindsItsMessages(t *testing.T) {
	t.Parallel()
	s := startTeams(t, map[string]string{"enablePropertyFilter": "true"})
	var held []chan *remoting.Reply
	for rc, h := range costlyReads(1, 20_000) {
		s.a.call(rc, costlyReads(0, 0)[rc], nil)
		held = append(held, s.a.post(rc, h, nil))
	}
	s.until("the polls wait", func() bool { return s.polls.Len() == 1 && s.popper.Gauges().Waiting == 2 })
	for range 30 {
		s.a.send("a-t", 0, "other", manyProperties()...)
	}
	s.a.send("a-t", 0, "wanted", manyProperties("wanted", "yes")...)
	for _, answer := range held {
		if r := <-answer; len(r.Body) > 0 {
			t.Errorf("a held poll applied the selector to %d messages", len(s.a.records(r.Body)))
		}
	}
	for _, rc := range []code.Request{code.PullMessage, code.PopMessage} {
		var got []string
		for next := (header.PullMessageResponse{}); got == nil; {
			r := s.a.call(rc, costlyReads(next.NextBeginOffset, 0)[rc], nil)
			if got = bodies(s.a.records(r.Body)); code.Response(r.Code) == code.PullRetryImmediately {
				check.NoError(t, r.Decode(&next))
			} else if code.Response(r.Code) != code.PollingTimeout {
				check.NoError(t, r.Err())
			}
		}
		s.want(rc.String(), fmt.Sprint(got), "[wanted]")
	}
}

func halfSend(topic string) *header.SendMessageRequest {
	h := sendToQueueZero(topic)
	h.Properties = propText("TRAN_MSG", "true", "PGROUP", "P")
	return h
}

// sendUntilRefused returns the number of sends that succeed, and the refusal.
func (p *peer) sendUntilRefused(h header.Appender, text string) (int, error) {
	for n := range 10_000 {
		if err := p.call(code.SendMessage, h, text).Err(); err != nil {
			return n, err
		}
	}
	p.b.t.Fatal("no send is refused")
	return 0, nil
}

func TestOpenTransactionsOfOneTeamLeaveRoomAfterARestart(t *testing.T) {
	t.Parallel()
	s := startTeams(t, map[string]string{"transactionMaxOpen": "20"})
	n, _ := s.a.sendUntilRefused(halfSend("a-t"), "x")
	s.want("transactions of a lone user", n, 20)
	s.b.ok(code.SendMessage, halfSend("b-t"), "x")
	s.restart()
	s.until("b is served", func() bool { return s.b.call(code.SendMessage, halfSend("b-t"), "x").Err() == nil })
	s.a.refused(code.SendMessage, halfSend("a-t"), "x", code.ServiceNotAvailable, "transactionMaxOpen")
}

func TestMonitorsNeedNoRuleOnTheCluster(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	monitor := s.root.addUser("monitor")
	s.root.setRule("monitor", "Allow", "Sub", "Group:a-g")
	s.a.beat(consumerBeat("a", "a-g", "a-t"))
	s.b.beat(consumerBeat("b", "b-g", "b-t"))
	s.root.ok(code.UpdateAndGetGroupForbidden, rawHeader{"group": "b-g", "topic": "b-t", "readable": "false"}, nil)
	monitor.ok(code.GetBrokerRuntimeInfo, nil, nil)
	monitor.ok(code.GetSubscriptionGroupConfig, rawHeader{"group": "a-g"}, nil)
	text := monitor.ok(code.GetAllSubscriptionGroupConfig, nil, nil).Body
	table := decode[body.SubscriptionGroupWrapper](t, text).SubscriptionGroupTable
	s.want("groups", fmt.Sprint(slices.Collect(maps.Keys(table))), "[a-g]")
	s.want("the list names the other team", strings.Contains(string(text), "b-g"), false)
}

func startWithFile(t *testing.T, accounts string, keys map[string]string) *testBroker {
	home := t.TempDir()
	writePrivateFile(t, filepath.Join(home, "conf", "plain_acl.yml"), accounts)
	all := map[string]string{"aclEnable": "true", "rocketmqHome": home}
	maps.Copy(all, keys)
	return startBroker(t, all)
}

func TestAnAdminAccountKeepsThePermissionsThatItLists(t *testing.T) {
	t.Parallel()
	b := startWithFile(t, `accounts:
- {accessKey: app, secretKey: app-password, admin: true, defaultTopicPerm: DENY, defaultGroupPerm: SUB,
   topicPerms: [tAB=PUB|SUB, tC=DENY, tP=PUB]}
- {accessKey: root, secretKey: root-password, admin: true}
`, nil)
	app, root := b.login("app"), b.login("root")
	for topic, want := range map[string]string{
		"tAB": "send pull query view", "tP": "send", "tC": "", "other": "",
	} {
		h, _ := requestAbout(topic, "G", root.send(topic, 0, "x").MsgID)
		var allowed []string
		for _, name := range []string{"send", "pull", "query", "view"} {
			rc := map[string]code.Request{
				"send": code.SendMessage, "pull": code.PullMessage, "query": code.QueryMessage,
				"view": code.ViewMessageByID,
			}[name]
			if code.Response(app.call(rc, h, "x").Code) != code.NoPermission {
				allowed = append(allowed, name)
			}
		}
		b.want(topic, strings.Join(allowed, " "), want)
		app.ok(code.GetTopicStatsInfo, h, nil)
		app.ok(code.DeleteTopicInBroker, h, nil)
	}
	app.ok(code.GetBrokerConfig, nil, nil)
	app.refused(code.FetchLogTail, nil, nil, code.NoPermission, "super user")
	if text := app.ok(code.AuthListUser, nil, nil).Body; strings.Contains(string(text), "-password") {
		t.Errorf("the account reads passwords: %s", text)
	}
}

func TestASlaveFindsItsMasterWithoutAnAdminAccount(t *testing.T) {
	t.Parallel()
	const accounts = "accounts:\n- {accessKey: one, secretKey: one-password}\n- {accessKey: two, secretKey: " +
		"two-password}\n"
	master := startWithFile(t, accounts, map[string]string{"brokerRole": "SYNC_MASTER", "haListenPort": "0"})
	slave := master.connect()
	slave.SignWith(master.access.Sign)
	slave.ok(code.ExchangeBrokerHAInfo, nil, nil)
	slave.refused(code.FetchLogTail, nil, nil, code.NoPermission, "super user")
	master.login("two").refused(code.ExchangeBrokerHAInfo, nil, nil, code.NoPermission, "reserved")
}

func TestOnlyASlaveServesItsLogToARestrictedAdmin(t *testing.T) {
	t.Parallel()
	const accounts = `accounts:
- {accessKey: one, secretKey: one-password, admin: true, topicPerms: [T=PUB]}
- {accessKey: two, secretKey: two-password, admin: true, topicPerms: [T=PUB]}
`
	master := startWithFile(t, accounts, nil)
	master.login("one").refused(code.FetchLogTail, nil, nil, code.NoPermission, "super user")
	slave := startWithFile(t, accounts, map[string]string{"brokerRole": "SLAVE", "brokerId": "1", "haListenPort": "0"})
	slave.login("two").refused(code.FetchLogTail, nil, nil, code.NoPermission, "super user")
	answer := code.Response(slave.login("one").call(code.FetchLogTail, nil, nil).Code)
	slave.want("the master is refused", answer == code.NoPermission, false)

	master.login("one").setQuota("User:two", "timers", 9)
	master.login("one").ok(code.SendMessage, timerFor("two", "T"), "x")
	master.want("timers of the user that it names", master.login("one").quotas("")[0].Use, 0.0)
}

func TestADeadLetterHasTheTopicInWhichItWasStored(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	_, offset, _ := message.ParseID(s.a.send("a-t", 0, "x", message.PropRetryTopic, "b-t").MsgID)
	s.a.ok(code.ConsumerSendMsgBack, &header.ConsumerSendMsgBackRequest{Group: "a-g", Offset: offset, DelayLevel: -1},
		nil)
	dead := s.last("%DLQ%a-g", 0)
	props := dead.Properties().Map()
	s.want("origin", props[message.PropRetryTopic]+" "+props[message.PropDLQOriginTopic], "a-t a-t")
}

// startCollidingTeams gives a the group shop and the topic orders, and b the group shop_orders.
func startCollidingTeams(t *testing.T, keys map[string]string) (s *teams, pop func() []message.View) {
	s = startTeams(t, keys)
	s.root.setRule("a", "Allow", "All", "Topic:orders")
	s.root.setRule("a", "Allow", "All", "Group:shop")
	s.root.setRule("b", "Allow", "All", "Group:shop_orders")
	s.a.send("orders", 0, "of a")
	h := popHeader(popAs("shop"))
	h.Topic, h.InvisibleTime = "orders", 50
	return s, func() []message.View { return s.a.records(s.a.call(code.PopMessage, h, nil).Body) }
}

func TestAGroupOwnsItsRetryTopic(t *testing.T) {
	t.Parallel()
	for _, v2 := range []bool{false, true} {
		s, pop := startCollidingTeams(t, map[string]string{
			"enableRetryTopicV2": fmt.Sprint(v2), "retrieveMessageFromPopRetryTopicV1": fmt.Sprint(!v2),
		})
		h, _ := requestAbout("orders", "shop", s.b.send("%RETRY%shop_orders", 0, "of b").MsgID)
		s.a.refused(code.ConsumerSendMsgBack, h, nil, code.NoPermission, "Group:shop_orders")
		var got []string
		s.until("a's message comes twice", func() bool {
			got = append(got, bodies(pop())...)
			time.Sleep(10 * time.Millisecond)
			return len(got) >= 2
		})
		s.want("popped", fmt.Sprint(got[:2]), "[of a of a]")
		s.want("retries of b", fmt.Sprint(bodies(s.all("%RETRY%shop_orders", 0))), "[of b]")
	}
}

func TestPopRetriesKeepTheirTopicFromALaterGroup(t *testing.T) {
	t.Parallel()
	s, pop := startCollidingTeams(t, nil)
	pop()
	s.until("the retry is stored", func() bool { return len(s.all("%RETRY%shop_orders", 0)) > 0 })
	for _, group := range []string{"b-g", "shop_orders"} {
		s.b.refused(code.PullMessage, pullRequest(group, "%RETRY%shop_orders", 0, 0), nil, code.NoPermission,
			"Group:shop ")
	}
	s.root.refused(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"shop_orders"}`,
		code.NoPermission, "holds the retries of the group shop")
	s.root.refused(code.GetSubscriptionGroupConfig, rawHeader{"group": "shop_orders"}, nil, code.NoPermission, "holds")
}

func TestANewStoreIsForItsOwnerOnly(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := newTestBroker(t, clock.Real{}, secured(map[string]string{
		"storePathRootDir": filepath.Join(dir, "store"), "storePathCommitLog": filepath.Join(dir, "log"),
	}))
	b.start()
	b.login("root").addUser("app", "Topic:T").send("T", 0, "x")
	b.stop()
	check.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && path != dir && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		return err
	}))
}

func TestAGroupCanBeCreatedAfterItsRetryTopic(t *testing.T) {
	t.Parallel()
	s := startTeams(t, nil)
	s.root.send("pay", 0, "x")
	s.root.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"order"}`)
	s.root.ok(code.UpdateAndCreateTopic, rawHeader{
		"topic": "%RETRY%order_pay", "defaultTopic": "TBW102", "readQueueNums": "1", "writeQueueNums": "1",
		"perm": "6", "topicFilterType": "SINGLE_TAG", "order": "false",
	}, nil)
	s.root.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"order_pay"}`)
}
