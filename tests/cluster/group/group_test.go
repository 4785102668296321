// Package group tests a group of brokers as clients see it, with the master dying in the middle.
// Everything runs in this process, and in virtual time unless a test says why not.
package group

import (
	"crypto/rand"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/broker"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

type fixture struct{ *testcluster.Cluster }

// start runs three brokers with a single controller; startFixed runs three controllers.
func start(t *testing.T, keys map[string]string) *fixture {
	t.Helper()
	return startBrokers(t, dev.Replicas, keys)
}

func startBrokers(t *testing.T, n int, keys map[string]string) *fixture {
	t.Helper()
	return &fixture{testcluster.Start(t, testcluster.Options{Controllers: 1, Brokers: n, Keys: keys})}
}

// whole waits until all brokers are in sync.
func (f *fixture) whole() {
	f.T.Helper()
	f.AwaitInSync(len(f.Brokers))
}

func (f *fixture) until(what string, ok func() bool) {
	f.T.Helper()
	check.Within(f.T, time.Minute, what, ok)
}

func (f *fixture) send(addr, topic string, queue int32, text string) error {
	_, err := f.Call(addr, code.SendMessage, testcluster.Send(topic, queue, message.PropTags, "t"), []byte(text))
	return err
}

// texts pulls a queue to its end: of a new master, to that of what it has taken over.
func (f *fixture) texts(addr, topic string, queue int32) (all []string) {
	f.T.Helper()
	// answered when that is confirmed
	f.OK(addr, code.GetMaxOffset, &header.GetMaxOffsetRequest{Topic: topic, QueueID: queue}, nil)
	return f.textsFrom(addr, topic, queue, 0)
}

func (f *fixture) textsFrom(addr, topic string, queue int32, offset int64) (all []string) {
	f.T.Helper()
	for {
		r := f.Reply(addr, code.PullMessage, testcluster.Pull("c", topic, queue, offset+int64(len(all))), nil)
		if code.Response(r.Code) == code.PullNotFound {
			return all
		}
		check.NoError(f.T, r.Err())
		all = append(all, testcluster.Texts(f.T, r)...)
	}
}

func (f *fixture) makeTopic(addr, name string) {
	f.T.Helper()
	f.OK(addr, code.UpdateAndCreateTopic, testcluster.NewTopic(name, 4), nil)
}

// TestWhatWasAnsweredSurvives: a topic, a group, an offset, a lock and messages, answered right before the master
// is gone.
func TestWhatWasAnsweredSurvives(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		old := f.AwaitMaster("")
		const topic, group = "Late", "late-group"
		f.makeTopic(old, topic)
		g := body.SubscriptionGroupConfig{}
		g.SetDefaults()
		g.GroupName = group
		f.OK(old, code.UpdateAndCreateSubscriptionGroup, nil, fastjson.Marshal(&g))
		var want []string
		for i := range 50 {
			text := fmt.Sprint("m", i)
			check.NoError(t, f.send(old, topic, 1, text))
			want = append(want, text)
		}
		f.OK(old, code.UpdateConsumerOffset, testcluster.Commit(group, topic, 1, 33), nil)
		queue := body.MessageQueue{Topic: topic, BrokerName: dev.Group, QueueID: 1}
		lock := func(addr, client string) []body.MessageQueue {
			r := f.OK(addr, code.LockBatchMQ, &header.LockBatchMqRequest{}, fastjson.Marshal(&body.LockBatchRequestBody{
				ConsumerGroup: group, ClientID: client, MqSet: []body.MessageQueue{queue},
			}))
			var got body.LockBatchResponseBody
			check.NoError(t, fastjson.Unmarshal(r.Body, &got))
			return got.LockOKMQSet
		}
		if len(lock(old, "one")) != 1 {
			t.Fatal("no lock")
		}
		f.Kill(f.Broker(old))
		next := f.AwaitMaster(old)
		if got := f.texts(next, topic, 1); fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("messages %v", got)
		}
		var offset header.QueryConsumerOffsetResponse
		query := &header.QueryConsumerOffsetRequest{ConsumerGroup: group, Topic: topic, QueueID: 1}
		if err := f.OK(next, code.QueryConsumerOffset, query, nil).Decode(&offset); err != nil || offset.Offset != 33 {
			t.Errorf("offset %d %v", offset.Offset, err)
		}
		if len(lock(next, "two")) != 0 || len(lock(next, "one")) != 1 {
			t.Error("the lock has another owner")
		}
		if err := f.send(next, topic, 1, "after"); err != nil {
			t.Error(err)
		}
		if got := f.texts(next, topic, 1); len(got) != 51 || got[50] != "after" {
			t.Errorf("queue offsets do not go on: %d messages", len(got))
		}
		f.Restart(f.Broker(old))
		f.whole()
	})
}

