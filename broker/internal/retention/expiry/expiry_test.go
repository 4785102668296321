package expiry

import (
	"errors"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/state"
)

type fixture struct {
	*brokertest.Broker
	t       *testing.T
	service *Service
}

func start(t *testing.T) *fixture {
	b := brokertest.New(t, nil)
	b.Start()
	b.PutTopic("t", 1)
	return &fixture{b, t, &Service{
		Store: b.Store, Tables: b.Store.State, Queues: b.Store.Queues,
		Config: b.Config, Clock: b.Clock, Log: b.Log, Journal: b.Journal, Meta: b.Meta, Replication: b,
	}}
}

func (f *fixture) reserve(topic, hours string) {
	f.PutTopic(topic, 1, func(t *body.TopicConfig) { t.Attributes = map[string]string{meta.ReserveAttribute: hours} })
}

// expect makes a pass, and compares the first visible offset.
func (f *fixture) expect(topic string, want int64) {
	f.t.Helper()
	check.NoError(f.t, f.service.pass(f.t.Context(), f.Term))
	check.Equal(f.t, "minimum of "+topic, check.Must(f.Store.MinOffset(f.Store.Queues.Get(topic, 0))), want)
	check.Equal(f.t, "hidden in "+topic, f.service.Hidden(topic), want)
}

func TestRetentionCanBeUndoneAndEmptyingCannot(t *testing.T) {
	f := start(t)
	f.PutTopic("other", 1)
	for range 3 {
		f.Put("t", 0, "text")
		f.Put("other", 0, "text")
		f.Clock.Advance(time.Hour)
	}
	f.reserve("t", "2")
	check.NoError(t, Admit(f.Config(), 2))
	f.expect("t", 1)
	f.expect("other", 0)
	end := f.Store.Log.End()
	f.expect("t", 1)
	check.Equal(t, "log after an idle pass", f.Store.Log.End(), end)
	f.reserve("t", "1")
	f.expect("t", 2)
	f.reserve("t", "9223372036854775807")
	f.expect("t", 0)
	f.reserve("t", "1")
	f.expect("t", 2)
	f.reserve("t", "-1")
	f.expect("t", 0)

	check.Equal(t, "emptied", check.Must(f.service.Empty("t")), 3)
	f.Put("t", 0, "later")
	f.reserve("t", "70")
	f.expect("t", 3)
	check.Equal(t, "emptied again", check.Must(f.service.Empty("t")), 1)

	f.Commit(state.TopicDelete("t"))
	f.PutTopic("t", 1)
	f.Put("t", 0, "successor")
	f.expect("t", 0)
}

func TestOffsetsDoNotOutliveTheirTopic(t *testing.T) {
	f := start(t)
	stale := map[*body.TopicConfig][]state.Change{f.Meta.Topic("t"): {state.EmptiedPut("t", 0, 5)}}
	f.Hold()
	check.NoError(t, f.Term.Propose(nil, state.TopicDelete("t")))
	end, skipped := f.Store.Log.Appended(), make(chan int)
	go func() { skipped <- check.Must(f.Meta.CommitWhileCurrent(f.Term, stale)) }()
	check.Eventually(t, "the commit waits", func() bool { return f.Store.Log.Appended() > end })
	f.Release()
	brokertest.Prints(t, "1 []", <-skipped, f.Store.State.HiddenTopics())
}

func TestTheBrokersOwnQueuesStay(t *testing.T) {
	f := start(t)
	check.NoError(t, Admit(f.Config(), 1))
	f.reserve(rocketmq.ScheduleTopic, "1")
	f.reserve("t", "1")
	f.Commit(state.QueueMappingPut(&body.TopicQueueMappingDetail{
		TopicQueueMappingInfo: body.TopicQueueMappingInfo{Topic: "t", TotalQueues: 1},
	}))
	f.Put(rocketmq.ScheduleTopic, 0, "delayed")
	f.Put("t", rocketmq.MaxStaticQueues, "in an outbox")
	f.Clock.Advance(2 * time.Hour)
	f.expect(rocketmq.ScheduleTopic, 0)
	brokertest.Prints(t, "0 []", check.Must(f.service.Empty("t")), f.Store.State.HiddenTopics())
	_, err := f.service.Empty(rocketmq.ScheduleTopic)
	brokertest.Refused(t, err, code.InvalidParameter, "own records")
}

func TestRefusals(t *testing.T) {
	f := start(t)
	empty := func(topic string) error { _, err := f.service.Empty(topic); return err }
	brokertest.Prints(t,
		"<nil> without cold storage a topic's retention cannot exceed fileReservedTime, which is 72 hours",
		Admit(f.Config(), 72), Admit(f.Config(), 73))
	f.Configure(func(c *conf.Broker) { c.ColdStorePath = "cold" })
	brokertest.Prints(t, "<nil> a topic's retention cannot exceed coldStoreMaxReserveTime, which is 8760 hours",
		Admit(f.Config(), 8760), Admit(f.Config(), 8761))
	brokertest.Refused(t, empty("missing"), code.TopicNotExist, "missing")
	f.AckErr = errors.New("too few replicas")
	check.Equal(t, "unacknowledged", empty("t"), f.AckErr)
	f.Demote()
	check.Equal(t, "on a replica", empty("t"), error(brokerapi.ErrNotMaster))
}

// The POP retries of group a and topic b_c share their topic with group a_b_c, and with a_b and c.
func TestEmptyingSparesTheRetriesOfOthers(t *testing.T) {
	for other, want := range map[string]int64{"x": 1, "a_b_c": 0, "a_b": 0} {
		f := start(t)
		for _, topic := range []string{"b_c", "c", "%RETRY%a_b_c"} {
			f.PutTopic(topic, 1)
		}
		f.PutGroup("a")
		f.PutGroup(other)
		f.Commit(state.OffsetPut("a", "b_c", 0, 0))
		f.Put("%RETRY%a_b_c", 0, "retry")
		check.Must(f.service.Empty("b_c"))
		check.Equal(t, "hidden beside "+other, f.service.Hidden("%RETRY%a_b_c"), want)
	}
}

func TestEmptyingFailsIfTheTopicChangesMeanwhile(t *testing.T) {
	f := start(t)
	check.NoError(t, Admit(f.Config(), 1))
	f.Put("t", 0, "text")
	f.Hold()
	check.NoError(t, f.Term.Propose(nil, state.TopicPut(&body.TopicConfig{TopicName: "t", ReadQueueNums: 2})))
	end, done := f.Store.Log.Appended(), make(chan error)
	go func() { _, err := f.service.Empty("t"); done <- err }()
	check.Eventually(t, "the commit waits", func() bool { return f.Store.Log.Appended() > end })
	f.Release()
	brokertest.Refused(t, <-done, code.SystemBusy, "changed meanwhile")
}
