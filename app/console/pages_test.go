package console

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/lag"
	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

var anyTag = regexp.MustCompile(`<[^>]*>`)

// shows waits until the text of a page's content matches. It returns the content with its markup.
func (v *visitor) shows(path, pattern string) (content string) {
	v.t.Helper()
	check.Until(v.t, path+" shows "+pattern, func() (any, bool) {
		_, content, _ = strings.Cut(v.get(path), "<main")
		text := html.UnescapeString(strings.Join(strings.Fields(anyTag.ReplaceAllString("<"+content, " ")), " "))
		return text, regexp.MustCompile(pattern).MatchString(text)
	})
	return content
}

func (v *visitor) hides(content string, texts ...string) {
	v.t.Helper()
	for _, text := range texts {
		if strings.Contains(content, text) {
			v.t.Errorf("the page shows %q", text)
		}
	}
}

// twoGroups starts the broker groups a and b. Only a has topics.
func twoGroups(t *testing.T, keys testcluster.Keys) (c *testcluster.Cluster, a string, cfg adminclient.Config) {
	t.Parallel()
	c = testcluster.Start(t, testcluster.Options{Keys: keys})
	cfg = adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport, Timeout: check.Timeout}
	a = c.AddBroker(testcluster.Keys{"brokerName": "a", "brokerZone": "east", "fileReservedTime": "48"}).Addr
	c.AddBroker(testcluster.Keys{"brokerName": "b", "brokerZone": "west"})
	if keys["authenticationEnabled"] != "" {
		c.Client = c.As("root", "root-secret")
	}
	for name, attributes := range map[string]string{
		"orders": "+message.type=FIFO", "sessions": "+reserve.time=2", "state": "+cleanup.policy=COMPACTION",
		"chats": "+message.type=LITE,+lite.topic.expiration=90",
	} {
		topic := testcluster.NewTopic(name, 2)
		topic.Attributes = attributes
		c.OK(a, code.UpdateAndCreateTopic, topic, nil)
	}
	for _, group := range []string{"billing", "shipping"} {
		c.OK(a, code.UpdateAndCreateSubscriptionGroup, nil, fmt.Appendf(nil, `{"groupName":%q}`, group))
		c.OK(a, code.UpdateConsumerOffset, testcluster.Commit(group, "orders", 0, 0), nil)
	}
	check.Eventually(t, "the routes", func() bool {
		_, err := adminclient.New(cfg).Route(t.Context(), "b")
		return err == nil
	})
	return c, a, cfg
}

