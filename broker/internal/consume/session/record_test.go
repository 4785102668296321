package session

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

func TestOnlyTheFirstSubscriptionSetsItsStart(t *testing.T) {
	at := func(offset int64) state.Starts { return state.EncodeStarts(map[int32]int64{0: offset}) }
	for old, want := range map[state.Subscription]int64{{Starts: at(3)}: 3, {Assigned: true}: 9} {
		f := newFixture(t)
		f.deps.FirstOffsets = func(string, body.ConsumeFromWhere) state.Starts { return at(9) }
		f.PutGroup("G")
		f.Commit(state.SubscriptionPut("G", "T", old))
		f.arrive("c", "T")
		got := f.LastSubscription("G", "T")
		check.Equal(t, fmt.Sprintf("after %#v", old), got, state.Subscription{Pushed: true, Starts: at(want)})
	}
}

func TestANamedGroupSubscribesFromTheFirstMessage(t *testing.T) {
	f := newFixture(t)
	f.deps.FirstOffsets = func(_ string, from body.ConsumeFromWhere) state.Starts { return state.Starts(from) }
	f.PutTopic("T", 1, func(c *body.TopicConfig) { c.Attributes[schema.KeepFor] = "G" })
	for group, want := range map[string]body.ConsumeFromWhere{
		"G": body.ConsumeFromFirstOffset, "H": body.ConsumeFromTimestamp,
	} {
		beat := consumer("c", group, tag("T", "*", 1))
		beat.ConsumerDataSet[0].ConsumeFromWhere = body.ConsumeFromTimestamp
		f.join(beat)
		f.awaitNotes()
		check.Equal(t, group, f.LastSubscription(group, "T").Starts, state.Starts(want))
	}
	prints(t, "true false false", f.MayRead("G", "T"), f.MayRead("G", "U"), f.MayRead("Offline", "T"))
}
