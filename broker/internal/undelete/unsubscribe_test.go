package undelete

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

const retries = "%RETRY%g_t"

// startSubscribed adds two POP retries, another topic of g, and another reader of t.
func startSubscribed(t *testing.T) fixture {
	f := start(t)
	f.service.MayRead = func(string, string) bool { return false }
	f.service.Progress = f.Offsets.Progress(new(kind.Table))
	f.PutTopic("u", 1)
	f.PutTopic(retries, 1)
	f.Put(retries, 0, "first")
	f.Put(retries, 0, "second")
	f.Commit(state.SubscriptionPut("g", "t", state.Subscription{}), state.NotePut("t", "g", "start", "{}"),
		state.FilteredPut("g", "t", 0, 2, 3), state.OffsetPut("g", "u", 0, 7), state.OffsetPut("h", "t", 0, 1),
		state.NotePut("t", "h", "start", "{}"))
	return f
}

func (f fixture) unsubscribe() {
	check.NoError(f.t, f.service.Unsubscribe(&adminext.Unsubscription{Group: "g", Topic: "t"}))
}

// owed prints the readers of t, and from where g is owed t, its retries and u.
func (f fixture) owed() string {
	first := func(topic string) int64 { return min(f.Offsets.FirstUncommitted("g", topic)(0), 99) }
	return fmt.Sprint(f.Store.State.Readers("t"), first("t"), first(retries), first("u"))
}

const subscribed, unsubscribed = "[g h] 3 0 7", "[h] 99 2 7"

func TestUnsubscribe(t *testing.T) {
	type request = adminext.Unsubscription
	for want, change := range map[string]func(fixture, *request){
		"true 4 <nil> 1 " + unsubscribed:                    func(fixture, *request) {},
		"true 4 <nil> 0 " + subscribed:                      func(_ fixture, u *request) { u.DryRun = true },
		"false 0 <nil> 0 " + subscribed:                     func(_ fixture, u *request) { u.Group = "" },
		"0 <nil> 0 " + subscribed:                           func(_ fixture, u *request) { u.Topic = "" },
		"reset skips them 0 " + subscribed:                  func(_ fixture, u *request) { u.Topic = retries },
		brokerapi.ErrNotMaster.Error() + " 0 " + subscribed: func(f fixture, _ *request) { f.Demote() },
		"from their subscriptions 0 " + subscribed: func(f fixture, _ *request) {
			f.service.MayRead = func(string, string) bool { return true }
		},
		"update t -keep-for 'f,h'` 0 " + subscribed: func(f fixture, _ *request) {
			f.PutTopic("t", 1, func(c *body.TopicConfig) { c.Attributes[schema.KeepFor] = "f;g;h" })
		},
		"update t -keep-unread=false` 0 " + subscribed: func(f fixture, _ *request) {
			f.PutTopic("t", 1, func(c *body.TopicConfig) { c.Attributes[schema.KeepFor] = "g" })
		},
		"try again 1 " + subscribed: func(f fixture, _ *request) {
			f.service.MayRead = func(string, string) bool {
				f.PutTopic("t", 2)
				return false
			}
		},
	} {
		f := startSubscribed(t)
		u := &request{Group: "g", Topic: "t"}
		change(f, u)
		err := f.service.Unsubscribe(u)
		got := fmt.Sprint(u.Found, u.Messages, err, len(entriesOf(f.Store.State.Kept(""))), " ", f.owed())
		if !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the end %q", got, want)
		}
	}
}

func TestUndoneUnsubscribeTouchesNothingElse(t *testing.T) {
	f := startSubscribed(t)
	f.unsubscribe()
	start := func(group string) string { return f.Store.State.Note("t", group, "start") }
	check.Equal(t, "the notes", start("g")+"|"+start("h"), "|{}")
	f.Commit(state.OffsetPut("h", "t", 0, 5))
	for range 2 {
		check.NoError(t, f.restore(theGroup, 0))
	}
	check.Equal(t, "owed", f.owed()+start("g"), subscribed+"{}")
	check.Equal(t, "the other group", f.Offsets.FirstUncommitted("h", "t")(0), 5)
}

func TestUndoneUnsubscribeResumesAtTheOldestLease(t *testing.T) {
	f := startSubscribed(t)
	f.Offsets.Leased = func(brokerapi.GroupQueue) ([]int64, int64) { return []int64{1}, 2 }
	f.unsubscribe()
	check.NoError(t, f.restore(theGroup, 0))
	f.expect("0-5 at 1")
}

func TestObstaclesToUndoingAnUnsubscribe(t *testing.T) {
	for want, change := range map[string]func(fixture){
		"reads t again":          func(f fixture) { f.Commit(state.OffsetPut("g", "t", 0, 5)) },
		"has been deleted since": fixture.deleteGroup,
		"restore that deletion first": func(f fixture) {
			f.deleteTopic()
			f.createTopic(9)
		},
	} {
		f := startSubscribed(t)
		f.unsubscribe()
		change(f)
		check.Equal(t, want, strings.Contains(fmt.Sprint(f.restore(theGroup, 0)), want), true)
	}
}
