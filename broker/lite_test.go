package broker

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// liteParent creates the parent topic P.
func (p *peer) liteParent(attributes ...string) {
	p.b.t.Helper()
	h := newTopic("P", 2)
	h.Attributes = strings.Join(append(attributes, "+message.type=LITE"), ",")
	p.ok(code.UpdateAndCreateTopic, h, nil)
}

// liteGroup creates a group of P. attributes are names and values in turn.
func (p *peer) liteGroup(name string, attributes ...string) {
	p.b.t.Helper()
	signed := map[string]string{"+lite.bind.topic": "P"}
	for pair := range slices.Chunk(attributes, 2) {
		signed["+"+pair[0]] = pair[1]
	}
	p.ok(code.UpdateAndCreateSubscriptionGroup, nil,
		&body.SubscriptionGroupConfig{GroupName: name, ConsumeEnable: true, Attributes: signed})
}

// sendLite sends messages to P. Each is its lite topic, a colon and more.
func (p *peer) sendLite(texts ...string) {
	p.b.t.Helper()
	for _, text := range texts {
		name, _, _ := strings.Cut(text, ":")
		p.send("P", 0, text, rocketmq.PropLiteTopic, name)
	}
}

// liteClient is a consumer of the lite topics of P.
type liteClient struct {
	*peer
	group, id string
	got       map[string]*header.AckMessageRequest // the last delivery of each body
}

func (p *peer) liteClient(group, id string) *liteClient {
	return &liteClient{p, group, id, map[string]*header.AckMessageRequest{}}
}

func (c *liteClient) request(action string, names ...string) *body.LiteSubscriptionCtlRequestBody {
	return &body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []body.LiteSubscriptionDTO{{
		Action: action, ClientID: c.id, Group: c.group, Topic: "P", LiteTopicSet: names,
	}}}
}

func (c *liteClient) control(action string, names ...string) {
	c.b.t.Helper()
	c.ok(code.LiteSubscriptionCtl, nil, c.request(action, names...))
}

func (c *liteClient) popRequest(n int32, invisibleMs, pollMs int64) *header.PopLiteMessageRequest {
	return &header.PopLiteMessageRequest{
		ClientID: c.id, ConsumerGroup: c.group, Topic: "P", MaxMsgNum: n, InvisibleTime: invisibleMs, PollTime: pollMs,
	}
}