// TestAnyReplicaServes: whoever is asked, the answer is the master's.
func TestAnyReplicaServes(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		master := f.AwaitMaster("")
		f.makeTopic(master, "Any")
		for i, b := range f.Brokers {
			if err := f.send(b.Addr, "Any", 0, fmt.Sprint(i)); err != nil {
				t.Errorf("send to %s: %v", b.Addr, err)
			}
		}
		f.makeTopic(f.Brokers[0].Addr, "Any1")
		f.makeTopic(f.Brokers[1].Addr, "Any2")
		if got := f.texts(master, "Any", 0); len(got) != 3 {
			t.Errorf("%v", got)
		}
		for _, b := range f.Brokers {
			var h header.GetMaxOffsetResponse
			query := &header.GetMaxOffsetRequest{Topic: "Any", QueueID: 0}
			if err := f.OK(b.Addr, code.GetMaxOffset, query, nil).Decode(&h); err != nil || h.Offset != 3 {
				t.Errorf("%s: max offset %d %v", b.Addr, h.Offset, err)
			}
		}
	})
}

// TestStrangersAtTheReplicationPort: noise and forged hellos are refused, and the group goes on.
func TestStrangersAtTheReplicationPort(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		master := f.AwaitMaster("")
		f.makeTopic(master, "Strange")
		var ha header.ExchangeHAInfoResponse
		check.NoError(t, f.OK(master, code.ExchangeBrokerHAInfo, &header.ExchangeHAInfoRequest{}, nil).Decode(&ha))
		noise := make([]byte, 100_000)
		_, _ = rand.Read(noise)
		for name, say := range map[string][]byte{
			"nothing": nil, "noise": noise, "http": []byte("GET / HTTP/1.1\r\n\r\n"),
			"a huge frame":                    {0x7F, 0xFF, 0xFF, 0xFF, 1},
			"a classic slave":                 make([]byte, 8),
			"a Java slave in controller mode": {0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2},
		} {
			nc := f.Dial(ha.MasterHAAddress)
			_ = nc.SetDeadline(time.Now().Add(10 * time.Second))
			_, _ = nc.Write(say)
			if got, err := io.ReadAll(nc); len(got) > 1<<10 || err != nil && !strings.Contains(err.Error(), "reset") {
				t.Errorf("%s: %d bytes, %v", name, len(got), err)
			}
			_ = nc.Close()
			if err := f.send(master, "Strange", 0, name); err != nil {
				t.Errorf("after %s: %v", name, err)
			}
		}
		f.whole()
	})
}

// TestMetricsOfAGroup: every metric of replication is served.
func TestMetricsOfAGroup(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, map[string]string{
			"metricsExporterType": "PROM", "metricsPromExporterPort": "0", "drainedHost": "127.0.0.1",
			"groupAddress": floatingAddress, "brokerZone": "east", "masterZone": "east",
		})
		f.AddBroker(map[string]string{"brokerZone": "west"})
		f.whole()
		f.AwaitMaster("")
		time.Sleep(time.Second) // Each broker looks for the address.
		text := ""
		for _, b := range f.Brokers {
			text += f.Get(b.Metrics(), "/metrics")
		}
		for _, m := range broker.Metrics() {
			if m.Grouped && !strings.Contains(text, m.Name+"{") {
				t.Errorf("%s is not served", m.Name)
			}
		}
	})
}
