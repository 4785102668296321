package admin

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// BenchmarkDefinitions has two broker groups with 100,000 topics each. It reports how long a group takes to
// reconcile when it has missed a change of every topic, and when it has missed one, and how long the slowest
// of 50 users takes to be in force on the other group, just after that restart and later.
func BenchmarkDefinitions(b *testing.B) {
	const count = 100_000
	c := testcluster.Start(b, testcluster.Options{SecretFile: testcluster.SecretFile(b), FixedPorts: true})
	first, second := c.AddBroker(testcluster.Keys{"brokerName": "a"}), c.AddBroker(testcluster.Keys{"brokerName": "b"})
	put := func(addr string, topics, seconds int) {
		for from := 0; from < topics; from += 5000 {
			var list body.CreateTopicListRequestBody
			for i := from; i < min(from+5000, topics); i++ {
				list.TopicConfigList = append(list.TopicConfigList, body.TopicConfig{
					TopicName: fmt.Sprintf("team-events-%012d", i), ReadQueueNums: 4, WriteQueueNums: 4, Perm: 6,
					Attributes: map[string]string{"+dedup.window.seconds": fmt.Sprint(seconds)},
				})
			}
			c.OK(addr, code.UpdateAndCreateTopicList, &header.CreateTopicListRequest{}, fastjson.Marshal(&list))
		}
	}
	put(first.Addr, count, 1)
	put(second.Addr, count, 1)
	seconds := 1
	returns := func(missed int) float64 {
		c.Shutdown(second)
		seconds++
		put(first.Addr, missed, seconds)
		start := time.Now()
		c.Restart(second)
		h := &header.GetTopicConfigRequest{Topic: fmt.Sprintf("team-events-%012d", missed-1)}
		r := c.Reply(second.Addr, code.GetTopicConfig, h, nil)
		for code.Response(r.Code) == code.ServiceNotAvailable {
			r = c.Reply(second.Addr, code.GetTopicConfig, h, nil)
		}
		got := testcluster.Body[body.TopicConfig](b, r).Attributes["dedup.window.seconds"]
		check.Equal(b, "the first answer", got, fmt.Sprint(seconds))
		return time.Since(start).Seconds()
	}
	users := 0
	spreads := func() (slowest float64) {
		for range 50 {
			users++
			name := fmt.Sprint("user", users)
			c.OK(first.Addr, code.AuthCreateUser, &header.CreateUserRequest{Username: name}, []byte(`{"password":"x"}`))
			start := time.Now()
			for len(c.OK(second.Addr, code.AuthGetUser, &header.GetUserRequest{Username: name}, nil).Body) == 0 {
				time.Sleep(time.Millisecond)
			}
			slowest = max(slowest, time.Since(start).Seconds())
		}
		return slowest
	}
	var all, one, early, settled []float64
	for b.Loop() {
		all, one, early = append(all, returns(count)), append(one, returns(1)), append(early, spreads())
		time.Sleep(3 * time.Second) // The restarted group registers its topics.
		settled = append(settled, spreads())
	}
	b.ReportMetric(slices.Max(all), "missed-all-s")
	b.ReportMetric(slices.Max(one), "missed-one-s")
	b.ReportMetric(slices.Max(early), "in-force-after-restart-s")
	b.ReportMetric(slices.Max(settled), "in-force-s")
}