func TestPagesOfGroupsAndTopics(t *testing.T) {
	c, a, cfg := twoGroups(t, nil)
	v := visit(t, Config{Admin: cfg})
	beat := body.HeartbeatData{ClientID: "<app>", ProducerDataSet: []body.ProducerData{{GroupName: "shop"}}}
	beat.ProducerDataSet = append(beat.ProducerDataSet, body.ProducerData{GroupName: "_INNER_TRACE_PRODUCER-shop"})
	beat.ConsumerDataSet = []body.ConsumerData{{GroupName: "shipping", MessageModel: body.Clustering}}
	c.OK(a, code.HeartBeat, nil, fastjson.Marshal(&beat))
	v.shows("/groups", "shipping Keeping up 0 .* billing Idle 0")
	v.expect("POST /group/delete?group=shipping", "", "Members are online")
	var sent header.SendMessageResponse
	check.NoError(t, c.OK(a, code.SendMessage, testcluster.Send("orders", 0), []byte("x")).Decode(&sent))
	_, position, _ := message.ParseID(sent.MsgID)
	back := &header.ConsumerSendMsgBackRequest{Offset: position, Group: "shipping", DelayLevel: -1}
	c.OK(a, code.ConsumerSendMsgBack, back, nil)
	c.OK(a, code.UpdateConsumerOffset, testcluster.Commit("shipping", "orders", 0, 1), nil)
	v.hides(v.shows("/groups", "billing No consumer No consumer is online. 1 .* shipping .*to resend or dismiss: 1. 0"),
		"badge good")
	v.shows("/", "there are warnings.*billing No consumer No consumer is online.")
	v.shows("/users", "Access control is off")

	v.shows("/topic?topic=orders", `Type FIFO Queues 2 Messages 1 Size [1-9]\d+ B .*Retention 2 d, that of the log`+
		` .*message.type=FIFO .*Consumers .*billing No consumer.* Queues .* Send a test message`)
	v.shows("/topic?topic=state", "Compacted .*Retention The last message of each key")
	v.shows("/topics", `Size .* orders 2 1 [1-9]\d+ B `)
	v.shows("/", `Hosts Host State Role Name server Controller Broker Proxy 127.0.0.1 Running Master `)
	v.shows("/topics?show=compacted", `Type state 2 0 0 B \S+ – NORMAL · Compacted$`)
	v.shows("/lite", "chats 0 1 h 30 min 0")
	v.shows("/messages?topic=orders&from=2031-01-01T00:00&before=2030-01-01T00:00", "failed. The time range ends")
	v.hides(v.shows("/timers?topic=ordres", "does not exist"), "Pending: 0")
	v.shows("/topics?show=x", "no kind of topic x")
	v.shows("/groups?sort=x", "x is not a choice for sort")
	v.shows("/config?show=x", "x is not a choice for show")
	v.expect("GET /group?group=billing", "", "Replay the last hour")
	v.shows("/", "castor deadletter resend shipping -all")
	v.shows("/dead/group?group=shipping", "Client gave up")
	v.shows("/reset?group=billing&topic=orders&to=end", "Skipped 1 ")
	v.shows("/reset?group=billing&topic=orders&to=1h&since=2200-01-01", "Skipped 0 .*From 2200")
	v.expect("GET /reset?group=billing", "", `name="topic" value="orders"`)

	for path, want := range map[string]string{
		"/group?group=biling": "no consumer group biling.* billing", "/topic?topic=Ordres": "no topic Ordres.* orders",
		"/group/edit?group=ship": "no consumer group ship.* shipping", "/topic/edit?topic=zzz": "No name is similar",
		"/reset?group=biling": "no consumer group biling.* billing", "/group": "no consumer group",
	} {
		v.hides(v.shows(path, want), "Edit", "Delete", "CODE")
	}
	v.expect("POST /group/delete?group=biling", "confirmed=yes", "no consumer group biling")

	c.OK(a, code.AnnounceProxy, nil, []byte(`{"host":"<edge>","port":8081,"version":"9.9","grpcClients":7}`))
	v.hides(v.shows("/producers", "shop <app> 127.0.0.1.* a .*127.0.0.1:8081 <edge> 9.9 7 0 0"), "<app>", "<edge>",
		"TRACE")
}

func TestPagesOfServers(t *testing.T) {
	c, a, cfg := twoGroups(t, testcluster.Keys{
		"flushDiskType": "ASYNC_FLUSH", "diskMaxUsedSpaceRatio": "100", "diskSpaceCleanForciblyRatio": "100",
		"diskSpaceWarningLevelRatio": "100", "cleanResourceInterval": "100",
		"innerClientAuthenticationCredentials": `{"accessKey":"u","secretKey":"hush"}`,
	})
	v := visit(t, Config{Admin: cfg})
	c.OK(a, code.SendMessage, testcluster.Send("sessions", 0, "TIMER_DELAY_SEC", "3600"), []byte("x"))
	v.shows("/disks", `a #0 Has room \d+% .* 2 d 100 / 100 / 100% b #0 .* 3 d .*commitlog \d+% 1 .*`+
		`a #0 Timer messages .*`+
		`sessions 2 h a state The last message of each key, for good a$`)
	v.shows("/config", `a #0 · \S+ Master Castor embedded \d .*Name server Castor embedded.*`+
		`fileReservedTime Differs 48 h \(2 d\) a #0 72 h .* fileReservedTime Differs 72 h \(3 d\) b #0 72 h .*`+
		`flushDiskType Changed ASYNC_FLUSH All`)
	v.hides(v.shows("/config?q=credentials", `innerClientAuthenticationCredentials Changed \*+ All`), "hush")
	v.shows("/config?of=namesrv&show=own", "listenPort Per server")
	v.shows("/config?of=x", "no kind of server x")
	v.shows("/brokers", "a Serving 4 1 / 1 east .* b No topics .*castor group add b 0 .*east 1 1 1 west 1 1 1")

	b := c.Brokers[1].Addr
	c.OK(b, code.SendMessage, testcluster.Send("unread", 0), []byte("x"))
	admin := adminclient.New(cfg)
	draining := adminext.Retirement{Stage: adminext.Draining, Heirs: []string{"a"}}
	check.NoError(t, admin.SetRetirement(t.Context(), b, draining))
	v.shows("/brokers", "b Retiring: draining .*What is left on b .*Unread messages unread – 1 Yes")
}

