package console

import (
	"context"
	"fmt"
	"html"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// get returns the source of a page.
func (v *visitor) get(path string) string {
	response := check.Must(v.client.Get(v.base + path))
	defer func() { _ = response.Body.Close() }()
	return string(check.Must(io.ReadAll(response.Body)))
}

// captures returns the first group of each match.
func captures(expression, source string) (list []string) {
	for _, match := range regexp.MustCompile(expression).FindAllStringSubmatch(source, -1) {
		list = append(list, html.UnescapeString(match[1]))
	}
	return list
}

// shop is one broker with the topic t1 and the group g1. All its names contain a digit.
type shop struct {
	*visitor
	*testcluster.Cluster
	admin *adminclient.Client
}

func startShop(t *testing.T) shop {
	c := testcluster.Start(t, testcluster.Options{Brokers: 1, Keys: testcluster.Keys{
		"transactionTimeOut": "0", "transactionCheckInterval": "10", "transactionCheckMax": "0",
	}})
	cfg := adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport, Timeout: check.Timeout}
	s := shop{visit(t, Config{Admin: cfg}), c, adminclient.New(cfg)}
	c.OK(c.Brokers[0].Addr, code.UpdateAndCreateSubscriptionGroup, nil, []byte(`{"groupName":"g1"}`))
	for topic, queues := range map[string]int32{"t1": 3, "%DLQ%g1": 1, "%RETRY%g1": 1} {
		c.OK(c.Brokers[0].Addr, code.UpdateAndCreateTopic, testcluster.NewTopic(topic, queues), nil)
		c.AwaitRoute(topic)
	}
	c.OK(c.Brokers[0].Addr, code.UpdateConsumerOffset, testcluster.Commit("g1", "t1", 0, 0), nil)
	return s
}

func (s shop) send(topic string, queue int32, text string, properties ...string) {
	s.OK(s.Brokers[0].Addr, code.SendMessage, testcluster.Send(topic, queue, properties...), []byte(text))
}

func (s shop) kill(text string) {
	s.send("%DLQ%g1", 0, text, message.PropRetryTopic, "t1", message.PropKeys, text, message.PropUniqueKey, "ID"+text)
}

func (s shop) bodies(path string) string {
	return strings.Join(captures(`class="fill"[^>]*>([^<]*)<`, s.get(path)), " ")
}

func TestFiltersAndTail(t *testing.T) {
	s := startShop(t)
	for i := range int32(12) {
		s.send("t1", i%3, fmt.Sprint("m", i), message.PropTags, fmt.Sprint("tag", i%4))
	}
	for query, want := range map[string]string{
		"queue=broker-a/1": "m10 m7 m4 m1", "queue=broker-a/0&tag=tag1+||+tag2": "m9 m6",
		"text=m1&queue=broker-a/1": "m10 m1", "text=M1": "", "tag=tag": "", "before=2001-01-01T00:00": "",
	} {
		check.Equal(t, query, s.bodies("/messages?topic=t1&"+query), want)
	}
	for query, want := range map[string]string{
		"topic=t2": "the topic t2 does not exist", "topic=t1&queue=broker-a/3": "has no queue broker-a/3",
		"topic=t1&at=broker-a/x": "link is damaged", "topic=t1&tail=1&after=7": "link is damaged",
		"topic=T1":           `href="/messages?topic=t1"`,
		"topic=t1&text=none": "Messages examined: 12. There are no older ones.",
		"topic=t1&tag=a,b":   "separate tags with ||",
	} {
		s.expect("GET /messages?"+query, "", want)
	}
	next := func(path string) string { return captures(`data-tail="(.*?)"`, s.get(path))[0] }
	tail := next("/messages?topic=t1&tail=1")
	check.Equal(t, "nothing new", s.bodies(tail), "")
	s.send("t1", 2, "new")
	check.Equal(t, "new", s.bodies(tail), "new")
	tail = next(tail)
	for range pageSize + 7 {
		s.send("t1", 0, "burst")
	}
	check.Equal(t, "the burst", strings.Count(s.bodies(tail), "burst"), pageSize+7)

	s.expect("GET /names?kind=group&q=G", "", `["g1"]`)
	s.expect("GET /names?kind=user", "", "must be topic or group")
	s.expect("GET /find?q=k&from=2020-01-02T00:00&before=2020-01-01T00:00", "", "ends before it begins")
	s.expect("GET /timers?topic=t2", "", "the topic t2 does not exist")
}

func TestDeadLettersShowWhatIsStillToDo(t *testing.T) {
	s := startShop(t)
	for i := range 3 {
		s.kill(fmt.Sprint("d", i))
	}
	const page, one = "/dead/group?group=g1", "?group=g1&broker=broker-a&queue=0&offset="
	s.expect("POST /dead/dismiss"+one+"1", "confirmed=yes", "Done")
	check.Equal(t, "to do", s.bodies(page), "d2 d0")
	check.Equal(t, "all", s.bodies(page+"&show=all"), "d2 d1 d0")
	s.expect("GET /find?q=d1", "", ">Dismissed<")
	s.expect("POST /dead/resend"+one+"1", "confirmed=yes", "No dead letter of this selection")
	s.expect("POST /dead/dismiss"+one+"3", "confirmed=yes", "no dead letter at this position")
	s.expect("GET /dead/group?group=g2", "", "There is no consumer group g2")
	s.expect("POST /dead/resend?group=g2", "confirmed=yes", "There is no consumer group g2")

	answer := s.ask("/dead/resend?group=g1", "", "Resend 2 dead letters")
	s.kill("late3")
	answer(" / 2 ")
	check.Eventually(t, "the marks", func() bool { return s.bodies(page) == "late3" })
	check.Equal(t, "resent", s.bodies("/messages?topic=%25RETRY%25g1"), "d2 d0")
	check.Equal(t, "marks", fmt.Sprint(captures(`class="badge \w+">(.*?)<`, s.get(page+"&show=all"))),
		"[To do Resent Dismissed Resent]")
	counts := captures(`numeric" data-label="[^"]*">(\d+)<`, s.get("/dead"))
	check.Equal(t, "to do, handled, total, sent by the job", fmt.Sprint(counts), "[1 3 4 2]")
}

