package static

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/broker/internal/shipment"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// others plays the name server and the groups, whose addresses are their names.
type others struct {
	*brokertest.Broker
	t       *testing.T
	service *Service

	groups []string // The first owns queue 1.
	lost   bool     // No shipment is answered.
	refuse map[string]code.Response
	answer string
	got    []string

	isRetired bool          // Of a group that is not in the route.
	unrouted  code.Response // If set, such a group runs, and so answers a question for the topic.

	last string // If set, every answer has it as its shipment.LastField.

	meanwhile func() // If set, it runs before a shipment is answered.
}

// startSender returns a group that has given queue 1 to b.
func startSender(t *testing.T) *others {
	o := &others{t: t, groups: []string{"b", "c"}}
	o.Broker, o.service = startService(t)
	deps := &o.service.deps
	deps.Log, deps.Client, deps.NameServers = o.Log, o, func() []string { return []string{"names"} }
	deps.Addr = func() string { return "a" }
	m := sample()
	m.HostedQueues[1] = append(m.HostedQueues[1],
		Item{BrokerName: "b", Gen: 1, QueueID: 1, LogicOffset: 10, EndOffset: -1})
	check.NoError(t, o.service.Update(sampleTopic, m, false))
	return o
}

func (o *others) Call(_ context.Context, addr string, rc code.Request, _ header.Appender, data []byte) (
	*remoting.Reply, error,
) {
	reply := new(remoting.Reply)
	switch {
	case rc == code.GetKVConfig && !o.isRetired:
		reply.Code = int32(code.QueryNotFound)
		return reply, nil
	case rc == code.GetBrokerMemberGroup && o.unrouted != 0:
		reply.Body = []byte(`{"brokerMemberGroup":{"brokerAddrs":{"0":"unrouted"}}}`)
		return reply, nil
	case rc == code.GetTopicConfig:
		reply.Code = int32(o.unrouted)
		return reply, nil
	}
	if rc != code.TakeHandover {
		route := body.TopicRouteData{TopicQueueMappingByBroker: map[string]body.TopicQueueMappingInfo{
			o.groups[0]: {CurrIDMap: map[int32]int32{1: 1}},
		}}
		for _, name := range o.groups {
			route.BrokerDatas = append(route.BrokerDatas,
				body.BrokerData{BrokerName: name, BrokerAddrs: map[int64]string{0: name}})
		}
		reply.Body = fastjson.Marshal(&route)
		return reply, nil
	}
	line, below := addr+":", int64(0)
	for _, m := range check.Must(shipment.Parse(data)).Messages {
		line, below = line+string(m.Record.Body()[:1]), m.Number+1
	}
	if o.meanwhile != nil {
		o.meanwhile()
	}
	if o.got = append(o.got, line); o.lost {
		return nil, errors.New("the answer is lost")
	}
	if o.last != "" {
		head := fmt.Sprintf(`{"code":0,"flag":1,"opaque":1,"extFields":{%q:%q}}`, shipment.LastField, o.last)
		check.NoError(o.t, reply.Parse(append([]byte{0, 0, 0, byte(len(head))}, head...)))
	}
	reply.Code, reply.Body = int32(o.refuse[addr]), []byte(cmp.Or(o.answer, fmt.Sprint(below)))
	return reply, nil
}

// expect runs a new master's job once, and compares the shipments and what is owed afterwards.
func (o *others) expect(shipments string, owed int64) {
	o.t.Helper()
	o.Demote()
	o.Start()
	o.service.routes.Clear()
	o.got = nil
	err := o.service.carry(o.t.Context(), o.Term, "T", firstOutbox+1)
	check.Equal(o.t, "shipments", strings.Join(o.got, " "), shipments)
	check.Equal(o.t, "owed", o.service.Stats().Owed, owed)
	check.Equal(o.t, fmt.Sprint("failure ", err), err != nil, owed > 0)
}

func (o *others) due(text string) int64 { return o.Put("T", firstOutbox+1, text) }

func TestAnUnansweredShipmentGoesToTheSameGroupAgain(t *testing.T) {
	o := startSender(t)
	o.due("1")
	o.lost = true
	o.expect("b:1", 1)
	o.groups, o.lost = []string{"c", "b"}, false
	o.due("2")
	o.refuse = map[string]code.Response{"b": code.SystemBusy} // It may have stored them all the same.
	o.expect("b:12", 2)
	o.refuse, o.answer = nil, "1"
	o.expect("b:12 c:2", 1) // The second answer names no message of its shipment.
	o.answer = "3"
	o.expect("c:2", 1)
	o.answer = ""
	o.expect("c:2", 0)
}

func TestAnOwnerThatIsDownGetsItsUnansweredShipmentAgain(t *testing.T) {
	o := startSender(t)
	o.due("1")
	o.lost = true
	o.expect("b:1", 1)
	o.lost = false
	o.groups = []string{"a"} // The name servers have dropped b, and no other group has the queue.
	o.expect("", 1)
	o.groups = []string{"c", "b"} // It is back, and has given the queue away.
	o.expect("b:1", 0)
}

func TestAGroupThatIsClosedOrGoneKeepsNoShipmentBack(t *testing.T) {
	o := startSender(t)
	o.due("1")
	o.refuse = map[string]code.Response{"b": code.NoPermission}
	o.expect("b:1", 1)
	o.groups, o.lost = []string{"c", "b"}, true
	o.expect("c:1", 1)
	o.groups, o.lost = []string{"a"}, false // This route is behind.
	o.expect("", 1)
	o.expect("", 1)
	o.groups, o.isRetired = []string{"d"}, true
	o.expect("", 1) // It gives c up.
	o.lost = true
	o.expect("d:1", 1)
	o.groups, o.lost, o.isRetired, o.unrouted = []string{"e"}, false, false, code.TopicNotExist
	o.expect("", 1) // It gives d up.
	o.expect("e:1", 0)
}