func TestPagesOfATenant(t *testing.T) {
	_, a, cfg := twoGroups(t, testcluster.Keys{
		"authenticationEnabled": "true", "authorizationEnabled": "true",
		"initAuthenticationUser": `{"username":"root","password":"root-secret"}`,
	})
	cfg.Credentials = auth.Credentials{AccessKey: "root", SecretKey: "root-secret"}
	admin := adminclient.New(cfg)
	rules := body.AclInfo{Subject: "User:u", Policies: []body.PolicyInfo{{Entries: []body.PolicyEntryInfo{
		{Resource: "Group:billing", Actions: []string{"Get"}, Decision: "Allow"},
		{Resource: "Topic:orders", Actions: []string{"Get"}, Decision: "Allow"},
	}}}}
	for _, b := range check.Must(admin.Brokers(t.Context(), "")) {
		check.NoError(t, admin.CreateUser(t.Context(), b.Addr, body.UserInfo{Username: "u", Password: "u-secret"}))
		check.NoError(t, admin.CreateACL(t.Context(), b.Addr, rules))
	}
	v := visit(t, Config{Admin: cfg, RequireLogin: true})
	v.expect("POST /login", "user=root&password=root-secret", "Log out")
	v.expect("GET /names?kind=topic", "", "sessions")
	v.expect("GET /names?kind=group", "", "shipping")
	v.expect("POST /login", "user=u&password=u-secret", "Log out")
	v.hides(v.shows("/groups", "billing Idle"), "shipping", "is missing")
	v.hides(v.shows("/group?group=shipping", "no consumer group shipping that you may see"), "orders")
	v.hides(v.shows("/topic?topic=orders", "FIFO .*That of the log .*shipping Unknown.* billing Idle"), "is missing")
	for path, want := range map[string]string{"/topics?show=all": "orders 2 0", "/topic?topic=session": "is similar"} {
		v.hides(v.shows(path, want), "sessions", "shipping", "is missing")
	}
	v.expect("GET /names?kind=topic", "", `["orders"]`)
	v.expect("GET /names?kind=group", "", `["billing"]`)
	for _, path := range []string{"/disks", "/config", "/config?of=namesrv", "/brokers"} {
		v.hides(v.shows(path, "You are logged in as u"), "<table", a+"</td>")
	}
	v.hides(v.shows("/producers", "no permission.* some data is missing"), "No producer", "No proxy")

	cfg.Transport = earlierRelease{cfg.Transport}
	v = visit(t, Config{Admin: cfg, RequireLogin: true})
	v.expect("POST /login", "user=u&password=u-secret", "Log out")
	v.hides(v.shows("/topics", "orders 2 0 .* sessions Unknown Unknown"), "is missing")
}

func TestLagIsUnknownWhileABrokerGroupIsDown(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: 1})
	other := c.AddBroker(testcluster.Keys{"brokerName": "b"})
	cfg := adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport}
	c.OK(c.Brokers[0].Addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"billing"}`))
	v := visit(t, Config{Admin: cfg})
	v.shows("/brokers", " b .* broker-a ")
	c.Crash(other)
	v.shows("/groups", "no broker of b is running.* billing Unknown No figures from b. Unknown")
	v.shows("/disks", `b #\d No answer Unknown`)
}

// Apache's servers do not mask their secrets.
func TestComparedConfigsHoldNoSecret(t *testing.T) {
	settings := serverconf.Compare(conf.Default[conf.Broker](), []serverconf.Server{
		{Name: "a", Values: map[string]string{
			"initAuthenticationUser": "hush1", "somePassword": "hush1", "url": "s3://u:hush@h/a",
		}},
		{Name: "b", Values: map[string]string{
			"initAuthenticationUser": "hush2", "somePassword": "", "url": "s3://h/b",
		}},
	})
	if text := fmt.Sprint(settings); strings.Contains(text, "hush") || !strings.Contains(text, "@h/a") {
		t.Errorf("the settings are %s", text)
	}
}

func TestReasonsAreTranslated(t *testing.T) {
	for _, r := range lag.Reasons {
		if chinese()[label(r.State)] == "" || r.Format != "" && chinese()[label(r.Format)] == "" {
			t.Errorf("no translation of %q or %q", r.State, r.Format)
		}
	}
}
