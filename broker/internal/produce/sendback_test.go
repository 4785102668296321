package produce

import (
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

type backRequest = brokerapi.SendBackRequest

func (f *fixture) trySendBack(req backRequest, o *outcome) error {
	done := func(_ *struct{}, err error) { o.Done(nil, err) }
	return f.SendBack(f.call, &req, brokerapi.CompletionFunc[struct{}](done))
}

func (f *fixture) refuseBack(req backRequest) error {
	f.t.Helper()
	return f.refusal(func(o *outcome) error { return f.trySendBack(req, o) })
}

// sendBack returns the last message that a successful request has appended, or nil.
func (f *fixture) sendBack(req backRequest) (last *message.View) {
	f.t.Helper()
	o, phy := new(outcome), f.Store.Log.Appended()
	check.NoError(f.t, f.trySendBack(req, o))
	f.Flush()
	_, err := o.Wait(f.t)
	check.NoError(f.t, err)
	phy = max(phy, (f.Store.Log.Appended()-1)/brokertest.SegmentSize*brokertest.SegmentSize)
	for ; phy < f.Store.Log.Appended(); phy += int64(last.Size()) {
		last = f.Record(phy)
	}
	if last != nil && string(last.Topic()) == state.Topic {
		return nil
	}
	return last
}

// consumed stores a message of T that has been retried the given number of times.
func (f *fixture) consumed(retries int32, properties string) (phy int64, id string) {
	phy = f.PutDraft(&message.Draft{
		Topic: "T", BornHost: peer, StoreHost: brokertest.Host, Body: []byte("body"), ReconsumeTimes: retries,
		Properties: props(properties),
	})
	return phy, string(message.AppendID(nil, brokertest.Host, phy))
}

func TestSendBackChoosesTheNextAttempt(t *testing.T) {
	f, own := newFixture(t), header.Some[int32](2)
	const dead = "%DLQ%G/0"
	for i, c := range []struct {
		retries, level int32
		limit          header.Opt[int32]
		version        code.Version
		want           string
	}{
		{retries: 0, want: scheduleTopic + "/2"},
		{retries: 15, want: scheduleTopic + "/17"},
		{retries: 16, want: dead},
		{retries: -9, want: scheduleTopic + "/0"},
		{level: 7, want: scheduleTopic + "/6"},
		{level: -1, want: dead},
		{retries: 1, limit: own, version: 121, want: scheduleTopic + "/3"},
		{retries: 2, limit: own, version: 121, want: dead},
		{retries: 2, limit: own, version: 120, want: scheduleTopic + "/4"},
	} {
		phy, _ := f.consumed(c.retries, "")
		f.call.Version = c.version
		v := f.sendBack(backRequest{Group: "G", Offset: phy, DelayLevel: c.level, MaxReconsumeTimes: c.limit})
		prints(t, strconv.Itoa(i)+" "+c.want+" body 1", i, place(v), string(v.Body()), v.ReconsumeTimes()-c.retries)
	}
	_, counted := f.Stats.Item("SNDBCK_PUT_NUMS", "T@G", "")
	prints(t, "T@G/dead=3 true 1", f.counted(), counted, f.Meta.Topic("%DLQ%G").WriteQueueNums)
}

func TestPropertiesOfACopy(t *testing.T) {
	f := newFixture(t)
	const (
		stale = "a=b DELAY=9 REAL_TOPIC=X REAL_QID=9 TIMER_DELAY_SEC=1 TIMER_DELAY_MS=1 TIMER_DELIVER_MS=1 " +
			"DLQ_ORIGIN_TOPIC=X DLQ_ORIGIN_MESSAGE_ID=x "
		retried = "UNIQ_KEY=k RETRY_TOPIC=First ORIGIN_MESSAGE_ID=first "
		claimed = "UNIQ_KEY=k RETRY_TOPIC=T ORIGIN_MESSAGE_ID=first " // The record is stored in T.
		waiting = "DELAY=3 REAL_TOPIC=%RETRY%G REAL_QID=0"
	)
	for _, c := range []struct {
		properties string
		level      int32
		want       string
	}{
		{stale, 0, "a=b RETRY_TOPIC=T ORIGIN_MESSAGE_ID=$id " + waiting},
		{retried, 0, claimed + waiting},
		{stale, -1, "a=b RETRY_TOPIC=T ORIGIN_MESSAGE_ID=$id DLQ_ORIGIN_TOPIC=T DLQ_ORIGIN_MESSAGE_ID=$id"},
		{retried, -1, claimed + "DLQ_ORIGIN_TOPIC=T DLQ_ORIGIN_MESSAGE_ID=k"},
	} {
		phy, id := f.consumed(0, c.properties)
		v := f.sendBack(backRequest{Group: "G", Offset: phy, DelayLevel: c.level})
		expectProps(t, v.Properties(), strings.ReplaceAll(c.want, "$id", id))
	}
	phy := f.PutDraft(&message.Draft{
		Topic: "%RETRY%G", BornHost: peer, StoreHost: brokertest.Host, Body: []byte("body"), Properties: props(retried),
	})
	expectProps(t, f.sendBack(backRequest{Group: "G", Offset: phy, DelayLevel: -1}).Properties(),
		retried+"DLQ_ORIGIN_TOPIC=First DLQ_ORIGIN_MESSAGE_ID=k")
}

func TestRetriesGoToQueuesThatBothGroupAndTopicHave(t *testing.T) {
	f := newFixture(t)
	phy, _ := f.consumed(0, "")
	for _, queues := range [][2]int32{{2, 9}, {9, 2}} {
		f.PutGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = queues[0] })
		f.PutTopic("%RETRY%G", queues[1])
		chosen := map[string]bool{}
		for range 64 {
			chosen[f.sendBack(backRequest{Group: "G", Offset: phy}).Properties().Map()["REAL_QID"]] = true
		}
		prints(t, "map[0:true 1:true]", chosen)
	}
	f.PutGroup("G", func(g *body.SubscriptionGroupConfig) { g.RetryQueueNums = 0 })
	check.Equal(t, "copy for a group without retries", f.sendBack(backRequest{Group: "G", Offset: phy}), nil)
}

