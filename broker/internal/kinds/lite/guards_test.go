package lite

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/kinds/lmq"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

// popAll returns a function for each message of a pop that acknowledges it.
func (f *fixture) popAll(name string) (acks []func()) {
	results := make(chan []brokerapi.Ack, 1)
	req := PopRequest{Group: "G", Parent: "P", Client: "c", MaxMessages: 32, InvisibleMs: 60_000}
	done := brokerapi.CompletionFunc[brokerapi.PopResult](func(result *brokerapi.PopResult, err error) {
		var list []brokerapi.Ack
		for i := 0; err == nil && i < len(result.Messages); i++ {
			list = append(list, brokerapi.Ack{
				GroupQueue: brokerapi.GroupQueue{Group: "G", Topic: "P"},
				Offset:     result.Messages[i].Handle.Offset, PopTimeMs: result.PopTimeMs,
			})
		}
		results <- list
	})
	check.NoError(f.t, f.service.Pop(brokerapi.Call{}, &req, done))
	f.service.Flush()
	for _, ack := range <-results {
		acks = append(acks, func() {
			var o brokertest.Outcome[brokerapi.AckResult]
			check.NoError(f.t, f.service.Ack(&ack, name, &o))
			f.service.Flush()
			check.Must(o.Wait(f.t))
		})
	}
	return acks
}

func TestWaitingPopIsRefusedOnceReadingIsForbidden(t *testing.T) {
	for remark, forbid := range map[string]func(*fixture){
		"pop message is forbidden": func(f *fixture) {
			f.Configure(func(c *conf.Broker) { c.BrokerPermission = rocketmq.PermWrite })
		},
		"peeking message is forbidden": func(f *fixture) {
			f.PutTopic("P", 1, func(t *body.TopicConfig) {
				t.Attributes["message.type"], t.Perm = "LITE", rocketmq.PermWrite
			})
		},
		"is forbidden for topic": func(f *fixture) { f.Commit(state.ForbiddenPut("G", "P", meta.ForbiddenRead)) },
	} {
		t.Run(remark, func(t *testing.T) {
			f := start(t)
			waiting := f.pop(nil, time.Hour)
			forbid(f)
			f.send("a:0")
			brokertest.Refused(t, f.await(waiting).err, code.NoPermission, remark)
		})
	}
}

func TestInvisibleTimeOfAChangeIsLimited(t *testing.T) {
	f := start(t)
	req := brokerapi.ChangeInvisibleRequest{InvisibleMs: 1 << 60}
	req.Group, req.Topic = "G", "P"
	brokertest.Refused(t, f.service.ChangeInvisible(&req, "a", nil), code.SystemError, "timerMaxDelaySec")
}

func TestAckOfAnEarlierDeliveryInTheSameMillisecondIsVoid(t *testing.T) {
	f := start(t)
	f.send("a:0")
	earlier := f.popAll("a")[0]
	now := lmq.Item{Name: "a", PopTime: f.Clock.NowMs()}
	f.Commit((&lmq.Op{Kind: lmq.Extend, GroupKey: group, Items: []lmq.Item{now}}).Change())
	f.service.Table.ExpireLeases()
	later := f.popAll("a")[0]
	earlier()
	check.Equal(t, "after the earlier ack", f.service.Table.Progress(group, "a").Offset, 0)
	later()
	check.Equal(t, "after the later one", f.service.Table.Progress(group, "a").Offset, 1)
}

func TestLiteTopicWithAnOrdinaryOffsetDoesNotExpire(t *testing.T) {
	f := start(t)
	f.PutTopic("P", 1, func(t *body.TopicConfig) {
		t.Attributes["message.type"], t.Attributes["lite.topic.expiration"] = "LITE", "1"
	})
	f.Configure(func(c *conf.Broker) { c.LiteTtlCheckInterval, c.LiteSubscriptionCheckTimeoutMills = 1<<40, 1<<40 })
	for _, name := range []string{"a", "b"} {
		f.send(name + ":0")
		f.popAll(name)[0]()
	}
	f.Commit(state.OffsetPut("puller", rocketmq.LiteQueue("P", "a"), 0, 1))
	f.Clock.Advance(time.Hour)
	check.NoError(t, f.service.master.Load().expire(context.Background()))
	table := f.service.Table
	check.Equal(t, "ends", [2]int64{table.Progress(group, "a").End, table.Progress(group, "b").End}, [2]int64{1, 0})
}

func TestSetOfSubscriptionsMayExceedASegment(t *testing.T) {
	f := start(t)
	names := make([]string, brokertest.SegmentSize/400)
	for i := range names {
		names[i] = fmt.Sprint(strings.Repeat("x", 400), i)
	}
	outcome := make(chan error, 1)
	check.NoError(t, f.service.Subscribe(brokerapi.Call{}, []body.LiteSubscriptionDTO{{
		Action: "COMPLETE_ADD", ClientID: "c", Group: "G", Topic: "P", LiteTopicSet: names,
	}}, func(err error) { outcome <- err }))
	f.service.Flush()
	check.NoError(t, <-outcome)
	check.Equal(t, "subscriptions", f.service.Table.Counts().Subscriptions, len(names))
}

func TestProgressInAForkEndsWithItAndIsReplayed(t *testing.T) {
	f := start(t)
	f.send("a:0")
	var side [][]byte
	check.NoError(t, f.Store.BeginFork(func(v *message.View) error {
		if string(v.Topic()) == state.Topic {
			side = append(side, append([]byte(nil), v.Body()...))
		} else if v.Properties().Lookup(rocketmq.PropMultiOffsets) != nil {
			t.Error("a message of the fork has an offset in its lite topic")
		}
		return f.Store.ApplyToFork(v)
	}))
	f.send("a:forked")
	f.popAll("a")[0]()
	check.Equal(t, "in the fork", f.service.Table.Progress(group, "a").Lag(), 0)
	check.NoError(t, f.Store.EndFork())
	check.Equal(t, "after it", f.service.Table.Progress(group, "a").Lag(), 1)
	for _, record := range side {
		check.NoError(t, f.Term.ProposeBody(record, nil))
	}
	f.send("a:1")
	f.expect("a:1")
	check.Equal(t, "end", f.service.Table.Progress(group, "a").End, 2)
}

func TestPopThatCannotWaitForTheDiskReleasesItsClaims(t *testing.T) {
	f := start(t)
	f.send("a:cold")
	f.Cool()
	f.Configure(func(c *conf.Broker) { c.PullThreadPoolQueueCapacity = 0 })
	req := PopRequest{Group: "G", Parent: "P", Client: "c", MaxMessages: 1}
	brokertest.Refused(t, f.service.Pop(brokerapi.Call{}, &req, nil), code.SystemBusy, "wait for the disk")
	f.Configure(func(c *conf.Broker) { c.PullThreadPoolQueueCapacity = 1 })
	f.expect("a:cold")
}