func TestAFormerOwnerThatIsDownGetsItsUnansweredShipmentAgain(t *testing.T) {
	o := startSender(t)
	o.due("1")
	o.lost = true
	o.expect("b:1", 1)
	o.groups, o.lost = []string{"c"}, false // b has given the queue away, and gone down.
	for _, o.unrouted = range []code.Response{0, code.ServiceNotAvailable} {
		o.expect("", 1)
		o.expect("", 1)
	}
	failure := fmt.Sprint(o.service.carry(t.Context(), o.Term, "T", firstOutbox+1))
	check.Equal(t, failure, strings.Contains(failure, "deleteKvConfig -s CASTOR_DEPARTED_BROKERS -k b"), true)
	o.groups = []string{"c", "b"}
	o.expect("b:1", 0)
}

func TestDueMessagesDoNotEnterAnUndecidedItem(t *testing.T) {
	o := startSender(t)
	m := sample()
	m.Epoch++
	m.HostedQueues[0][1].LogicOffset, m.HostedQueues[1] = -1, m.HostedQueues[0]
	m.HostedQueues[1][1].Gen = 2
	delete(m.HostedQueues, 0)
	o.Commit(state.QueueMappingPut(m))
	for _, edit := range []func(*message.Draft){
		func(d *message.Draft) { rocketmq.MarkTimer.Set(d, 0) },
		func(d *message.Draft) { rocketmq.MarkDelay.Set(d, 0) },
		func(d *message.Draft) { rocketmq.MarkHandover.Set(d, 0) },
		func(d *message.Draft) { d.SysFlag = message.FlagCommit },
		func(*message.Draft) {}, // A send that was admitted.
	} {
		d := journal.OwnDraft("T", 0, []byte("m"))
		edit(&d)
		check.NoError(t, d.Prepare())
		check.NoError(t, o.Term.Append([]commitlog.Entry{check.Must(o.Journal.Entry(&d))}, nil))
	}
	o.expect("b:mmmm", 0)
	check.Equal(t, "messages in the item", len(o.Messages("T", 0)), 1)
}

func TestShipmentsAreBoundedAndPassLostMessages(t *testing.T) {
	o := startSender(t)
	o.due("expired")
	o.Expire()
	o.Damage(o.due("damaged"), "damaged")
	o.expect("", 0)
	const count = shipment.MaxBytes / 30_000
	for range count + 2 {
		o.due(strings.Repeat("x", 30_000))
	}
	o.expect("b:"+strings.Repeat("x", count+1)+" b:x", 0)
}

func TestProgressOfAnOutboxDoesNotOutliveItsTopic(t *testing.T) {
	for _, createdAtOnce := range []bool{false, true} {
		o := startSender(t)
		m := o.Meta.QueueMapping("T")
		create := func() {
			o.PutTopic("T", sampleTopic.WriteQueueNums)
			o.Commit(state.QueueMappingPut(m))
			o.due("2")
		}
		o.due("1")
		o.meanwhile = func() {
			o.meanwhile = nil
			if check.NoError(t, o.Meta.DeleteTopic("T", meta.ThisGroup)); createdAtOnce {
				create()
			}
		}
		if createdAtOnce {
			o.expect("b:1 b:2", 0)
			continue
		}
		o.expect("b:1", 0)
		create()
		o.expect("b:2", 0)
	}
}

func TestProgressOfAnOutboxDoesNotFollowAnUnconfirmedDeletion(t *testing.T) {
	o := startSender(t)
	o.due("1")
	var release sync.WaitGroup
	o.meanwhile = func() {
		o.Hold()
		check.NoError(t, o.Term.Propose(nil, state.TopicDelete("T")))
		end := o.Store.Log.Appended()
		release.Go(func() { // The pause only lets a wrong commit overtake the confirmation.
			for i := 0; i < 50 && o.Store.Log.Appended() == end; i++ {
				time.Sleep(time.Millisecond)
			}
			o.Release()
		})
	}
	o.expect("b:1", 0)
	release.Wait()
	offset, _ := o.Store.State.Carried("T", firstOutbox+1)
	check.Equal(t, "carried", offset, 0)
}

func TestAnUnconfirmedReceiverIsNotReplaced(t *testing.T) {
	o := startSender(t)
	o.due("1")
	o.Hold()
	check.NoError(t, o.Term.Propose(nil, state.CarriedPut("T", firstOutbox+1, 0, "c")))
	end, done := o.Store.Log.Appended(), make(chan error)
	go func() { done <- o.service.carry(t.Context(), o.Term, "T", firstOutbox+1) }()
	check.Eventually(t, "the job waits", func() bool { return o.Store.Log.Appended() > end })
	o.Release()
	brokertest.Prints(t, "<nil>", <-done)
	brokertest.Prints(t, "[c:1]", o.got)
}

func TestProgressOfAnOutboxAssertsItsInvariants(t *testing.T) {
	check.Violates(t, "goes back", func() { progress{2, "b"}.checkNext(progress{1, ""}) })
	check.Violates(t, "without a receiver", func() { progress{1, ""}.checkNext(progress{2, "b"}) })
	check.Violates(t, "replaces its receiver", func() { progress{1, "b"}.checkNext(progress{1, "c"}) })
}

func TestOnlyAMasterDisownsTheLastMessageOfItsReceiver(t *testing.T) {
	o := startSender(t)
	o.due("1")
	o.last = "5:5"
	o.expect("b:1 b:1", 1)
	o.meanwhile = o.Demote
	o.expect("b:1", 1)
}
