package group

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/server/dev"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const standbyName = dev.Group + ".standby"

var withStandby = map[string]string{"standbyRoute": "true"}

// standbyOf asks the name server for the standby of a topic, and its queue there.
func (f *fixture) standbyOf(topic string) (addr string, q body.QueueData) {
	f.T.Helper()
	r := f.Reply(f.Names, code.GetRouteInfoByTopic, &header.GetRouteInfoRequest{Topic: topic}, nil)
	var d body.TopicRouteData
	if r.Err() != nil || fastjson.Unmarshal(r.Body, &d) != nil {
		return "", q
	}
	for i, b := range d.BrokerDatas {
		if b.BrokerName == standbyName {
			return b.BrokerAddrs[0], d.QueueDatas[i]
		}
	}
	return "", q
}

// awaitStandby waits until there is one, and another than not.
func (f *fixture) awaitStandby(topic, not string) (addr string) {
	f.T.Helper()
	f.until("a standby other than "+not, func() bool {
		addr, _ = f.standbyOf(topic)
		return addr != "" && addr != not
	})
	return addr
}

// sendAs sends to a queue of a broker name.
func (f *fixture) sendAs(addr, name, topic string, queue int32, text string) (sent header.SendMessageResponse, err error) {
	h := header.SendMessageRequestV2{ProducerGroup: "p", Topic: topic, DefaultTopic: "TBW102", DefaultTopicQueueNums: 4, QueueID: queue, BornTimestamp: 1, BName: name}
	r, err := f.Call(addr, code.SendMessageV2, &h, []byte(text))
	if err == nil {
		err = r.Decode(&sent)
	}
	return sent, err
}

// TestStandbyTakesSends: one replica is a second broker name for producers, and what it takes is where the answer says.
func TestStandbyTakesSends(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, withStandby)
		const topic = "Standby"
		master := f.AwaitMaster("")
		f.makeTopic(master, topic)
		at := f.awaitStandby(topic, master)
		if _, q := f.standbyOf(topic); at == master || q.WriteQueueNums != 1 || q.ReadQueueNums != 0 || q.Perm != 2 {
			t.Errorf("the standby is %s with %+v, the master %s", at, q, master)
		}
		var info body.ClusterInfo
		clusterInfo := f.OK(f.Names, code.GetBrokerClusterInfo, nil, nil).Body
		if err := fastjson.Unmarshal(clusterInfo, &info); err != nil || len(info.BrokerAddrTable) != 1 {
			t.Errorf("the cluster shows %+v, %v", info, err)
		}
		first, err := f.sendAs(at, standbyName, topic, 0, "first")
		check.NoError(t, err)
		second, err := f.sendAs(at, standbyName, topic, 0, "second")
		if err != nil || second.QueueID != first.QueueID || second.QueueOffset != first.QueueOffset+1 {
			t.Errorf("%+v follows %+v, %v: the order of a key is lost", second, first, err)
		}
		batch := header.SendMessageRequestV2{
			ProducerGroup: "p", Topic: topic, DefaultTopic: "TBW102", DefaultTopicQueueNums: 4, BornTimestamp: 1,
			BName: standbyName, Batch: header.Some(true),
		}
		var sent header.SendMessageResponse
		items := message.AppendBatchItem(nil, 0, []byte("batch"), nil)
		err = f.OK(at, code.SendBatchMessage, &batch, items).Decode(&sent)
		if err != nil || sent.QueueID != first.QueueID || sent.QueueOffset != first.QueueOffset+2 {
			t.Errorf("%+v follows %+v, %v", sent, second, err)
		}
		if got := f.texts(master, topic, first.QueueID); fmt.Sprint(got) != "[first second batch]" {
			t.Errorf("the queue has %v", got)
		}
		other := (first.QueueID + 1) % 4
		if other != 0 { // a queue that an earlier answer has named
			if sent, err := f.sendAs(at, standbyName, topic, other, "x"); err != nil || sent.QueueID != other {
				t.Errorf("%+v instead of queue %d, %v", sent, other, err)
			}
		}
	})
}

