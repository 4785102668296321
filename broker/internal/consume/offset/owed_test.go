package offset_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

func (f fixture) name(groups string) {
	f.PutTopic("t", 2, func(c *body.TopicConfig) { c.Attributes[schema.KeepFor] = groups })
}

func TestWhatAGroupIsOwed(t *testing.T) {
	type rows = []state.Change
	at := func(offset int64) state.Change { return state.OffsetPut("g", "t", 0, offset) }
	filtered := state.FilteredPut("g", "t", 0, 2, 4)
	subscribed := state.SubscriptionPut("g", "t", state.Subscription{Starts: state.EncodeStarts(map[int32]int64{0: 2})})
	expired := state.EmptiedPut("t", 0, 3)
	const nothing = math.MaxInt64
	for name, c := range map[string]struct {
		rows               rows
		keptFor            string
		first, lag, missed int64
	}{
		"a stranger": {rows{expired}, "other", nothing, 2, 0},
		"assigns other queues": {rows{state.SubscriptionPut("g", "t", state.Subscription{Assigned: true})}, "",
			nothing, 5, 0},
		"subscribed":          {rows{subscribed, expired}, "", 2, 2, 1},
		"committed":           {rows{subscribed, at(3)}, "", 3, 2, 0},
		"before the filtered": {rows{at(1), filtered}, "", 1, 4, 0},
		"at the filtered":     {rows{at(2), filtered, expired}, "", 4, 1, 0},
		"within the filtered": {rows{at(3), filtered}, "", 4, 1, 0},
		"beyond the filtered": {rows{at(5), filtered}, "", 5, 0, 0},
		"has never matched":   {rows{subscribed, filtered}, "", 4, 1, 0},
		"a pending reset":     {rows{at(5), filtered, state.ResetPut("g", "t", 0, 2)}, "", 2, 3, 0},
		"named, never run":    {rows{expired}, "other;g", 0, 2, 0},
		"named and behind":    {rows{at(1), expired}, "g", 1, 2, 2},
		"unsubscribed":        {rows{subscribed, at(2), expired, state.Unsubscribe("g", "t")}, "", nothing, 2, 0},
		"others unsubscribed": {rows{at(2), state.Unsubscribe("g", "u"), state.Unsubscribe("h", "t")}, "", 2, 3, 0},
	} {
		f := start(t)
		f.name(c.keptFor)
		f.Commit(c.rows...)
		p := f.Offsets.Progress(new(kind.Table))("g", "t")[0]
		begin, end := p.Expired()
		f.Offsets.RecordPull(key, offset.Pulled{Next: 5})
		got := fmt.Sprint(f.Offsets.FirstUncommitted("g", "t")(0), p.Remaining(), max(end-begin, 0))
		check.Equal(t, name, got, fmt.Sprint(c.first, c.lag, c.missed))
	}
}

func TestFilteredMessagesAreNeverMissed(t *testing.T) {
	f := start(t)
	f.Commit(state.OffsetPut("g", "t", 0, 1), state.FilteredPut("g", "t", 0, 1, 3), state.EmptiedPut("t", 0, 4))
	f.commit(5)
	f.expectSkips("[3-4 retention]")

	f = start(t)
	f.Commit(state.OffsetPut("g", "t", 0, 1), state.FilteredPut("g", "t", 0, 1, 3))
	check.Must(f.Offsets.Reset(offset.ResetRequest{Group: "g", Topic: "t", Offset: 5}))
	f.expectSkips("[3-5 reset]")
	check.Equal(t, "what a replay is owed", f.Store.State.PastFiltered("g", "t", 0, 1), 1)
}

type startAnswer struct{ offset int64 }

func (a *startAnswer) Done(offset *int64, _ error) { a.offset = *offset }

func TestANamedGroupStartsAtTheOldestMessage(t *testing.T) {
	for names, want := range map[string]string{"g": "2 2", "other": "-1 5"} {
		f := start(t)
		f.name(names)
		f.Commit(state.EmptiedPut("t", 0, 2))
		answer := startAnswer{-1}
		_ = f.Offsets.QueryOffset(brokerapi.Call{MayBlock: true}, brokerapi.OffsetQuery{GroupQueue: key}, &answer)
		f.Offsets.RecordFirstPop("g", "t")
		brokertest.Prints(t, want, answer.offset, f.Offsets.FirstUncommitted("g", "t")(0))
	}
}

func TestAResetBeforeItsFirstRunIsAMissOfANamedGroup(t *testing.T) {
	for names, want := range map[string]adminext.Reason{"g": adminext.Reset, "other": adminext.StartedLater} {
		f := start(t)
		f.name(names)
		check.NoError(t, f.Offsets.RecordClientReset("g", "t", map[int32]int64{0: 5}))
		check.Equal(t, names, f.Offsets.Account.Skips(key)[0].Reason, want)
	}
}

func TestAFirstCommitLeavesTheOtherQueuesOwedFromTheirStarts(t *testing.T) {
	other := offset.Key{Group: "g", Topic: "t", QueueID: 1}
	old := state.EmptiedPut("t", 1, 2)
	for name, c := range map[string]struct {
		prepare func(fixture)
		want    int64
	}{
		"a young queue": {func(fixture) {}, 0},
		"an old queue":  {func(f fixture) { f.Commit(old) }, 6},
		"an old queue that was pulled": {func(f fixture) {
			f.Commit(old)
			f.Offsets.RecordPull(other, offset.Pulled{Offset: 3, Next: 5})
		}, 3},
		"an old queue that was pulled below its start": {func(f fixture) {
			f.Commit(old)
			f.Offsets.RecordPull(other, offset.Pulled{Offset: 0, Next: 2, Min: 2})
		}, 2},
	} {
		f := start(t)
		f.send(1, 6)
		c.prepare(f)
		f.commit(1)
		check.Equal(t, name, f.Offsets.FirstUncommitted("g", "t")(1), c.want)
	}
}
