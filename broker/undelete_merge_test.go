package broker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/undelete"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

// searchHook calls a function after each search for the messages of a namesake.
type searchHook struct {
	undelete.Store
	after func()
}

func (s searchHook) SearchLog(ctx context.Context, topic string, in state.LogRanges, f func(int64) error) error {
	defer s.after()
	return s.Store.SearchLog(ctx, topic, in, f)
}

func TestRestorationAppendsNewerMessagesOnceThroughAFailover(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		g := startGroup(t, nil)
		b := popBroker{testBroker: g.master}
		b.client.ok(code.UpdateAndCreateTopic, newTopic("T", 1), nil)
		b.fill(0, "a b")
		b.commitOffset("Behind", "T", 0, 1)
		b.commitOffset("G", "T", 0, 2)
		b.commitOffset("Outdated", "T", 0, 2)
		b.client.dropTopic("T")
		b.fill(0, "x y")
		for _, group := range []string{"Behind", "G"} {
			b.equal("the namesake", b.client.bodiesFrom(group, 0), "x y")
			b.commitOffset(group, "T", 0, 1)
		}
		b.commitOffset("Outdated", "T", 0, 2)
		b.fill(3, strings.Repeat(strings.Repeat("z", 400_000)+" ", 3)) // They fill a batch of copies.
		b.undelete.Store = searchHook{b.store, b.journal.Active().End}
		b.client.call(code.UndoDeletion, nil, restorationOf(b.client.deletions(topicT)[0]))
		b.equal("the messages of the first attempt", len(b.all("T", 0)), 7)
		b.stop()
		g.replica.awaitMastership()
		b.testBroker = g.replica
		b.client.restore(topicT, 1)
		b.fill(0, "new")
		b.equal("the messages", fmt.Sprintf("%.1s", bodies(b.all("T", 0))), "[a b x y z z z n]")
		for group, want := range map[string]int64{"Behind": 1, "G": 3, "Outdated": 2} {
			b.equal("the offset of "+group, b.offset(group, "T", 0), want)
		}
	})
}

func TestNamesakesOnTwoBrokerGroupsAreReplaced(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newSharing(t, nil)
		groups := []popBroker{{testBroker: c.add("a")}, {testBroker: c.add("b")}}
		each := func(f func(popBroker)) {
			for _, b := range groups {
				f(b)
				time.Sleep(time.Second)
			}
		}
		each(func(b popBroker) { b.putTopic("T", "+reserve.time=5") })
		each(func(b popBroker) { b.fill(0, "old") })
		each(func(b popBroker) { b.purgeTopic("T") })
		each(func(b popBroker) { b.fill(0, "new") })
		each(func(b popBroker) { b.client.restore(topicT, 0) })
		each(func(b popBroker) {
			b.equal("the messages", b.client.bodiesFrom("G", 0), "old new")
			b.equal("the attribute", b.meta.Topic("T").Attributes["reserve.time"], "5")
			b.equal("conflicts", b.conflicts(), "")
		})
	})
}

func TestRunningProducerLosesNothingInADeletionAndItsUndoing(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	var acked []string
	var producer sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer producer.Wait()
	defer stop()
	sender := b.connect()
	producer.Go(func() {
		h := &header.SendMessageRequestV2{
			ProducerGroup: "p", Topic: "T", DefaultTopic: "TBW102", DefaultTopicQueueNums: 4,
		}
		for i := 0; ctx.Err() == nil; i++ {
			if sender.call(code.SendMessageV2, h, fmt.Sprint(i)).Err() == nil {
				acked = append(acked, fmt.Sprint(i))
			}
		}
	})
	awaitSends := func() {
		_, from := b.offsets.Bounds("T", 0)
		b.until("messages arrive", func() bool { _, end := b.offsets.Bounds("T", 0); return end > from+20 })
	}
	awaitSends()
	b.client.dropTopic("T")
	awaitSends()
	b.client.restore(topicT, 0)
	awaitSends()
	stop()
	producer.Wait()
	b.equal("the messages", fmt.Sprint(bodies(b.all("T", 0))), fmt.Sprint(acked))
}