// parse returns the bodies of a pop, each with its number of earlier attempts if there were any.
func (c *liteClient) parse(r *remoting.Reply) string {
	c.b.t.Helper()
	if code.Response(r.Code) == code.PollingTimeout {
		return ""
	}
	check.NoError(c.b.t, r.Err())
	var h header.PopLiteMessageResponse
	check.NoError(c.b.t, r.Decode(&h))
	records, counts := c.records(r.Body), strings.Split(h.OrderCountInfo, ";")
	check.Equal(c.b.t, "items of orderCountInfo", len(counts), len(records))
	var texts []string
	for i, v := range records {
		offset := check.Must(strconv.ParseInt(string(v.Properties().Lookup(rocketmq.PropMultiOffsets)), 10, 64))
		handle := receipt.Handle{
			PopTimeMs: h.PopTime, InvisibleMs: h.InvisibleTime, ReviveQueue: h.ReviveQid, BrokerName: "b",
			Offset: offset,
		}
		text := string(v.Body())
		c.got[text] = &header.AckMessageRequest{
			ConsumerGroup: c.group, Topic: "P", Offset: offset, ExtraInfo: handle.String(),
			LiteTopic: string(v.Properties().Lookup(rocketmq.PropLiteTopic)),
		}
		if count, again := strings.CutPrefix(counts[i], fmt.Sprintf("0 qo0%%%d ", offset)); again {
			text += "*" + count
		} else {
			check.Equal(c.b.t, "count", count, "0")
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " ")
}

// expect pops up to n messages for a minute. It waits for them unless none are wanted.
func (c *liteClient) expect(n int32, want string) {
	c.b.t.Helper()
	var pollMs int64
	if want != "" {
		pollMs = 20_000
	}
	check.Equal(c.b.t, "popped", c.parse(c.call(code.PopLiteMessage, c.popRequest(n, 60_000, pollMs), nil)), want)
}

// waiting starts a pop, waits until it is parked, and returns a function that waits for its bodies.
func (c *liteClient) waiting() func() string {
	before, replies := c.b.lite.Totals().Waiting, make(chan *remoting.Reply, 1)
	go func() {
		r, _ := c.Call(context.Background(), c.b.Addr(), code.PopLiteMessage, c.popRequest(1, 60_000, 20_000), nil)
		replies <- r
	}()
	c.b.until("the pop waits", func() bool { return c.b.lite.Totals().Waiting > before })
	return func() string { return c.parse(<-replies) }
}

func (c *liteClient) ack(texts ...string) {
	c.b.t.Helper()
	for _, text := range texts {
		c.ok(code.AckMessage, c.got[text], nil)
	}
}

// change makes messages invisible for a time, and returns the last remark.
func (c *liteClient) change(ms int64, suspend bool, texts ...string) (remark string) {
	c.b.t.Helper()
	for _, text := range texts {
		a := c.got[text]
		remark = string(c.ok(code.ChangeMessageInvisibleTime, &header.ChangeInvisibleTimeRequest{
			ConsumerGroup: c.group, Topic: "P", LiteTopic: a.LiteTopic, ExtraInfo: a.ExtraInfo, Offset: a.Offset,
			InvisibleTime: ms, Suspend: suspend,
		}, nil).Remark)
	}
	return remark
}

// startLite returns a broker with P and its group G, and a client of G.
func startLite(t *testing.T, keys map[string]string, attributes ...string) (*testBroker, *liteClient) {
	t.Parallel()
	b := startBroker(t, keys)
	b.client.liteParent()
	b.client.liteGroup("G", attributes...)
	return b, b.client.liteClient("G", "c")
}

func TestLiteTopicsAreDeliveredInOrderToTheirSubscribers(t *testing.T) {
	b, c := startLite(t, nil)
	b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil,
		&body.SubscriptionGroupConfig{GroupName: "G", ConsumeEnable: true, RetryMaxTimes: 16})
	c.sendLite("a:0", "b:0", "other:0", "a:1", "a:2")
	c.expect(32, "")
	c.control("COMPLETE_ADD", "a", "b")
	c.expect(2, "a:0 a:1")
	c.expect(32, "b:0")
	c.ack("a:1")
	c.expect(32, "")

	c.change(0, false, "a:0")
	old := c.got["a:0"]
	c.expect(1, "a:0*1")
	c.ok(code.AckMessage, old, nil)
	c.expect(32, "")
	c.change(0, true, "a:0")
	c.expect(32, "a:0*1 a:1*1")
	c.ack("a:0", "a:1")
	c.expect(32, "a:2")
	c.ack("a:2", "a:2", "b:0")
	check.Equal(t, "remark", c.change(1000, false, "a:2"), receipt.StaleRemark)
	beyond := *c.got["a:2"]
	beyond.Offset = 4
	c.refused(code.AckMessage, &beyond, nil, code.NoMessage, "offset is illegal")

	popped := c.waiting()
	c.sendLite("other:1", "b:1")
	check.Equal(t, "woken by a message", popped(), "b:1")
	popped = c.waiting()
	c.control("PARTIAL_ADD", "other")
	check.Equal(t, "woken by a subscription", popped(), "other:0")
	popped = c.waiting()
	c.ack("other:0")
	check.Equal(t, "woken by an ack", popped(), "other:1")
	popped = c.waiting()
	c.change(50, false, "other:1")
	check.Equal(t, "woken by a deadline", popped(), "other:1*1")

	c.control("COMPLETE_ADD", "b")
	c.sendLite("a:3")
	c.expect(32, "")
	check.Equal(t, "subscriptions", b.lite.Totals().Subscriptions, 1)
}

func TestLiteConsumersGoOnAfterARestart(t *testing.T) {
	b, c := startLite(t, nil)
	c.control("PARTIAL_ADD", "a", "b", "c", "empty")
	c.sendLite("a:0", "a:1", "b:0", "b:1", "c:0")
	c.expect(1, "a:0")
	c.ack("a:0")
	c.expect(1, "b:0")
	b.restart()
	c.peer = b.client
	c.expect(32, "a:1 c:0")
	c.ack("b:0")
	c.sendLite("b:2", "empty:0")
	c.expect(32, "b:1 b:2 empty:0")
}

func TestLiteConsumersGoOnAfterAFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		g.master.client.liteParent()
		g.master.client.liteGroup("G")
		c := g.replica.client.liteClient("G", "c") // Its requests are forwarded.
		c.control("COMPLETE_ADD", "a", "b")
		c.sendLite("a:0", "a:1", "b:0", "b:1")
		c.expect(1, "a:0")
		c.ack("a:0")
		c.expect(1, "b:0")
		g.master.stop()
		g.replica.until("it is master", func() bool { return g.replica.journal.Accepting() != nil })
		c.expect(32, "a:1")
		c.ack("b:0")
		c.sendLite("b:2")
		c.expect(32, "b:1 b:2")
		check.Equal(t, "offset", c.got["b:2"].Offset, 2)
	})
}

func TestRepeatedAttemptGetsItsLiteMessagesAgain(t *testing.T) {
	_, c := startLite(t, nil)
	c.control("COMPLETE_ADD", "a", "b")
	c.sendLite("a:0")
	h := c.popRequest(32, 60_000, 0)
	h.AttemptID = "first"
	check.Equal(t, "popped", c.parse(c.call(code.PopLiteMessage, h, nil)), "a:0")
	c.sendLite("a:1", "b:0")
	stranger := *h
	stranger.ClientID = "stranger"
	check.Equal(t, "by another client", c.parse(c.call(code.PopLiteMessage, &stranger, nil)), "")
	check.Equal(t, "again", c.parse(c.call(code.PopLiteMessage, h, nil)), "a:0")
	c.ack("a:0")
	c.expect(32, "b:0 a:1")
}

func (c *liteClient) evicted() {
	c.b.t.Helper()
	for {
		select {
		case p := <-c.pushed:
			if p.code == code.NotifyUnsubscribeLite {
				return
			}
		case <-time.After(check.Timeout):
			c.b.t.Fatal("the client was not told of its eviction")
		}
	}
}

func TestExclusiveLiteTopicHasOneSubscriber(t *testing.T) {
	b, first := startLite(t, nil, "lite.sub.model", "Exclusive")
	second := b.connect().liteClient("G", "second")
	first.control("PARTIAL_ADD", "a")
	first.sendLite("a:0", "a:1")
	first.expect(1, "a:0")
	second.control("PARTIAL_ADD", "a")
	first.evicted()
	first.control("COMPLETE_ADD", "a")
	first.evicted()
	second.expect(32, "") // The first client is still at work.
	first.ack("a:0")
	first.expect(32, "")
	second.expect(32, "a:1")
	second.ack("a:1")

	b.client.liteGroup("G", "lite.sub.reset.offset.exclusive", "true", "lite.sub.reset.offset.unsubscribe", "true")
	first.control("PARTIAL_ADD", "a")
	first.expect(1, "a:0")
	first.ack("a:0")
	first.control("PARTIAL_REMOVE", "a")
	first.control("PARTIAL_ADD", "a")
	first.expect(1, "a:0")
	first.ack("a:0")
	first.control("COMPLETE_REMOVE")
	first.control("PARTIAL_ADD", "a")
	first.expect(1, "a:1")
}