func TestSendBackVerifiesTheMessage(t *testing.T) {
	f := newFixture(t)
	phy, id := f.consumed(0, "UNIQ_KEY=k ORIGIN_MESSAGE_ID=first")
	keyless, _ := f.consumed(0, "ORIGIN_MESSAGE_ID=first")
	ofProducer := string(message.AppendID(nil, peer, phy)) // NewLife.RocketMQ makes this one.
	for _, given := range []string{"", id, strings.ToLower(id), ofProducer, "k", "K", "first", "FIRST"} {
		check.Equal(t, "copied by "+given, f.sendBack(backRequest{Group: "G", Offset: phy, MsgID: given}) != nil, true)
	}
	for req, want := range map[backRequest]string{
		{Offset: phy, MsgID: "other"}:            "the message there has another id",
		{Offset: keyless, MsgID: "first"}:        "the message there has another id",
		{Offset: phy + 1}:                        "look message by offset failed",
		{Offset: 0}:                              "look message by offset failed, 0",
		{Offset: f.Put(scheduleTopic, 0, "due")}: "held in " + scheduleTopic,
		{Offset: f.Put(halfTopic, 0, "open")}:    "held in " + halfTopic,
	} {
		req.Group = "G"
		refused(t, f.refuseBack(req), code.SystemError, want)
	}
}

func TestDamagedMessageIsNotCopied(t *testing.T) {
	f := newFixture(t)
	f.PutTopic("%RETRY%G", 1)
	phy, _ := f.consumed(0, "")
	f.Damage(phy, "body")
	req := backRequest{Group: "G", Offset: phy}

	f.call.MayBlock = false
	check.Equal(t, "error without MayBlock", f.refuseBack(req), brokerapi.ErrColdRead)
	f.call.MayBlock = true
	replicated := true
	f.Journal.ReportDamage(f.Log, func() bool { return replicated })
	check.Equal(t, "waits", strings.Contains(f.refuseBack(req).Error(), "waits for a repair"), true)
	replicated = false
	prints(t, "<nil> 1", f.sendBack(req), f.Journal.LostRecords())
}

func TestSendBackNeedsPermissionAndMayHaveToBlock(t *testing.T) {
	f := newFixture(t)
	phy, _ := f.consumed(0, "")
	req := backRequest{Group: "G", Offset: phy}
	f.call.MayBlock = false
	check.Equal(t, "without a retry topic", f.refuseBack(req), brokerapi.ErrWouldCreate)
	check.Equal(t, "without a group", f.refuseBack(backRequest{Group: "New", Offset: phy}), brokerapi.ErrWouldCreate)
	check.Equal(t, "outside memory", f.refuseBack(backRequest{Group: "G", Offset: -1}), brokerapi.ErrColdRead)
	f.call.MayBlock = true
	refused(t, f.refuseBack(backRequest{Group: "G", Offset: -1}), code.SystemError, "look message by offset failed")

	f.PutTopic("%RETRY%G", 0)
	refused(t, f.refuseBack(req), code.NoPermission, "the topic[%RETRY%G]")
	f.PutTopic("%RETRY%G", 1, func(c *body.TopicConfig) { c.Perm = rocketmq.PermRead })
	refused(t, f.refuseBack(req), code.NoPermission, "the topic[%RETRY%G]")
	f.Configure(func(c *conf.Broker) { c.BrokerPermission, c.AutoCreateSubscriptionGroup = rocketmq.PermRead, false })
	refused(t, f.refuseBack(req), code.NoPermission, "the broker[127.0.0.1]")
	refused(t, f.refuseBack(backRequest{Group: "New"}), code.SubscriptionGroupNotExist, "New")
}

