package produce

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
)

var errTest = errors.New("refused by the test")

func TestSendStoresTheMessage(t *testing.T) {
	f := newFixture(t)
	const compressed = 1
	f.send(single(""))
	result, v := f.send(single("UNIQ_KEY=k a=b", func(r *request) {
		r.Flag, r.BornTimestamp, r.ReconsumeTimes = 7, 8, header.Some[int32](9)
		r.SysFlag = compressed | message.FlagBornV6 | message.FlagStoreV6 | message.FlagNeedUnwrap |
			message.FlagInnerBatch | message.FlagTransactionMask
	}))
	prints(t, "k 1 1 ", result.UniqueKey, result.QueueID, result.QueueOffset, result.RecallHandle)
	prints(t, "T/1 body 7 8 9 1 127.0.0.2:2 127.0.0.1:10911", place(v), string(v.Body()), v.Flag(), v.BornTimestamp(),
		v.ReconsumeTimes(), v.SysFlag(), v.BornHost(), v.StoreHost())
	expectProps(t, v.Properties(), added+"UNIQ_KEY=k a=b")
	prints(t, "T/normal=2 0", f.counted(), f.Messages("T", 1)[0].ReconsumeTimes())

	f.PutTopic("T", 4, func(c *body.TopicConfig) { c.TopicFilterType = "MULTI_TAG" })
	f.Configure(func(c *conf.Broker) { c.RegionId, c.EnabledAppendPropCRC = "other", true })
	_, v = f.send(single(""))
	prints(t, "true other true", v.SysFlag() == message.FlagMultiTags, string(v.Properties().Lookup("MSG_REGION")),
		v.Properties().Lookup(message.PropCRC32) != nil)
}

func TestPropertiesAreJoinedWithOneSeparator(t *testing.T) {
	f := newFixture(t)
	keys, form := map[string]bool{}, regexp.MustCompile(`^[0-9A-F]{16}0{15}[1-3]$`)
	for text, kept := range map[string]string{"": "", "a\x01b": "a\x01b\x02", "a\x01b\x02": "a\x01b\x02"} {
		result, v := f.send(single("", func(r *request) { r.Properties = message.Props(text) }))
		keys[result.UniqueKey] = true
		check.Equal(t, "form of the key", form.MatchString(result.UniqueKey), true)
		check.Equal(t, "start of the properties",
			strings.HasPrefix(string(v.Properties()), kept+"UNIQ_KEY\x01"+result.UniqueKey+"\x02MSG_REGION"), true)
	}
	check.Equal(t, "distinct keys", len(keys), 3)
}

func TestClientCannotSetTheBrokersProperties(t *testing.T) {
	f := newFixture(t)
	for _, name := range []string{
		"POP_CK", "MSG_REGION", "TRACE_ON", "CLUSTER", message.PropCRC32, "REAL_TOPIC", "REAL_QID", "__RMQ.TRANSIENT.x",
	} {
		_, v := f.send(single("UNIQ_KEY=k " + name + "=1 a=b"))
		expectProps(t, v.Properties(), added+"UNIQ_KEY=k a=b")
		_, v = f.send(single("", batchOf(name+"=1 a=b")))
		expectProps(t, v.Properties(), "a=b")
	}
}

func TestBatchIsStoredMessageByMessage(t *testing.T) {
	f := newFixture(t)
	f.send(single(""))
	result, _ := f.send(single("UNIQ_KEY=k DELAY=0", batchOf("a=0", "DELAY=3")))
	stored := f.Messages("T", 1)[1:]
	id := func(i int) string { return string(message.AppendID(nil, brokertest.Host, stored[i].PhyOffset())) }
	check.Equal(t, "result", result,
		brokerapi.SendResult{MsgID: id(0) + "," + id(1), UniqueKey: "k", QueueID: 1, QueueOffset: 1})
	prints(t, "2 body1 1 DELAY=3 T/normal=3",
		len(stored), string(stored[1].Body()), stored[1].Flag(), printed(stored[1].Properties()), f.counted())
}

func TestABatchFromAProxyHasThePropertiesOfSingleSends(t *testing.T) {
	f := newFixture(t)
	const proxied = rocketmq.PropBornHost + "=h"
	f.send(single("", batchOf(proxied, "a=1")))
	stored := f.Messages("T", 1)
	expectProps(t, stored[0].Properties(), added+proxied)
	expectProps(t, stored[1].Properties(), "a=1")
}

func TestABatchOfOrderedMessagesIsCountedAsFIFO(t *testing.T) {
	f := newFixture(t)
	f.send(single("", batchOf(message.PropShardingKey+"=g", message.PropShardingKey+"=h")))
	prints(t, "T/fifo=2", f.counted())
}