func TestWildcardGroupSharesTheMatchingLiteTopics(t *testing.T) {
	b, c := startLite(t, nil, "lite.sub.wildcard", "true")
	c.liteGroup("H", "lite.sub.wildcard", "order-?")
	d, patterned := b.connect().liteClient("G", "d"), c.liteClient("H", "c")
	c.sendLite("before:0")
	for _, client := range []*liteClient{c, d, patterned} {
		client.control("COMPLETE_ADD")
	}
	c.refused(code.LiteSubscriptionCtl, nil, c.request("PARTIAL_ADD", "a"), code.IllegalOperation, "wildcard")
	c.expect(32, "before:0")
	one, other := c.waiting(), d.waiting()
	c.sendLite("order-1:0", "order-10:0")
	check.Equal(t, "shared", strings.Join(sorted([]string{one(), other()}), " "), "order-10:0 order-1:0")
	patterned.expect(32, "order-1:0")
	c.refused(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"H","attributes":{"+lite.sub.wildcard":"[a*"}}`,
		code.SystemError, "a pattern")
}

func TestOffsetOptionsAndResetsOfLiteTopics(t *testing.T) {
	b, c := startLite(t, nil)
	c.sendLite("a:0", "a:1")
	between := b.clk.NowMs() + 1
	b.until("the clock moves", func() bool { return b.clk.NowMs() > between })
	c.sendLite("a:2", "a:3")
	subscribe := func(kind string, value int64) *body.LiteSubscriptionCtlRequestBody {
		request := c.request("PARTIAL_ADD", "a", "unused")
		request.SubscriptionSet[0].OffsetOption = &body.OffsetOption{Type: kind, Value: value}
		return request
	}
	for _, step := range []struct {
		kind  string
		value int64
		want  string
	}{
		{"TAIL_N", 1, "a:3"}, {"POLICY", 0, ""}, {"POLICY", 1, "a:0"}, {"TIMESTAMP", between, "a:2"},
		{"OFFSET", 1, "a:1"}, {"TAIL_N", 9, "a:0"}, {"POLICY", 2, ""}, {"OFFSET", 99, ""},
	} {
		c.ok(code.LiteSubscriptionCtl, nil, subscribe(step.kind, step.value))
		c.expect(1, step.want)
	}
	c.sendLite("a:4", "unused:0")
	c.expect(32, "a:4 unused:0")
	c.change(0, false, "a:4")
	again := c.request("PARTIAL_ADD", "a")
	again.SubscriptionSet[0].OffsetOption = &body.OffsetOption{Type: "OFFSET", Value: 4}
	c.ok(code.LiteSubscriptionCtl, nil, again)
	c.expect(1, "a:4*1")
	c.ok(code.LiteSubscriptionCtl, nil, again)
	c.expect(1, "a:4")
	c.refused(code.LiteSubscriptionCtl, nil, subscribe("OFFSET", -1), code.IllegalOperation, "negative")
	c.refused(code.LiteSubscriptionCtl, nil, subscribe("POLICY", 3), code.IllegalOperation, "unknown")

	reset := &header.ResetOffsetRequest{Topic: "P", Group: "G", Timestamp: between}
	c.refused(code.InvokeBrokerToResetOffset, reset, nil, code.InvalidParameter, "%LMQ%$P$NAME")
	reset.Topic = "%LMQ%$P$a"
	c.ok(code.InvokeBrokerToResetOffset, reset, nil)
	c.expect(1, "a:2")
	c.ack("a:2")
	query := rawHeader{"consumerGroup": "G", "topic": reset.Topic, "queueId": "0"}
	offset, _ := c.ok(code.QueryConsumerOffset, query, nil).Ext("offset")
	check.Equal(t, "the ordinary query", offset, "3")
	commit := rawHeader{"consumerGroup": "G", "topic": reset.Topic, "queueId": "0", "commitOffset": "1"}
	c.ok(code.UpdateConsumerOffset, commit, nil)
	c.expect(1, "a:1")
	check.Equal(t, "rows of the state", len(b.store.State.OffsetsOfGroup("G")), 0)
}

func TestSeekToTheOwnOffsetEndsTheLeaseOfALaterMessage(t *testing.T) {
	_, c := startLite(t, nil)
	request := c.request("PARTIAL_ADD", "a")
	c.ok(code.LiteSubscriptionCtl, nil, request)
	c.sendLite("a:0", "a:1")
	c.expect(32, "a:0 a:1")
	c.change(0, false, "a:0")
	c.expect(32, "")
	request.SubscriptionSet[0].OffsetOption = &body.OffsetOption{Type: "OFFSET", Value: 0}
	c.ok(code.LiteSubscriptionCtl, nil, request)
	check.Equal(t, "popped", c.parse(c.call(code.PopLiteMessage, c.popRequest(32, 60_000, 0), nil)), "a:0 a:1")
}

func TestBadRequestsForLiteTopicsAreRefused(t *testing.T) {
	b, c := startLite(t, map[string]string{
		"maxLiteSubscriptionCount": "2", "popRefuseLateAck": "true", "popPollingSize": "1",
	})
	c.send("T", 0, "x")
	c.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"plain"}`)
	c.liteGroup("elsewhere", "lite.bind.topic", "T")
	c.ok(code.UpdateAndCreateSubscriptionGroup, nil,
		`{"groupName":"off","consumeEnable":false,"attributes":{"+lite.bind.topic":"P"}}`)
	type pop = header.PopLiteMessageRequest
	for _, bad := range []struct {
		edit   func(*pop)
		code   code.Response
		remark string
	}{
		{func(h *pop) { h.MaxMsgNum = 33 }, code.InvalidParameter, "from 1 to 32"},
		{func(h *pop) { h.MaxMsgNum = 0 }, code.InvalidParameter, "from 1 to 32"},
		{func(h *pop) { h.InvisibleTime = 1 << 60 }, code.SystemError, "timerMaxDelaySec"},
		{func(h *pop) { h.AttemptID = strings.Repeat("x", 257) }, code.InvalidParameter, "attemptId"},
		{func(h *pop) { h.ClientID = strings.Repeat("x", 513) }, code.InvalidParameter, "clientId"},
		{func(h *pop) { h.Topic = "missing" }, code.TopicNotExist, "not exist"},
		{func(h *pop) { h.Topic = "T" }, code.InvalidParameter, "type not match"},
		{func(h *pop) { h.ConsumerGroup = "missing" }, code.SubscriptionGroupNotExist, "not exist"},
		{func(h *pop) { h.ConsumerGroup = "plain" }, code.InvalidParameter, "not a LITE group"},
		{func(h *pop) { h.ConsumerGroup = "elsewhere" }, code.InvalidParameter, "bound to T"},
		{func(h *pop) { h.ConsumerGroup = "off" }, code.NoPermission, "no permission"},
	} {
		h := c.popRequest(1, 1000, 0)
		bad.edit(h)
		c.refused(code.PopLiteMessage, h, nil, bad.code, bad.remark)
	}
	for remark, request := range map[string]any{
		"is null": nil, "is empty": "{}", "the action": c.request("ADD"),
		"letters":                c.request("COMPLETE_ADD", "a", "a$b"),
		"needs a clientId":       c.liteClient("G", "").request("COMPLETE_ADD"),
		"longer than":            c.liteClient("G", strings.Repeat("x", 513)).request("COMPLETE_ADD"),
		"not a LITE group":       c.liteClient("plain", "c").request("COMPLETE_ADD"),
		"not allowed to consume": c.liteClient("off", "c").request("COMPLETE_ADD"),
	} {
		c.refused(code.LiteSubscriptionCtl, nil, request, code.IllegalOperation, remark)
	}
	check.Equal(t, "clients", b.lite.Totals().Clients, 0)
	for attribute, remark := range map[string]string{
		"model": "not in set", "reset.offset.exclusive": "boolean", "client.quota": "not in range",
	} {
		group := fmt.Sprintf(`{"groupName":"G","attributes":{"+lite.sub.%s":"shared"}}`, attribute)
		c.refused(code.UpdateAndCreateSubscriptionGroup, nil, group, code.SystemError, remark)
	}

	c.control("PARTIAL_ADD", "a", "b")
	c.control("PARTIAL_ADD", "a")
	c.refused(code.LiteSubscriptionCtl, nil, c.request("PARTIAL_ADD", "c"), code.LiteSubscriptionQuotaExceeded, "2")
	popped := c.waiting()
	c.refused(code.PopLiteMessage, c.popRequest(1, 1000, 5000), nil, code.PollingFull, "")
	c.sendLite("a:0")
	popped()
	c.change(0, false, "a:0")
	c.refused(code.AckMessage, c.got["a:0"], nil, code.NoMessage, receipt.Expired)
}