func TestSendBackIsAnsweredWhenItsFateIsKnown(t *testing.T) {
	const counted = " T@G/dead=1"
	for name, c := range map[string]struct {
		ackErr, dismissal error
		want              string
	}{
		"confirmed":       {want: "<nil>" + counted},
		"slave missing":   {ackErr: store.ErrReplicaTimeout, want: "<nil>" + counted},
		"lease lost":      {ackErr: errTest, want: "refused by the test "},
		"demoted":         {dismissal: errTest, want: "refused by the test "},
		"disk timeout":    {dismissal: store.ErrFlushTimeout, want: "SYSTEM_ERROR: FLUSH_DISK_TIMEOUT "},
		"replica timeout": {dismissal: store.ErrReplicaTimeout, want: "SYSTEM_ERROR: FLUSH_SLAVE_TIMEOUT "},
	} {
		t.Run(name, func(t *testing.T) {
			f, o := newFixture(t), new(outcome)
			f.PutTopic("%DLQ%G", 1)
			phy, _ := f.consumed(0, "")
			f.Hold()
			check.NoError(t, f.trySendBack(backRequest{Group: "G", Offset: phy, DelayLevel: -1}, o))
			f.Flush()
			check.Equal(t, "answered before confirmation", o.Completed(), false)
			if f.AckErr = c.ackErr; c.dismissal != nil {
				f.Store.Demote(c.dismissal)
			}
			f.Release()
			_, err := o.Wait(t)
			prints(t, c.want, err, f.counted())
		})
	}
}

func TestDirectRetryEndsInTheDeadLetterTopic(t *testing.T) {
	const sent = "UNIQ_KEY=k RETRY_TOPIC=T DELAY=3 DLQ_ORIGIN_TOPIC=X DLQ_ORIGIN_MESSAGE_ID=x"
	for _, c := range []struct {
		topic, locking string
		retries        int32
		orderly, dead  bool
	}{
		{topic: "%RETRY%G", retries: 2},
		{topic: "%RETRY%G", retries: 3, dead: true},
		{topic: "%RETRY%G+T", retries: 3, dead: true},
		{topic: "%RETRY%G", retries: 1, orderly: true},
		{topic: "%RETRY%G", retries: 2, orderly: true, dead: true},
		{topic: "%RETRY%G", locking: "G", dead: true},
	} {
		f := newFixture(t)
		f.locking = c.locking
		f.PutTopic(c.topic, 2)
		f.PutGroup("G", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly = c.orderly })
		_, v := f.send(single(sent, to(c.topic, 1), attempt(c.retries), func(r *request) {
			r.MaxReconsumeTimes = header.Some[int32](2)
		}))
		if !c.dead {
			check.Equal(t, "place", place(v), scheduleTopic+"/2")
			continue
		}
		prints(t, "%DLQ%G/0 %DLQ%G/normal=1 T@G/dead=1 1", place(v), f.counted(), f.Meta.Topic("%DLQ%G").ReadQueueNums)
		expectProps(t, v.Properties(),
			added+"UNIQ_KEY=k RETRY_TOPIC=T DELAY=-1 DLQ_ORIGIN_TOPIC=T DLQ_ORIGIN_MESSAGE_ID=k")
	}

	f := newFixture(t)
	f.call.MayBlock = false
	for topic, want := range map[string]string{"%RETRY%G": "create the dead letter topic: ", "%RETRY%New": ""} {
		f.PutTopic(topic, 1)
		prints(t, want+brokerapi.ErrWouldCreate.Error(), f.refuse(single("", to(topic, 0), attempt(99))))
	}
}

func TestAnOriginThatNamesNoTopicIsNoLabel(t *testing.T) {
	f := newFixture(t)
	f.PutTopic("%RETRY%G", 1)
	f.send(single("RETRY_TOPIC=invented", to("%RETRY%G", 0), attempt(99)))
	_, retry := f.send(single("RETRY_TOPIC=another", to("%RETRY%G", 0)))
	f.sendBack(backRequest{Group: "G", Offset: retry.PhyOffset(), DelayLevel: -1})
	prints(t, "%DLQ%G/normal=1 %RETRY%G/normal=1 @G/dead=2", f.counted())
}
