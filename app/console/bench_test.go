package console

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	manyNames  = 10_000
	manyQueues = 8
	pageFloor  = 2 * time.Second
	listAim    = 300 * time.Millisecond
)

// BenchmarkPages loads every list of a cluster with 10,000 topics and groups, and searches it.
// It fails if the slowest load of a page misses the floor. `make bench-console` runs it.
func BenchmarkPages(b *testing.B) {
	c := testcluster.Start(b, testcluster.Options{Controllers: 1, Brokers: 1})
	cfg := adminclient.Config{NameServers: []string{c.Names}, Transport: c.Transport}
	fillCluster(b, c, adminclient.New(cfg))
	s := check.Must(New(Config{Admin: cfg, Listen: "127.0.0.1:0", Log: zap.NewNop()}))
	testcluster.Run(b, s.Run)

	// Each path has a text that shows that the page has done its work.
	pages := [][2]string{
		{"/groups?sort=age&page=200", "9951–10000 / 10000"}, {"/groups?q=p42", "/ 111"},
		{"/group?group=group7", "topic7"}, {"/topics?page=200", "9951–10000 / 10000"},
		{"/topics?show=compacted", "Nothing to show"}, {"/topic?topic=topic7", "group7"},
		{"/messages?topic=topic7", "order-7"}, {"/dead/group?group=group0", "order-0"},
		{"/names?kind=topic&q=999", "topic1999"}, {"/names?kind=group&q=999", "group1999"},
		{"/find?q=order-9999", "topic9999"}, {"/find?q=order-9999&topic=topic9999", "group9999"},
	}
	texts := map[string]string{"/groups": "/ 10000", "/topics": "/ 10000", "/dead": "group0", "/timers": "topic1"}
	for _, e := range menuEntries() {
		pages = append(pages, [2]string{e.paths[0], texts[e.paths[0]]})
	}
	slowest := make([]time.Duration, len(pages))
	for b.Loop() {
		for i, p := range pages {
			slowest[i] = max(slowest[i], load(b, s.URL()+p[0], p[1]))
		}
	}
	fmt.Printf("\n%-40s %9s %7s %7s\n", "Page", "Slowest", "Floor", "Aim")
	for i, p := range pages {
		aim, verdict := listAim.String(), ""
		if strings.HasPrefix(p[0], "/find?") {
			aim = "none"
		} else if slowest[i] > listAim {
			verdict = "misses the aim"
		}
		if slowest[i] > pageFloor {
			verdict = "MISSES THE FLOOR"
			b.Errorf("%s took %v", p[0], slowest[i])
		}
		fmt.Printf("%-40s %6d ms %7v %7s  %s\n", p[0], slowest[i].Milliseconds(), pageFloor, aim, verdict)
	}
}

func load(b *testing.B, url, want string) time.Duration {
	start := time.Now()
	response := check.Must(http.Get(url))
	text := string(check.Must(io.ReadAll(response.Body)))
	took := time.Since(start)
	check.NoError(b, response.Body.Close())
	complete := strings.Contains(text, want) && !strings.Contains(text, "data is missing")
	if response.StatusCode != http.StatusOK || !complete {
		_, content, _ := strings.Cut(text, "<main")
		b.Errorf("%s has status %d, and should show %q: %.1000s", url, response.StatusCode, want, content)
	}
	return took
}

// fillCluster gives each topic a message, and a group with offsets before it in all queues.
// One topic in ten has a timer, and one group in ten a dead letter and a waiting retry.
func fillCluster(b *testing.B, c *testcluster.Cluster, admin *adminclient.Client) {
	addr := c.Brokers[0].Addr
	topics, groups := make([]body.TopicConfig, manyNames), make([]body.SubscriptionGroupConfig, manyNames)
	for i := range manyNames {
		topics[i].SetDefaults()
		topics[i].TopicName = fmt.Sprint("topic", i)
		topics[i].ReadQueueNums, topics[i].WriteQueueNums = manyQueues, manyQueues
		groups[i].SetDefaults()
		groups[i].GroupName = fmt.Sprint("group", i)
	}
	check.NoError(b, admin.PutTopics(b.Context(), addr, topics))
	check.NoError(b, admin.PutGroups(b.Context(), addr, groups))
	var workers errgroup.Group
	workers.SetLimit(256)
	for i := range manyNames {
		workers.Go(func() error { return fillTopic(c, addr, i) })
	}
	check.NoError(b, workers.Wait())
	check.Eventually(b, "the routes", func() bool {
		names, err := admin.Topics(b.Context())
		return err == nil && len(names) > manyNames+2*manyNames/10
	})
}

func fillTopic(c *testcluster.Cluster, addr string, i int) (err error) {
	call := func(rc code.Request, h header.Appender, sent *header.SendMessageResponse) {
		reply, callErr := c.Call(addr, rc, h, []byte("an order"))
		if err == nil {
			if err = callErr; err == nil && sent != nil {
				err = reply.Decode(sent)
			}
		}
	}
	topic, group := fmt.Sprint("topic", i), fmt.Sprint("group", i)
	for id := range int32(manyQueues) {
		call(code.UpdateConsumerOffset, testcluster.Commit(group, topic, id, 0), nil)
	}
	var sent header.SendMessageResponse
	call(code.SendMessage, testcluster.Send(topic, 0, message.PropKeys, fmt.Sprint("order-", i)), &sent)
	_, position, _ := message.ParseID(sent.MsgID)
	switch i % 10 {
	case 0:
		for _, level := range []int32{-1, 18} {
			call(code.ConsumerSendMsgBack,
				&header.ConsumerSendMsgBackRequest{Offset: position, Group: group, DelayLevel: level}, nil)
		}
	case 1:
		call(code.SendMessage, testcluster.Send(topic, 0, "TIMER_DELAY_SEC", "3600"), nil)
	}
	return err
}