func TestSilentClientLosesItsLiteSubscriptions(t *testing.T) {
	b, c := startLite(t, nil)
	c.control("PARTIAL_ADD", "a")
	c.sendLite("a:0", "a:1")
	c.expect(1, "a:0")
	c.ack("a:0")
	c.ok(code.UpdateBrokerConfig, nil, "liteSubscriptionCheckTimeoutMills=1")
	b.until("it is removed", func() bool { return b.lite.Totals().Clients == 0 })
	c.ok(code.UpdateBrokerConfig, nil, "liteSubscriptionCheckTimeoutMills=180000")
	c.expect(1, "")
	c.control("COMPLETE_ADD", "a")
	c.expect(1, "a:1")
}

func TestOnlyLiteTopicsThatWereReadExpire(t *testing.T) {
	t.Parallel()
	clk := &skippingClock{}
	b := startBrokerAt(t, clk, map[string]string{"liteTtlCheckInterval": "1", "minLiteTTl": "300000"})
	b.client.liteParent("+lite.topic.expiration=1")
	b.client.liteGroup("G")
	b.client.liteGroup("slow")
	b.client.liteGroup("wild", "lite.sub.wildcard", "wild*")
	c, slow := b.client.liteClient("G", "c"), b.client.liteClient("slow", "c")
	c.control("COMPLETE_ADD", "read", "shared", "wild")
	slow.control("COMPLETE_ADD", "shared")
	c.sendLite("read:0", "shared:0", "wild:0", "nobody:0")
	c.expect(32, "read:0 shared:0 wild:0")
	c.ack("read:0", "shared:0", "wild:0")
	clk.wall.Store(int64(4 * time.Minute))
	c.control("PARTIAL_ADD", "young")
	c.sendLite("young:0")
	c.expect(32, "young:0")
	c.ack("young:0")
	clk.wall.Store(int64(6 * time.Minute))
	b.until("one has expired", func() bool { return b.lite.Totals().Expired > 0 })
	check.Equal(t, "remaining", b.lite.Totals().Queues, 4)
	check.Equal(t, "its end", b.derived.lmqs.Progress(lmq.GroupKey{Parent: "P"}, "read").End, 0)

	c.sendLite("read:again")
	c.expect(32, "read:again")
	check.Equal(t, "offset", c.got["read:again"].Offset, 0)
	slow.expect(32, "shared:0")
}