func TestBadSendsAreRefused(t *testing.T) {
	f := newFixture(t)
	const limit = 100
	f.Configure(func(c *conf.Broker) { c.MaxMessageSize = limit })
	longest := strings.Repeat("t", meta.MaxTopicLen)
	for _, name := range []string{longest, longest + "t", "%RETRY%G"} {
		f.PutTopic(name, 2)
	}
	f.PutTopic("Shrunk", 2, func(c *body.TopicConfig) { c.WriteQueueNums = 0 })
	f.PutTopic("Growing", 2, func(c *body.TopicConfig) { c.ReadQueueNums = 0 })
	sized := func(n int) func(*request) { return func(r *request) { r.Body = make([]byte, n) } }
	batchSized := func(n int) func(*request) {
		empty := len(message.AppendBatchItem(nil, 0, nil, nil))
		return func(r *request) { r.Batch, r.Body = true, message.AppendBatchItem(nil, 0, make([]byte, n-empty), nil) }
	}
	for _, req := range []*request{
		single("", sized(0)), single("", sized(limit)), single("", batchSized(limit)), single("", to("T", 3)),
		single("", to("Shrunk", 0)), single("", to("Growing", 1)), single("", to(longest, 0), batchOf("")),
		single("", func(r *request) { r.ProducerGroup = "" }),
	} {
		f.send(req)
	}
	for _, c := range []struct {
		req  *request
		code code.Response
		text string
	}{
		{&request{}, code.SystemError, "<producerGroup> is null"},
		{single("", to("", 0)), code.InvalidParameter, "topic is blank"},
		{single("", to("a/b", 0)), code.InvalidParameter, "illegal characters"},
		{single("", to(scheduleTopic, 0)), code.NoPermission, "is forbidden"},
		{single("", to(timerTopic, 0)), code.NoPermission, "is forbidden"},
		{single("", to("Missing", 0)), code.TopicNotExist, "topic[Missing] not exist"},
		{single("", to("T", 4)), code.InvalidParameter, "queueId[4] is illegal"},
		{single("", to("Shrunk", -1)), code.InvalidParameter, "has no write queue"},
		{single("", func(r *request) { r.Body = nil }), code.SystemError, "no body"},
		{single("", sized(limit+1)), code.MessageIllegal, "length limit 100B"},
		{single("\x00=b"), code.MessageIllegal, "zero byte"},
		{single("a=" + strings.Repeat("x", 1<<15)), code.MessageIllegal, "limit 32KB"},
		{single("", batchSized(limit+1)), code.MessageIllegal, "the batch has 101 bytes"},
		{single("", batchOf(""), to(longest+"t", 0)), code.MessageIllegal, "topic length too long 128"},
		{single("", batchOf(""), to("%RETRY%G", 0)), code.MessageIllegal, "does not support retry group"},
		{single("a=\x00", batchOf("")), code.MessageIllegal, "zero byte"},
		{single("", batchOf("", "a=\x00")), code.MessageIllegal, "zero byte"},
		{single("DELAY=1", batchOf("")), code.MessageIllegal, "neither delayed nor transactional"},
		{single("TRAN_MSG=true", batchOf("")), code.MessageIllegal, "neither delayed nor transactional"},
		{single("", batchOf(""), func(r *request) { r.SysFlag = 4 }), code.MessageIllegal, "neither delayed"},
		{single("", batchOf("", "TRAN_MSG=true")), code.MessageIllegal, "cannot be transactional"},
		{single("", batchOf()), code.MessageIllegal, "the batch is empty"},
		{single("", batchOf(""), func(r *request) { r.Body = r.Body[1:] }), code.MessageIllegal, "batch"},
	} {
		refused(t, f.refuse(c.req), c.code, c.text)
	}
	f.Configure(func(c *conf.Broker) { c.MaxMessageSize = 2 * brokertest.SegmentSize })
	refused(t, f.refuse(single("", sized(brokertest.SegmentSize))), code.MessageIllegal, "")
}

func TestSettingsThatRefuseSends(t *testing.T) {
	f := newFixture(t)
	f.PutTopic("Ordered", 2, func(c *body.TopicConfig) { c.Order = true })
	f.Configure(func(c *conf.Broker) { c.StartAcceptSendRequestTimeStamp = brokertest.StartMs + 1 })
	refused(t, f.refuse(single("")), code.SystemError, "broker unable to service")
	f.Clock.Advance(time.Millisecond)
	f.send(single("", to("Ordered", 0)))
	f.Configure(func(c *conf.Broker) { c.BrokerPermission = rocketmq.PermRead })
	refused(t, f.refuse(single("", to("Ordered", 0))), code.NoPermission, "the broker[127.0.0.1]")
	f.send(single("")) // As in Java, only the routes keep other producers away.
}

