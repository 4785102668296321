package session

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokerapi"
	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// sendEncoded passes a heartbeat through the decoder, as a request does.
func (f *fixture) sendEncoded(s *conn, d *body.HeartbeatData) {
	f.t.Helper()
	_, err := f.EncodedHeartbeat(brokerapi.Call{Session: s, MayBlock: true}, fastjson.Marshal(d))
	check.NoError(f.t, err)
}

func (f *fixture) charged() int64 {
	total, _ := f.bytes.Held(limits.Owner{})
	return total
}

// large returns so many subscriptions with a text of 32 KiB each.
func large(n int, prefix string, version int64) (list []body.SubscriptionData) {
	for i := range n {
		list = append(list, tag(fmt.Sprint(prefix, i), strings.Repeat("x", 32<<10), version))
	}
	return list
}

// edited returns a copy of a list whose elements have been edited.
func edited(list []body.SubscriptionData, edit func(*body.SubscriptionData)) []body.SubscriptionData {
	list = slices.Clone(list)
	for i := range list {
		edit(&list[i])
	}
	return list
}

func TestHeartbeatsAreChargedForWhatTheyLeaveInMemory(t *testing.T) {
	const megabyte = 1 << 20
	only := func(edit func(*body.SubscriptionData)) func(*fixture, *conn) {
		return func(f *fixture, s *conn) {
			f.sendEncoded(s, consumer("a", "G", edited([]body.SubscriptionData{tag("T", "x", 1)}, edit)...))
		}
	}
	// leftBehind has a member with large subscriptions join one with small ones, and leave again.
	leftBehind := func(edit func(d *body.SubscriptionData, isLarge bool)) func(*fixture, *conn) {
		return func(f *fixture, s *conn) {
			other := new(conn)
			small := edited(large(32, "T", 1), func(d *body.SubscriptionData) { edit(d, false) })
			padded := edited(large(32, "T", 2), func(d *body.SubscriptionData) { edit(d, true) })
			f.sendEncoded(s, consumer("a", "G", small...))
			f.sendEncoded(other, consumer("b", "G", padded...))
			f.Unregister(other, "", "G")
		}
	}
	repeated := func(kind, head, filler string, n int) func(*body.SubscriptionData, bool) {
		return func(d *body.SubscriptionData, isLarge bool) {
			d.ExpressionType = kind
			d.SubString = head
			if isLarge {
				d.SubString += strings.Repeat(filler, n)
			}
		}
	}
	for name, act := range map[string]func(*fixture, *conn){
		"a list of tags": only(func(d *body.SubscriptionData) {
			d.TagsSet = []string{strings.Repeat("t", megabyte)}
		}),
		"a list of hashes": only(func(d *body.SubscriptionData) { d.CodeSet = make([]int32, megabyte/4) }),
		"a type":           only(func(d *body.SubscriptionData) { d.ExpressionType = strings.Repeat("t", megabyte) }),
		"an earlier version": func(f *fixture, s *conn) {
			f.sendEncoded(s, consumer("a", "G", large(32, "T", 2)...))
			shorten := func(d *body.SubscriptionData) { d.SubString = "x" }
			f.sendEncoded(s, consumer("a", "G", edited(large(32, "T", 1), shorten)...))
		},
		"the list of an earlier heartbeat": func(f *fixture, s *conn) {
			f.sendEncoded(s, consumer("a", "G", append(large(32, "X", 1), tag("T", "x", 1))...))
			f.sendEncoded(s, consumer("a", "G", tag("T", "x", 1)))
		},
		"the heartbeat of a group that has left": func(f *fixture, s *conn) {
			f.sendEncoded(s, producer("a", "P"))
			f.sendEncoded(s, consumer("a", "G", large(32, "T", 1)...))
			f.Unregister(s, "", "G")
		},
		"subscriptions that a short heartbeat ignores": func(f *fixture, s *conn) {
			f.sendEncoded(s, consumer("a", "H", large(1, "T", 1)...))
			list := strings.Repeat(`{"topic":"T"},`, 15_000)
			text := `{"clientID":"a","withoutSub":true,"consumerDataSet":[{"groupName":"G","subscriptionDataSet":[` +
				list + `{}]}]}`
			check.Must(f.EncodedHeartbeat(brokerapi.Call{Session: s, MayBlock: true}, []byte(text)))
		},
		"the topics of a group that has left": func(f *fixture, s *conn) {
			var list []body.SubscriptionData
			for i := range 2000 {
				list = append(list, tag(fmt.Sprintf("%0500d", i), "*", 1))
			}
			f.sendEncoded(s, consumer("a", "G", list...))
			f.Unregister(s, "", "G")
		},
		"the retry topics of earlier heartbeats": func(f *fixture, s *conn) {
			for i := range 2000 {
				f.sendEncoded(s, consumer("a", "G", tag(fmt.Sprintf("%%RETRY%%G+%0490d", i), "*", 1)))
			}
		},
		"another's retry topics": func(f *fixture, s *conn) {
			var list []body.SubscriptionData
			for i := range 2000 {
				list = append(list, tag(fmt.Sprintf("%%RETRY%%G+%0490d", i), "*", 1))
			}
			other := new(conn)
			f.sendEncoded(s, consumer("a", "G"))
			f.sendEncoded(other, consumer("b", "G", list...))
			f.Unregister(other, "", "G")
		},
		"another's repeated tags": leftBehind(repeated(TypeTag, "x", "||x", 16<<10)),
		"another's invalid tags":  leftBehind(repeated(TypeTag, "||", "||", 16<<10)),
		"another's spaces":        leftBehind(repeated(TypeSQL, "a = 1", " ", 65<<10)),
		"another's retry filters": leftBehind(func(d *body.SubscriptionData, isLarge bool) {
			d.Topic = "%RETRY%G+" + d.Topic
			repeated(TypeTag, "x", "x", 32<<10)(d, isLarge)
		}),
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.PutGroup("G")
			f.PutGroup("H")
			before := brokertest.LiveBytes()
			act(f, new(conn))
			if kept := brokertest.LiveBytes() - before; kept > f.charged()+megabyte/2 {
				t.Errorf("the registry keeps %d bytes, and has charged %d", kept, f.charged())
			}
		})
	}
}