func TestDeletionsRemoveLiteTopicsAndTheirOffsets(t *testing.T) {
	b, c := startLite(t, nil)
	c.control("COMPLETE_ADD", "a")
	c.sendLite("a:0", "a:1")
	c.expect(1, "a:0")
	c.ok(code.DeleteSubscriptionGroup, &header.DeleteSubscriptionGroupRequest{GroupName: "G"}, nil)
	check.Equal(t, "after the group", b.lite.Totals().Counts, lmq.Counts{Queues: 1, Unsaved: b.lite.Totals().Unsaved})
	c.liteGroup("G")
	c.control("COMPLETE_ADD", "a")
	c.ok(code.EmptyTopic, rawHeader{"topic": "P"}, nil)
	c.sendLite("a:2")
	c.expect(32, "a:2")
	c.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "P"}, nil)
	b.restart()
	check.Equal(t, "after the parent", b.lite.Totals().Counts, lmq.Counts{})
}

func TestLiteTopicsFollowTheRulesOfTheirParent(t *testing.T) {
	t.Parallel()
	b := startBroker(t, secured(nil))
	root := b.login("root")
	root.liteParent()
	root.liteGroup("G")
	owner := root.addUser("owner", "Topic:P", "Group:G").liteClient("G", "c")
	owner.control("COMPLETE_ADD", "a")
	owner.sendLite("a:0")
	owner.expect(1, "a:0")
	for i, resources := range [][]string{{"Topic:P"}, {"Group:G"}, {"Group:G", "Topic:%LMQ%*"}} {
		other := root.addUser(fmt.Sprint("other", i), resources...).liteClient("G", "c")
		other.refused(code.LiteSubscriptionCtl, nil, other.request("COMPLETE_REMOVE"), code.NoPermission, "")
		other.refused(code.PopLiteMessage, other.popRequest(1, 1000, 0), nil, code.NoPermission, "")
		other.refused(code.AckMessage, owner.got["a:0"], nil, code.NoPermission, "")
	}
	owner.ack("a:0")
}