func TestOnlyAHealthyMasterAppends(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fixture)
		want   error
	}{
		"replica":          {func(f *fixture) { f.Demote() }, brokerapi.ErrNotMaster},
		"just demoted":     {func(f *fixture) { f.Store.Demote(store.ErrNotMaster) }, brokerapi.ErrNotMaster},
		"draining":         {func(f *fixture) { f.Term.SetDraining(true) }, brokerapi.ErrNotMaster},
		"too few replicas": {func(f *fixture) { f.SendErr = errTest }, errTest},
		"acting": {func(f *fixture) {
			check.NoError(f.t, f.Store.BeginMasterFork(func(*message.View) error { return nil }))
		}, brokerapi.ErrNotMaster},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.PutTopic("%RETRY%G", 1)
			phy := f.Put("T", 0, "body")
			c.change(f)
			check.Equal(t, "send", f.refuse(single("")), c.want)
			check.Equal(t, "send back", f.refuseBack(backRequest{Group: "G", Offset: phy}), c.want)
		})
	}
}

func TestWaitingSendsAreLimited(t *testing.T) {
	f := newFixture(t)
	f.Configure(func(c *conf.Broker) { c.SendThreadPoolQueueCapacity = 2 })
	for range 3 { // Sends that only lack their flush do not count.
		check.NoError(t, f.Send(f.call, single(""), new(outcome)))
	}
	f.Hold()
	f.begin(single(""))
	f.begin(single(""))
	refused(t, f.refuse(single("")), code.SystemBusy, "[OVERLOAD]")
	f.Release()
	f.send(single(""))
}

func TestSendCreatesItsTopic(t *testing.T) {
	f := newFixture(t)
	for _, c := range []struct {
		topic    string
		unitMode bool
		want     string // queues and flag
	}{{"A", false, "3 0"}, {"B", true, "3 1"}, {"%RETRY%G", true, "3 2"}} {
		req := single("", to(c.topic, 2), func(r *request) {
			r.DefaultTopic, r.DefaultQueues, r.UnitMode = "TBW102", 3, c.unitMode
		})
		f.call.MayBlock = false
		check.Equal(t, "error without MayBlock", f.refuse(req), brokerapi.ErrWouldCreate)
		f.call.MayBlock = true
		f.send(req)
		prints(t, c.want, f.Meta.Topic(c.topic).WriteQueueNums, f.Meta.Topic(c.topic).TopicSysFlag)
	}
}

func TestBrokerChoosesAWriteQueue(t *testing.T) {
	f := newFixture(t)
	f.PutTopic("T", 4, func(c *body.TopicConfig) { c.WriteQueueNums = 2 })
	chosen := map[int32]bool{}
	for range 64 {
		result, v := f.send(single("", to("T", -1)))
		chosen[result.QueueID] = result.QueueID == v.QueueID()
		result, _ = f.send(single("", to("T", 0)))
		check.Equal(t, "the queue that was asked for", result.QueueID, 0)
	}
	prints(t, "map[0:true 1:true]", chosen)
}

func TestSendIsAnsweredWhenItsFateIsKnown(t *testing.T) {
	dismisses := func(err error) func(*fixture) { return func(f *fixture) { f.Store.Demote(err) } }
	fails := func(err error) func(*fixture) {
		return func(f *fixture) {
			f.AckErr = err
			f.Release()
		}
	}
	for name, c := range map[string]struct {
		end     func(*fixture)
		code    code.Response
		counted string
	}{
		"confirmed":     {fails(nil), code.Success, "T/normal=1"},
		"slave missing": {fails(store.ErrReplicaTimeout), code.FlushSlaveTimeout, "T/normal=1"},
		"slow disk":     {fails(store.ErrFlushTimeout), code.FlushDiskTimeout, "T/normal=1"},
		"lease lost":    {fails(errTest), code.ServiceNotAvailable, ""},
		"demoted":       {dismisses(store.ErrNotMaster), code.ServiceNotAvailable, ""},
		"timed out":     {dismisses(store.ErrReplicaTimeout), code.FlushSlaveTimeout, "T/normal=1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.Hold()
			o := f.begin(single("UNIQ_KEY=k"))
			check.Equal(t, "answered before confirmation", o.Completed(), false)
			c.end(f)
			result, err := o.Wait(t)
			if c.code == code.Success {
				check.NoError(t, err)
			} else {
				refused(t, err, c.code, "")
			}
			prints(t, "k "+c.counted, result.UniqueKey, f.counted())
		})
	}
}
