package session

import (
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

func TestAGeneratedIDIsOneProcess(t *testing.T) {
	for id, want := range map[string]string{
		"10.0.0.1@27150#13875349817017":    "0 1",
		"10.0.0.1@1#13875349817017@STREAM": "0 1",
		"10.0.0.1@1":                       "1 2",
		"10.0.0.1@1#2":                     "1 2",
		"10.0.0.1@orders#13875349817017":   "1 2",
	} {
		f, d := newFixture(t), consumer(id, "G", tag("T", "*", 1))
		f.join(d)
		prints(t, want, len(f.join(d).Events()), len(f.DistinctConsumers("G")))
	}
}

func TestAPullConsumerWithoutOffsetsGetsNoQuestion(t *testing.T) {
	f := newFixture(t)
	first, second := f.join(puller("G")), f.join(puller("G"))
	f.RefreshSubscriptions(first, "G", true)
	prints(t, "0 0", len(first.Events()), len(second.Events()))
	f.commitAll("G")
	f.RefreshSubscriptions(first, "G", true)
	f.beat(second, puller("G"))
	prints(t, "1 1", len(first.Events()), len(second.Events()))

	d := puller("KeepsOwnOffsets")
	d.ConsumerDataSet[0].MessageModel = body.Broadcasting
	f.join(d)
	prints(t, "1", len(f.join(d).Events()))
}

func TestAStrategyIsAskedForOnceThatIsSafe(t *testing.T) {
	f := newFixture(t)
	f.join(consumer("narrow", "G", tag("T", "A", 1), tag("U", "*", 1)))
	s := f.join(puller("G"))
	prints(t, "0", len(s.Events()))
	f.commitAll("G")
	f.beat(s, puller("G"))
	prints(t, "1", len(s.Events()))
}

func TestAClientThatDoesNotAnswerIsLeftAlone(t *testing.T) {
	f, d := newFixture(t), consumer("a", "G", tag("T", "*", 1))
	f.join(d)
	s := f.join(d)
	reconnect := func(after time.Duration) int {
		f.Clock.Advance(after)
		f.Registry.Expire(0)
		f.Disconnect(s)
		s = f.join(d)
		return len(s.Events())
	}
	prints(t, "0 1 0 0 1", reconnect(5*time.Second), reconnect(25*time.Second), reconnect(30*time.Second),
		reconnect(59*time.Minute), reconnect(time.Minute))
	s.Events()[0].Answer(&brokerapi.EventReply{Body: []byte("{}")}, nil) // The first session stays silent.
	prints(t, "1", reconnect(5*time.Second))
}

func TestSilencesAreBounded(t *testing.T) {
	f := newFixture(t)
	for i := range maxSilences + 1 {
		f.silences.admit(consumerID{"G", strconv.Itoa(i)}, f.Clock.Now())
	}
	prints(t, strconv.Itoa(maxSilences), len(f.silences.byID))
	f.Clock.Advance(2 * time.Minute)
	f.Registry.Expire(0)
	prints(t, "0", len(f.silences.byID))
}

func TestASilenceHoldsForOneGroupUntilAShutdown(t *testing.T) {
	f, d := newFixture(t), consumer("a", "G", tag("T", "*", 1))
	s := f.join(d)
	f.beat(s, consumer("a", "H", tag("T", "*", 1)))
	f.RefreshSubscriptions(s, "G", true)
	s.Events()[0].Answer(nil, io.EOF)
	f.Clock.Advance(statusTimeout)
	f.RefreshSubscriptions(s, "H", true)
	s.Events()[1].Answer(&brokerapi.EventReply{Body: []byte("{}")}, nil)
	prints(t, "0", len(f.join(d).Events()))
	f.NoteDeparture(s, "G", true)
	f.Unregister(s, "", "G")
	prints(t, "1", len(f.join(d).Events()))
}

func puller(group string) *body.HeartbeatData {
	d := consumer("a", group, tag("T", "*", 1), tag("U", "*", 1))
	d.ConsumerDataSet[0].ConsumeType = body.ConsumeActively
	return d
}

func (f *fixture) commitAll(group string) {
	f.Commit(state.OffsetPut(group, "T", 0, 0), state.OffsetPut(group, "U", 0, 0))
}

func TestAConsumerThatAssignsItsQueuesIsNotAskedForItsStart(t *testing.T) {
	f, d := newFixture(t), puller("G")
	d.ConsumerDataSet[0].SubscriptionDataSet = nil
	f.commitAll("G")
	first, second := f.join(d), f.join(d)
	prints(t, "0 0", len(first.Events()), len(second.Events()))
	f.beat(second, puller("G"))
	prints(t, "1", len(second.Events()))
}

func TestAPullConsumerIsJudgedByItsPullsWhateverWasRecorded(t *testing.T) {
	f := newFixture(t)
	recorded := state.Subscription{Pushed: true}
	f.Commit(state.SubscriptionPut("G", "T", recorded), state.SubscriptionPut("G", "U", recorded))
	f.commitAll("G")
	s := f.join(puller("G"))
	f.awaitNotes()
	prints(t, "0 true false", len(s.Events()), f.LastRun("G").ReadsAhead, f.LastSubscription("G", "T").Pushed)
}