func TestNotificationOfALiteConsumer(t *testing.T) {
	_, c := startLite(t, nil)
	c.control("COMPLETE_ADD", "a")
	notified := func(pollMs int64) string {
		has, _ := c.ok(code.Notification, &header.NotificationRequest{
			ConsumerGroup: "G", Topic: "P", QueueID: -1, PollTime: pollMs,
			IsLiteConsumer: header.Some(true), ClientID: "c",
		}, nil).Ext("hasMsg")
		return has
	}
	c.sendLite("other:0")
	check.Equal(t, "of another lite topic", notified(100), "false")
	c.sendLite("a:0")
	check.Equal(t, "of its own", notified(0), "true")
	c.expect(1, "a:0")
}

func TestReportsOnLiteTopics(t *testing.T) {
	b, c := startLite(t, map[string]string{"metricsExporterType": "PROM", "metricsPromExporterPort": "0"})
	c.control("COMPLETE_ADD", "a", "b")
	c.sendLite("a:0", "a:1", "b:0", "b:1", "b:2", "unread:0")
	c.expect(2, "a:0 a:1")
	c.ack("a:0")
	text := func(rc code.Request, h rawHeader, parts ...string) {
		t.Helper()
		got := string(c.ok(rc, h, nil).Body)
		for _, part := range parts {
			if !strings.Contains(got, part) {
				t.Errorf("%s: %s lacks %s", rc, got, part)
			}
		}
	}
	text(code.GetBrokerLiteInfo, nil, `"currentLmqNum":3`, `"groupMeta":{"P":["G"]}`, `"liteSubscriptionCount":2`,
		`"orderInfoCount":1`, `"topicMeta":{"P":-1}`)
	text(code.GetParentTopicInfo, rawHeader{"topic": "P"}, `"groups":["G"],"liteTopicCount":3`)
	text(code.GetLiteTopicInfo, rawHeader{"parentTopic": "P", "liteTopic": "b"},
		`"subscriber":[{"clientId":"c","group":"G"}]`, `"maxOffset":3,"minOffset":0`)
	text(code.GetLiteTopicInfo, rawHeader{"parentTopic": "P", "liteTopic": "no"},
		`"lastUpdateTimestamp":0,"maxOffset":0`)
	text(code.GetLiteClientInfo, rawHeader{"parentTopic": "P", "group": "G", "clientId": "c", "maxCount": "1"},
		`"liteTopicCount":2,"liteTopicSet":["%LMQ%$P$a"]`)
	text(code.GetLiteGroupInfo, rawHeader{"group": "G", "liteTopic": "a"}, `"brokerOffset":2,"consumerOffset":1`)
	text(code.TriggerLiteDispatch, rawHeader{"group": "G"})
	info := decode[body.GetLiteGroupInfoResponseBody](t,
		c.ok(code.GetLiteGroupInfo, rawHeader{"group": "G", "topK": "1"}, nil).Body)
	check.Equal(t, "lag", info.TotalLagCount, 4)
	check.Equal(t, "largest", fmt.Sprint(len(info.LagCountTopK), info.LagCountTopK[0].LiteTopic), "1b")
	check.Equal(t, "oldest", info.EarliestUnconsumedTimestamp, b.all("%LMQ%$P$a", 0)[1].StoreTimestamp())
	c.refused(code.GetLiteGroupInfo, rawHeader{"group": "G", "topK": "10001"}, nil, code.InvalidParameter, "topK")

	found := 0
	for series, value := range b.scraped() {
		for name, want := range map[string]string{
			"rocketmq_consumer_lag_messages": "4", "rocketmq_consumer_inflight_messages": "1",
			"rocketmq_go_lmq_queues": "3",
		} {
			if series == name || strings.HasPrefix(series, name+"{") {
				found++
				check.Equal(t, series, value, want)
			}
		}
	}
	check.Equal(t, "series", found, 3)
}

func TestALiteGroupHasNoLagSeriesBeforeItsFirstClient(t *testing.T) {
	b, c := startLite(t, map[string]string{"metricsExporterType": "PROM", "metricsPromExporterPort": "0"})
	b.client.liteGroup("unused", "lite.sub.wildcard", "*")
	c.control("PARTIAL_ADD", "a")
	b.client.sendLite("a:1")
	b.expectSeries("rocketmq_consumer_lag_messages", `consumer_group="G"`, "1")
	for name := range b.scraped() {
		check.Equal(t, name, strings.Contains(name, "_lag_") && strings.Contains(name, `"unused"`), false)
	}
}
