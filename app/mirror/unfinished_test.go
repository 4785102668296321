package mirror

import (
	"encoding/binary"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func (s *site) request(rc code.Request, h header.Appender) {
	s.t.Helper()
	_, err := s.call(s.t.Context(), s.master("broker-a"), rc, h, []byte("body"))
	check.NoError(s.t, err)
}

func (s *site) putGroup(group string) {
	config := body.SubscriptionGroupConfig{GroupName: group, ConsumeEnable: true}
	check.NoError(s.t, s.admin.PutGroup(s.t.Context(), s.master("broker-a"), &config))
}

func (s *site) pop(group string, count int32, invisible time.Duration, ordered bool) {
	s.t.Helper()
	s.putGroup(group)
	s.request(code.PopMessage, &header.PopMessageRequest{
		ConsumerGroup: group, Topic: "T", MaxMsgNums: count, InvisibleTime: invisible.Milliseconds(),
		BornTime: time.Now().UnixMilli(), Order: ordered,
	})
}

func TestUnfinishedMessagesOnCastor(t *testing.T) {
	t.Parallel()
	a, b := startSite(t, keys{"messageDelayLevel": "1s 1h"}, "broker-a"), startSite(t, nil, "broker-a")
	a.putTopic(shape{"broker-a": 1}, nil)
	a.mirrorTo(b)
	ctx, q := t.Context(), a.queue("T", "broker-a", 0)
	for _, level := range []int32{1, 2, 2} {
		sent, err := a.admin.Send(ctx, adminclient.Broker{Addr: a.master("broker-a")}.Queue("T", 0),
			adminclient.Outgoing{Body: []byte("fails")})
		check.NoError(t, err)
		position, err := strconv.ParseInt(sent.OffsetID[len(sent.OffsetID)-16:], 16, 64)
		check.NoError(t, err)
		a.request(code.ConsumerSendMsgBack, &header.ConsumerSendMsgBackRequest{
			Offset: position, Group: "push", DelayLevel: level, MaxReconsumeTimes: header.Some(int32(16)),
		})
	}
	check.NoError(t, q.commit(ctx, "push", 3))
	a.putGroup("done")
	check.NoError(t, q.commit(ctx, "done", 3))
	a.pop("holds", 2, time.Hour, false)
	a.pop("expired", 1, time.Millisecond, false)
	a.pop("ordered", 3, time.Hour, true)
	eventually(t, "the retries", func() bool {
		due, _ := a.extents(ctx, "broker-a", "%RETRY%push", 0)
		return due[0].MaxOffset == 1 && strings.Contains(a.command(b, "status", "-wait", "1ms"),
			"COUNT retries expired broker-a 1 retries push broker-a 3 pops holds broker-a 2 error: ")
	})
	contains(t, a.command(b, "status", "-wait", "1m", "-groups", "done"), "Total lag: 0 error: <nil>")
	contains(t, a.command(b, "status", "-wait", "1ms", "-groups", "typo"), "has no offsets in these topics")
	got := a.command(b, "offsets", "-groups", "push,holds,done")
	contains(t, got, "MESSAGE done T broker-a/0 - 3 end of the queue Not carried")
	contains(t, got, "give -ignore pops to leave")
	check.NoError(t, expectOffset(ctx, b.queue("T", "broker-a", 0), "push", noOffset))
	check.NoError(t, expectOffset(ctx, b.queue("T", "broker-a", 0), "holds", noOffset))

	a.send(queue0, "delayed", keys{"DELAY": "2"})
	a.send(queue0, "timer", keys{"TIMER_DELAY_SEC": "3600"})
	a.request(code.SendMessageV2, &header.SendMessageRequestV2{
		ProducerGroup: "P", Topic: "T", DefaultTopic: "T", SysFlag: 4,
		Properties: "TRAN_MSG\x01true\x02PGROUP\x01P\x02UNIQ_KEY\x01U\x02",
	})
	const ofTopic = "delayed T broker-a 1 timers T broker-a 1 transactions T broker-a 1 error: "
	// Without -wait the status names the same messages, and does not fail for them.
	contains(t, a.command(b, "status"), "Total lag: 0 Not carried to the target: UNFINISHED OF SOURCE COUNT "+
		"retries expired broker-a 1 retries push broker-a 3 pops holds broker-a 2 "+ofTopic+"<nil>")
	got = a.command(b, "status", "-json")
	contains(t, got, `{"broker":"broker-a","count":3,"error":null,"kind":"retries","of":"push"}`)
	contains(t, got, `{"broker":"broker-a","count":1,"error":null,"kind":"timers","of":"T"}`)
	contains(t, got, "error: <nil>")
	contains(t, a.command(b, "offsets", "-groups", "done"),
		ofTopic+`cannot set the target's offsets of group "done": the source has unfinished`)
	contains(t, a.command(b, "status", "-wait", "1ms", "-ignore", "pops,timers"),
		"-ignore retries,delayed,transactions")
	contains(t, a.command(b, "status", "-wait", "1m", "-ignore", "all"), ofTopic+"<nil>")
	contains(t, a.command(b, "offsets", "-ignore", "all"), ofTopic+"<nil>")
	check.NoError(t, expectOffset(ctx, b.queue("T", "broker-a", 0), "push", 3))
}

// javaState is what a Java broker tells about its timers and system topics.
type javaState struct {
	version       string
	config, info  keys
	timers        map[string]int64
	queues        map[string][]message.Draft // Queue 0 of each topic.
	committed     map[string]int64
	lacksTopic    string
	extraMessages int64
}

func (j javaState) install(t *testing.T, s *site) {
	s.answers.Clear()
	s.imitate(j.version)
	fixed := func(rc code.Request, data []byte) {
		s.answer(rc, func(header.Appender) *remoting.Reply { return reply(code.Success, data) })
	}
	if j.version >= "5" {
		config := "timerWheelEnable=true\nreviveQueueNum=1\n" // Release 5.0.0 can leave out brokerClusterName.
		for key, value := range j.config {
			config += key + "=" + value + "\n"
		}
		fixed(code.GetBrokerConfig, []byte(config))
	}
	info := keys{"timerOffsetBehind": "0", "timerCongestNum": "0"}
	maps.Copy(info, j.info)
	fixed(code.GetBrokerRuntimeInfo, fastjson.Marshal(&body.KVTable{Table: info}))
	metrics := body.TimerMetricsSerializeWrapper{TimingCount: map[string]body.Metric{}}
	for topic, count := range j.timers {
		metrics.TimingCount[topic] = body.Metric{Count: count}
	}
	fixed(code.GetTimerMetrics, fastjson.Marshal(&metrics))
	fixed(code.GetTimerCheckPoint, binary.BigEndian.AppendUint64(nil, 1000))
	s.answer(code.GetMaxOffset, func(h header.Appender) *remoting.Reply {
		query := h.(*header.GetMaxOffsetRequest)
		if list, ok := j.queues[query.Topic]; ok && query.QueueID == 0 {
			return withHeader(t, &header.GetMaxOffsetResponse{Offset: int64(len(list)) + j.extraMessages}, nil)
		}
		return nil
	})
	s.answer(code.QueryConsumerOffset, func(h header.Appender) *remoting.Reply {
		if offset, ok := j.committed[h.(*header.QueryConsumerOffsetRequest).Topic]; ok {
			return withHeader(t, &header.QueryConsumerOffsetResponse{Offset: offset}, nil)
		}
		return nil
	})
	s.answer(code.PullMessage, func(h header.Appender) *remoting.Reply {
		pull := h.(*header.PullMessageRequest)
		list, ok := j.queues[pull.Topic]
		if !ok {
			return nil
		}
		if pull.Topic == j.lacksTopic {
			return reply(code.TopicNotExist, nil)
		}
		d := list[pull.QueueOffset]
		d.Topic = pull.Topic
		check.NoError(t, d.Prepare())
		return withHeader(t, &header.PullMessageResponse{
			NextBeginOffset: pull.QueueOffset + 1, MaxOffset: int64(len(list)),
		}, d.Encode(nil, pull.QueueOffset, 0, 1))
	})
}

func draft(text string, props ...string) (d message.Draft) {
	for i := 0; i < len(props); i += 2 {
		d.Properties = message.AppendProp(d.Properties, props[i], props[i+1])
	}
	d.Body = []byte(text)
	return d
}

func TestUnfinishedMessagesOnApache(t *testing.T) {
	a, b := startPair(t, 1, nil)
	const revive = rocketmq.RevivePrefix + "DefaultCluster"
	pop := func(tag, dueMs, fields string) message.Draft {
		return draft(`{"c":"G","t":"T","q":0,`+fields+"}", "TAGS", tag, "REAL_TOPIC", revive, "TIMER_OUT_MS", dueMs)
	}
	half := draft("x", "REAL_TOPIC", "T")
	transactions := map[string][]message.Draft{
		rocketmq.HalfTopic: {half, half, half, half, half, draft("x", "REAL_TOPIC", "Other")},
		rocketmq.OpTopic:   {draft("1"), draft("2,3,")},
	}
	pops := map[string][]message.Draft{
		rocketmq.TimerTopic: {
			pop("ck", "999", `"pt":1,"so":0,"n":9`), pop("ck", "1000", `"pt":2,"so":10,"n":5,"bm":1,"d":[0,2,4,6,8]`),
			pop("ack", "2000", `"pt":2,"ao":12`), pop("bAck", "2000", `"pt":2,"aol":[14,16]`),
			pop("ack", "2000", `"pt":7,"ao":18`), pop("ack", "2000", `"pt":3,"ao":20`),
			draft(`{"c":"Other","t":"T","n":1}`, "TAGS", "ck", "REAL_TOPIC", revive), draft("a user's timer"),
		},
		revive: {pop("ck", "999", `"pt":1,"so":0,"n":9`), pop("ck", "999", `"pt":3,"so":20,"n":3`)},
	}
	popTimers, finished := map[string]int64{revive: 6}, map[string]int64{revive: 0, rocketmq.HalfTopic: 1}
	for _, c := range []struct {
		javaState
		want string
	}{
		{javaState{version: "4.9.7"}, ""},
		{javaState{version: "5.5.0", timers: map[string]int64{"Other": 4}, info: keys{"timerCongestNum": "4"}}, ""},
		{javaState{version: "5.0.0", config: keys{"timerWheelEnable": "false"}, timers: map[string]int64{"T": 1}}, ""},
		{javaState{version: "5.0.0", timers: map[string]int64{"T": 2}}, "timers T 2"},
		{javaState{version: "5.0.0", info: keys{"timerOffsetBehind": "1"}}, "pops unknown, timers unknown"},
		{javaState{version: "5.3.3", info: keys{"timerCongestNum": "1"}}, "pops unknown, timers unknown"},
		{javaState{
			version: "5.3.3", timers: map[string]int64{"T": -1, "Other": 1}, info: keys{"timerCongestNum": "1"},
		}, "timers unknown"},
		{javaState{version: "4.9.7", queues: transactions, committed: finished}, "transactions T 1"},
		{javaState{version: "4.9.7", queues: transactions, lacksTopic: rocketmq.HalfTopic}, "transactions unknown"},
		{javaState{version: "5.5.0", queues: transactions, extraMessages: maxCensusReads}, "transactions unknown"},
		{javaState{version: "5.3.3", queues: pops, timers: popTimers, committed: finished}, "pops G 3"},
		{javaState{version: "5.1.4", queues: pops, timers: popTimers, lacksTopic: rocketmq.TimerTopic}, "pops unknown"},
		{javaState{version: "5.5.0", queues: map[string][]message.Draft{revive: {pop("new", "1", `"n":1`)}}},
			"pops unknown"},
		{javaState{version: "5.5.0", config: keys{"popConsumerKVServiceEnable": "true"}}, "pops unknown"},
		{javaState{version: "5.5.0", config: keys{"timerRocksDBEnable": "true"}}, "pops unknown, timers unknown"},
		{javaState{version: "5.5.0", config: keys{"transRocksDBEnable": "true"}}, "transactions unknown"},
		{javaState{
			version: "5.5.0", lacksTopic: rocketmq.ScheduleTopic,
			queues: map[string][]message.Draft{rocketmq.ScheduleTopic: {half}},
		}, "retries unknown, delayed unknown"},
	} {
		c.install(t, a)
		left, err := a.prepare(b).unfinished(t.Context(), []string{"G"})
		check.NoError(t, err)
		var got []string
		for _, row := range left {
			if row.unknown != nil {
				got = append(got, row.kind+" unknown")
			} else {
				got = append(got, fmt.Sprint(row.kind, " ", row.owner, " ", row.count))
			}
		}
		if strings.Join(got, ", ") != c.want || (left.of("G").refusal(nil) == nil) != (c.want == "") {
			t.Errorf("%s: want %q, got %q", c.version, c.want, left.lines())
		}
	}
}

func TestStatusSaysWhatItCannotCount(t *testing.T) {
	a, b := startPair(t, 1, nil)
	running := a.mirrorTo(b)
	a.awaitLagZero(b)
	running.stop()
	javaState{version: "5.5.0", config: keys{"timerRocksDBEnable": "true"}}.install(t, a)
	contains(t, a.command(b, "status"), `timers - broker-a unknown: "a broker with timerRocksDBEnable=true `+
		`cannot count its unfinished messages" error: <nil>`)
	contains(t, a.command(b, "status", "-json"), `"unfinished":[{"broker":"broker-a","count":null,"error":"a broker`)

	a.answer(code.QueryTopicConsumeByWho, func(header.Appender) *remoting.Reply {
		return reply(code.NoPermission, nil)
	})
	got := a.command(b, "status")
	contains(t, got, `Total lag: 0 Not carried to the target: unknown: "`)
	contains(t, got, "error: <nil>")
	contains(t, a.command(b, "status", "-json"), `"unfinished":null} error: <nil>`)
	if got := a.command(b, "status", "-wait", "1ms", "-ignore", "all"); strings.Contains(got, "error: <nil>") {
		t.Errorf("-wait has passed without a count: %s", got)
	}
}

func TestPopsOfAGroupThatHasLeftTheRoutesAreUnknown(t *testing.T) {
	c := census{cluster: &cluster{}, broker: "broker-a", config: keys{"reviveQueueNum": "1"}}
	c.view.Store(&map[string]brokerGroup{})
	check.Equal(t, "error", fmt.Sprint(c.countJavaPops(t.Context())), "the name servers do not list broker-a")
}

func FuzzPopRecord(f *testing.F) {
	f.Add(`{"c":"G","t":"T","q":0,"pt":2,"so":10,"n":5,"bm":1,"d":[0,2]}`)
	f.Fuzz(func(t *testing.T, text string) {
		d, l := draft(text, "TAGS", "ck"), popAcks{}
		if err := l.add(&record{body: d.Body, props: d.Properties}); len(l) > 32 || err != nil && len(l) > 0 {
			t.Fatalf("%d messages, %v", len(l), err)
		}
	})
}

func withHeader(t *testing.T, h header.Appender, data []byte) *remoting.Reply {
	r := &remoting.Reply{}
	check.NoError(t, r.Parse(remoting.AppendCommand(nil, &remoting.Command{}, h, data)[4:]))
	return r
}