func TestADiscardedTransactionIsListedAndFound(t *testing.T) {
	s := startShop(t)
	s.send("t1", 0, "half", "TRAN_MSG", "true", "PGROUP", "p1", message.PropUniqueKey, "ID1", message.PropKeys, "k1")
	check.Eventually(t, "the listing", func() bool { return s.bodies("/transactions?topic=t1") == "half" })
	check.Equal(t, "of another topic", s.bodies("/transactions?topic=%25DLQ%25g1"), "")
	s.expect("GET "+captures(`href="(/find\?.*?)"`, s.get("/transactions?show=discarded"))[0], "", ">Discarded<")
	s.expect("GET /transactions?q=k1", "", ">Discarded<")
}

// earlierRelease refuses the requests that Apache's brokers and earlier releases do not know.
type earlierRelease struct{ adminclient.Transport }

func (e earlierRelease) Call(
	ctx context.Context, addr string, rc code.Request, h header.Appender, data []byte,
) (*remoting.Reply, error) {
	if rc == code.FindMessages || rc == code.GetDeadLetters || rc == code.MarkDeadLetters || rc == code.ListOwnTopics {
		rc = math.MaxInt16
	}
	return e.Transport.Call(ctx, addr, rc, h, data)
}

func TestAnEarlierReleaseLeavesStatesUnknown(t *testing.T) {
	s := startShop(t)
	s.send("t1", 0, "b1", message.PropKeys, "k1")
	s.kill("d1")
	cfg := s.admin.Config
	cfg.Transport = earlierRelease{cfg.Transport}
	v := visit(t, Config{Admin: cfg})
	v.expect("GET /find?q=k1", "", "No match in what could be searched.")
	v.expect("GET /find?q=k1&topic=t1", "", "does not tell which consumer groups")
	record := captures(`href="(/message\?.*?)"`, v.get("/messages?topic=t1"))[0]
	v.expect("GET "+record, "", "<code>b1</code>")
	for _, path := range []string{"/dead", "/dead/group?group=g1"} {
		tones := slices.Compact(captures(`class="badge (\w+)"`, v.get(path)))
		check.Equal(t, "badges of "+path, fmt.Sprint(tones), "[neutral]")
	}
	v.expect("POST /dead/resend?group=g1", "confirmed=yes", "does not remember")
	v.expect("POST /dead/resend?group=g1&show=all", "confirmed=yes", " / 1<")
	check.Eventually(t, "the resend", func() bool { return s.bodies("/messages?topic=%25RETRY%25g1") == "d1" })
	for _, path := range []string{"/dead?lang=zh", "/dead/group?group=g1", "/find?q=k1", record} {
		v.expectChinese(path)
	}
}

// Users' data in this test has a digit in every word, so any other English word is the console's or
// a server's. Configuration keys and properties are in camel case or in capitals.
func TestChinesePagesHaveNoEnglish(t *testing.T) {
	s := startShop(t)
	s.send("t1", 0, "b1", message.PropKeys, "k1")
	s.send("t1", 0, "b2", message.PropKeys, "k1", "TIMER_DELAY_SEC", "3600", message.PropUniqueKey, "ID2")
	s.kill("k1")
	paths := append(captures(`href="(/message\?.*?)"`, s.get("/find?q=k1&lang=zh")),
		"/find?q=k1", "/find?q=k2", "/messages?topic=t2", "/group?group=g2", "/messages?topic=t1&tail=1")
	for pattern := range routes() {
		path, ok := strings.CutPrefix(strings.TrimSuffix(pattern, "{$}"), "GET ")
		if ok && path != "/dead/export" {
			paths = append(paths, path+"?topic=t1&group=g1&client=c1&user=u1&kind=group")
		}
	}
	for _, path := range paths {
		s.expectChinese(path)
	}
}

// expectChinese fails if a page has English words, other than those that operators type as they are.
func (v *visitor) expectChinese(path string, names ...string) {
	v.t.Helper()
	typed := append(strings.Fields("English true false position Pub Sub Get List Create Update Delete All"),
		slices.Concat(adminext.QuotaKinds[:], names)...)
	text := regexp.MustCompile(`(?s)<head>.*</head>|<[^>]*>`).ReplaceAllString(withoutCode(v.get(path)), " ")
	words := englishWords(html.UnescapeString(text))
	if words = slices.DeleteFunc(words, func(w string) bool { return slices.Contains(typed, w) }); len(words) > 0 {
		v.t.Errorf("%s has %q", path, words)
	}
}

func withoutCode(page string) string {
	return regexp.MustCompile(`<code class="command".*?</code>`).ReplaceAllString(page, "")
}