// TestStandbyRefusesNothingDuringASwitch: whoever holds the second name, what comes by it is stored by the next master.
func TestStandbyRefusesNothingDuringASwitch(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, withStandby)
		const topic = "Standby"
		f.makeTopic(f.AwaitMaster(""), topic)
		for range 2 {
			master := f.AwaitMaster("")
			at := f.awaitStandby(topic, master)
			f.sendThrough(at, topic, func() {
				f.Kill(f.Broker(master))
				f.AwaitMaster(master)
			})
			f.Restart(f.Broker(master))
			f.whole()
		}
	})
}

// sendThrough does something while producers send by the second name.
func (f *fixture) sendThrough(at, topic string, do func()) {
	f.T.Helper()
	var stop atomic.Bool
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for !stop.Load() {
				began := time.Now()
				if _, err := f.sendAs(at, standbyName, topic, 0, "x"); err != nil {
					f.T.Errorf("after %v: %v", time.Since(began), err)
				}
			}
		})
	}
	do()
	stop.Store(true)
	wg.Wait()
}

// TestMembersOfAGroupSeeOneList: clients ask any broker name of a route who consumes, also the standby, and share queues by what they hear.
func TestMembersOfAGroupSeeOneList(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, nil)
		const topic = "Shared"
		master := f.AwaitMaster("")
		f.makeTopic(master, topic)
		beat := body.HeartbeatData{ClientID: "one", ConsumerDataSet: []body.ConsumerData{{
			GroupName: "c", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
			SubscriptionDataSet: []body.SubscriptionData{{Topic: topic, SubString: "*", ExpressionType: "TAG"}},
		}}}
		// to the master alone: the replicas have just been started, say
		f.OK(master, code.HeartBeat, nil, fastjson.Marshal(&beat))
		for _, b := range f.Brokers {
			var list body.GetConsumerListByGroupResponseBody
			h := &header.GetConsumerListByGroupRequest{ConsumerGroup: "c"}
			r := f.OK(b.Addr, code.GetConsumerListByGroup, h, nil)
			if err := fastjson.Unmarshal(r.Body, &list); err != nil || fmt.Sprint(list.ConsumerIDList) != "[one]" {
				t.Errorf("%s lists %v %v", b.Addr, list.ConsumerIDList, err)
			}
		}
	})
}

// TestStandbyMoves: with the master, and away from a replica that is gone; the last broker takes the name.
func TestStandbyMoves(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, withStandby)
		const topic = "Standby"
		master := f.AwaitMaster("")
		f.makeTopic(master, topic)
		at := f.awaitStandby(topic, master)
		f.Kill(f.Broker(at))
		next := f.awaitStandby(topic, at)
		if next == master {
			t.Error("the master is its own standby")
		}
		f.Kill(f.Broker(next))
		f.until("the master is the standby", func() bool {
			addr, q := f.standbyOf(topic)
			if q.WriteQueueNums != 1 {
				t.Fatalf("the standby's queue has changed: %+v", q)
			}
			return addr == master
		})
	})
}

// TestTopicsOfTheStandbyFollow: new ones, such that may not be written to any more, and those that are gone.
func TestTopicsOfTheStandbyFollow(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		f := start(t, withStandby)
		master := f.AwaitMaster("")
		f.makeTopic(master, "First")
		f.awaitStandby("First", "")
		f.makeTopic(master, "Second")
		f.until("a new topic", func() bool { _, q := f.standbyOf("Second"); return q.WriteQueueNums == 1 })
		readOnly := testcluster.NewTopic("Second", 4)
		readOnly.Perm = 4
		f.OK(master, code.UpdateAndCreateTopic, readOnly, nil)
		f.until("a topic without write permission", func() bool {
			addr, q := f.standbyOf("Second")
			return addr != "" && q.WriteQueueNums == 0 && q.Perm == 0
		})
		f.OK(master, code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "Second"}, nil)
		f.until("a topic that is gone", func() bool { addr, _ := f.standbyOf("Second"); return addr == "" })
	})
}