func TestAHeartbeatCannotGrowAMembershipBeyondTheLimit(t *testing.T) {
	shorten := func(d *body.SubscriptionData) { d.SubString = "x" }
	for name, next := range map[string]*body.HeartbeatData{
		"by subscriptions beside those that it cannot replace": consumer("a", "G",
			append(edited(large(1, "T", 1), shorten), tag("U", strings.Repeat("x", 16<<10), 1))...),
		"by a longer client id": consumer(strings.Repeat("a", MaxNameLen), "G", large(1, "T", 2)...),
	} {
		f := newFixture(t)
		s := f.join(consumer("a", "G", large(1, "T", 2)...))
		f.bytes.Memory = brokertest.Account(limits.MembershipKind, f.charged())
		t.Log(name)
		brokertest.Refused(t, f.try(s, next), code.SystemBusy, "memberships")
	}
}

func TestTrimmingKeepsTheMeaningOfASubscription(t *testing.T) {
	padding := strings.Repeat(" ", 200)
	for text, want := range map[string]string{
		"b || a": `"b || a" [a b] [97 98]`, "*": `"*" [] []`, "b||a" + padding: `"a||b " [a b] [97 98]`,
		padding: `" " [] []`, "*" + padding: `"* " [*] [42]`,
	} {
		d := trimSubscription(body.SubscriptionData{SubString: text, TagsSet: []string{"x"}, CodeSet: []int32{1}})
		prints(t, want, strconv.Quote(d.SubString), d.TagsSet, d.CodeSet)
	}
	prints(t, "0", len(trimSubscriptions([]body.SubscriptionData{tag(strings.Repeat("t", 513), "*", 1)})))
	s := check.Must(newFixture(t).ParseSubscription("T", "a = 1", strings.Repeat("t", 33), 0))
	check.Equal(t, "the type of a pull", s.Data.ExpressionType, TypeSQL)
}

func TestAnAwaitedMemberIsChargedUntilItIsGivenUp(t *testing.T) {
	f := newFixture(t)
	f.join(consumer("narrow", "G", tag("T", "x", 1)))
	alone := f.charged()
	f.Disconnect(f.join(consumer("wide", "G", tag("T", "*", 1))))
	check.Equal(t, "it is charged", f.charged() > alone, true)
	f.Clock.Advance(awaitTime)
	check.Eventually(t, "its charge ends", func() bool { return f.charged() == alone })
}

func TestLongFiltersAreStoredOnlyWithinTheOwnersShare(t *testing.T) {
	f := newFixture(t)
	const topics = 100
	f.PutGroup("G")
	var list []body.SubscriptionData
	for i := range topics {
		f.PutTopic(fmt.Sprint("T", i), 1)
		list = append(list, sql(fmt.Sprint("T", i), "a = '"+strings.Repeat("<", 4000)+"'", 1))
	}
	s := f.join(consumer("a", "G"))
	f.Meta.MaxEntries = int64(f.Store.State.TopicsAndGroups()) + 20
	for _, d := range list {
		f.beat(s, consumer("a", "G", d))
		f.Term.Drain()
		check.NoError(t, f.Term.Confirm())
	}
	if stored := f.Store.State.ExcessBytes(); stored == 0 || stored > f.Meta.MaxEntries*limits.EntryKind.Cost {
		t.Errorf("filters of %d bytes are stored, within a limit of %d entries", stored, f.Meta.MaxEntries)
	}
	prints(t, "false true", f.history("G", "T0")[0].Lost, f.history("G", "T99")[0].Lost)
	_, hasRow := f.Store.State.Filter("T99", "G")
	check.Equal(t, "the last filter has a row", hasRow, false)
}

func TestAnAnswerSubscribesToNoFurtherTopic(t *testing.T) {
	f := newFixture(t)
	s := f.join(consumer("a", "G", tag("T", "old", 1)))
	f.RefreshSubscriptions(s, "G", true)
	info := body.ConsumerRunningInfo{SubscriptionSet: []body.SubscriptionData{tag("T", "new", 2), tag("U", "*", 2)}}
	s.Events()[0].Answer(&brokerapi.EventReply{Body: fastjson.Marshal(&info)}, nil)
	prints(t, "[T=new] []", f.subscriptions("G"), f.Subscribers("U"))
}
