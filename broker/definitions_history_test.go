package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/kind"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// These tests concern names that are deleted more than once, or created again.

func (b *testBroker) purgeGroup(name string) {
	b.t.Helper()
	h := &header.DeleteSubscriptionGroupRequest{GroupName: name, CleanOffset: true}
	b.operator().ok(code.DeleteSubscriptionGroup, forCluster(h), nil)
}

func (b *testBroker) putGroupAt(name, topic string, offset int64) {
	b.t.Helper()
	b.operator().ok(code.UpdateAndCreateSubscriptionGroup, nil, meta.DefaultGroup(name))
	b.operator().ok(code.UpdateConsumerOffset, &header.UpdateConsumerOffsetRequest{
		ConsumerGroup: name, Topic: topic, QueueID: header.Some[int32](0), CommitOffset: header.Some(offset),
	}, nil)
}

func TestASlowAdoptionDoesNotDeleteTheNextTopicOfThatName(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.prepare("b")
		b.prepare = func(b *Broker) {
			b.kinds = slices.Clone(b.kinds)
			b.kinds[0].Owes = func(kind.Census) error { time.Sleep(time.Second); return nil }
		}
		b.start()
		b.putTopic("T", "")
		time.Sleep(2 * time.Second)
		a.purgeTopic("T")
		b.purgeTopic("T")
		b.putTopic("T", "")
		time.Sleep(3 * time.Second)
		check.Equal(t, "the new topic exists", b.meta.Topic("T") != nil, true)
	})
}

func TestDeletionSparesOffsetsBeyondLaterMessages(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		b.putTopic("T", "")
		b.client.send("T", 0, "early")
		b.putGroupAt("Idle", "T", 1)
		b.putGroupAt("Busy", "T", 1)
		time.Sleep(time.Second)
		heal := b.cutOff(a.Addr())
		a.purgeGroup("Idle")
		a.purgeGroup("Busy")
		time.Sleep(time.Second)
		b.client.send("T", 0, "late")
		b.putGroupAt("Busy", "T", 2)
		heal()
		b.until("the deletion", func() bool { return b.meta.Group("Idle") == nil })
		time.Sleep(time.Second)
		offsets := b.store.State.OffsetsOfGroup
		check.Equal(t, "offsets", fmt.Sprint(offsets("Idle"), offsets("Busy")), "[] [{Busy T 0 2}]")
		check.Equal(t, "conflicts", strings.Count(b.conflicts(), "stored after"), 1)
	})
}

func TestARepeatedDeletionReachesTheGroupThatHasKeptTheData(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.add("b")
		b.putTopic("T", "")
		b.putTopic("Other", "")
		b.putGroupAt("G", "Other", 0)
		time.Sleep(time.Second)
		heal := b.cutOff(a.Addr())
		a.purgeTopic("T")
		a.purgeGroup("G")
		time.Sleep(time.Second)
		b.client.send("T", 0, "late")
		b.client.send("%RETRY%G", 0, "late")
		heal()
		b.until("the conflicts", func() bool { return strings.Count(b.conflicts(), "stored after") == 2 })
		time.Sleep(5 * time.Second)
		b.stop()
		a.purgeTopic("T")
		a.purgeGroup("G")
		b.start()
		time.Sleep(time.Second)
		left := fmt.Sprint(b.meta.Topic("T"), b.store.State.OffsetsOfGroup("G"), b.reconciliation().Conflicts)
		check.Equal(t, "what is left", left, "<nil> [] []")
	})
}

// A tool deletes and creates names on both groups, while only one of them is at level 4. No deletion
// from before a group has joined applies to it.
func TestALateUpgradeKeepsWhatWasCreatedAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		a, b := c.add("a"), c.addOld("b")
		b.putTopic("Missed", "")
		b.client.send("Missed", 0, "the first team's")
		time.Sleep(time.Second)
		a.purgeTopic("Missed")
		a.putTopic("Missed", "")
		for _, each := range []*testBroker{a, b} {
			for _, name := range []string{"Empty", "Used"} {
				each.purgeTopic(name)
				each.putTopic(name, "")
			}
			each.purgeGroup("G")
			each.putGroupAt("G", "Used", 0)
			time.Sleep(time.Second)
		}
		b.client.send("Used", 0, "the next team's")
		check.NoError(t, b.meta.SetReadable("G", "Used", false, nil))
		c.upgrade(b)
		time.Sleep(3 * time.Second)
		check.Equal(t, "peers", fmt.Sprint(b.reconciliation().Peers), "[{a true true }]")
		check.Equal(t, "topics", fmt.Sprint(b.meta.Topic("Missed") != nil, b.meta.Topic("Empty") != nil), "true true")
		check.Equal(t, "the read ban", b.meta.Readable("G", "Used"), false)
		check.Equal(t, "conflicts", b.conflicts(), "")
	})
}

func TestReturningGroupShowsItsClientsToNoDeletedUser(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, withInner(nil))
		a, b := c.add("a"), c.add("b")
		a.operator().addUser("former", "Cluster:DefaultCluster")
		time.Sleep(time.Second)
		b.stop()
		a.operator().ok(code.AuthDeleteUser, rawHeader{"username": "former"}, nil)
		a.stop()
		b.start()
		b.login("former").refused(code.GetAllProducerInfo, nil, nil, code.ServiceNotAvailable, "has just started")
	})
}
