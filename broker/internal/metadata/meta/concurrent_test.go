package meta_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/state"
)

// held is a master whose log confirms nothing until it is released.
type held struct {
	*brokertest.Broker
	t        *testing.T
	outcomes []chan error
}

func whileHeld(t *testing.T, keys map[string]string, test func(*testing.T, *held)) {
	synctest.Test(t, func(t *testing.T) {
		h := &held{Broker: brokertest.New(t, keys), t: t}
		h.Start()
		h.Hold()
		test(t, h)
	})
}

// begin runs a change until it waits.
func (h *held) begin(change func() error) {
	outcome := make(chan error, 1)
	h.outcomes = append(h.outcomes, outcome)
	go func() { outcome <- change() }()
	synctest.Wait()
}

func (h *held) update(topic string, attributes map[string]string) {
	h.begin(func() error {
		return h.Meta.UpdateTopics([]body.TopicConfig{{
			TopicName: topic, ReadQueueNums: 1, WriteQueueNums: 1, Perm: rocketmq.PermReadWrite, Attributes: attributes,
		}})
	})
}

func (h *held) prepare(groups ...string) (list []*meta.Consumer) {
	for _, g := range groups {
		list = append(list, &meta.Consumer{Group: g})
	}
	h.begin(func() error { return h.Meta.PrepareConsumers(limits.Owner{User: groups[0]}, list) })
	return list
}

func (h *held) finish() {
	h.Release()
	for _, outcome := range h.outcomes {
		check.NoError(h.t, <-outcome)
	}
	h.outcomes = nil
}

func TestChangesOfOtherNamesWaitTogetherAndUnseen(t *testing.T) {
	whileHeld(t, nil, func(t *testing.T, h *held) {
		h.update("a", nil)
		h.update("c", nil)
		h.prepare("g", "g")
		h.prepare("g")
		check.Equal(t, "records that wait", h.Store.Waiting(), 3)
		check.Equal(t, "something is shown", h.Meta.Topic("a") != nil || h.Meta.Group("g") != nil, false)
		for _, outcome := range h.outcomes {
			check.Equal(t, "answers", len(outcome), 0)
		}
		end, names := h.Store.Log.Appended(), h.Definitions.Table.Names()
		h.finish()
		check.Equal(t, "the log's end after the second creation of a group", h.Store.Log.Appended(), end)
		check.Equal(t, "new names: two topics and one id of the cluster", h.Definitions.Table.Names()-names, 3)
	})
}

func TestChangesOfOneNameSeeEachOther(t *testing.T) {
	whileHeld(t, nil, func(t *testing.T, h *held) {
		h.update("a", map[string]string{"+message.type": "FIFO"})
		h.update("a", map[string]string{"+deletion.protection": "false"})
		h.update("c", map[string]string{"+message.type": "FIFO"})
		h.begin(func() error { return h.Meta.DeleteTopic("c", meta.Cluster) })
		h.update("c", nil)
		h.finish()
		check.Equal(t, "attributes after two updates", len(h.Meta.Topic("a").Attributes), 2)
		check.Equal(t, "attributes after a deletion", len(h.Meta.Topic("c").Attributes), 0)
	})
}

func TestLimitCountsUnconfirmedCreations(t *testing.T) {
	for _, prefix := range []string{"g", "%LMQ%g"} {
		keys := map[string]string{"enableLmq": "true", "enableMultiDispatch": "true"}
		whileHeld(t, keys, func(t *testing.T, h *held) {
			before := h.Store.State.TopicsAndGroups()
			h.Meta.MaxEntries = int64(before) + 40
			for i := range 20 {
				var groups []string
				for n := range 10 {
					groups = append(groups, fmt.Sprint(prefix, i, "-", n))
				}
				h.prepare(groups...)
			}
			h.finish()
			if n := h.Store.State.TopicsAndGroups(); n < before+20 || n > limits.Ceiling(before+40) {
				t.Errorf("%s: %d topics and groups, from %d and with a limit of %d", prefix, n, before, before+40)
			}
		})
	}
}

func TestEndOfATermDiscardsItsCreations(t *testing.T) {
	whileHeld(t, nil, func(t *testing.T, h *held) {
		h.Meta.MaxNames = int64(h.Definitions.Table.Names()) + 4
		h.prepare("g", "h")
		check.Equal(t, "a name beyond the limit is refused", h.prepare("i")[0].Refusal != nil, true)
		h.Demote()
		check.Equal(t, "the creation fails", <-h.outcomes[0] != nil, true)
		h.outcomes = nil
		h.Start()
		list := h.prepare("i")
		h.finish()
		check.NoError(t, list[0].Refusal)
	})
}

func TestDeletionDelaysOnlyChangesOfItsNames(t *testing.T) {
	whileHeld(t, nil, func(t *testing.T, h *held) {
		for _, topic := range []string{"a", "c", "read"} {
			h.update(topic, nil)
		}
		h.prepare("app", "app_1", "reader", "shop_1", "shop_2")
		h.finish()
		h.Commit(state.OffsetPut("reader", "read", 0, 0), state.OffsetPut("idle", "a", 0, 0),
			state.OffsetPut("idle", "c", 0, 0))
		h.Hold()
		waits := func(what string, want int, change func() error) {
			before := h.Store.Waiting()
			h.begin(change)
			check.Equal(t, "records of "+what, h.Store.Waiting()-before, want)
		}
		topic := func(name string) func() error {
			return func() error { return h.Meta.DeleteTopic(name, meta.Cluster) }
		}
		group := func(name string) func() error {
			return func() error { return h.Meta.DeleteGroup(name, true, meta.Cluster) }
		}
		waits("a deletion", 1, topic("a"))
		waits("another topic's deletion", 1, topic("c"))
		waits("a group's deletion", 1, group("shop_1"))
		waits("the deletion of a group with the same stem", 1, group("shop_2"))
		waits("the deletion of a reader", 1, group("reader"))
		waits("the deletion of what it reads", 0, topic("read"))
		waits("the deletion of a stem", 1, group("app"))
		waits("the deletion of a group that can share its retry topics", 0, group("app_1"))
		before := h.Store.Waiting()
		h.update("new", nil)
		h.update("a", nil)
		check.Equal(t, "records of two creations", h.Store.Waiting()-before, 1)
		for _, name := range []string{"a", "c"} {
			check.Equal(t, name+" is closed to sends", h.Meta.TopicForSend(name) == nil, true)
		}
		h.finish()
		check.Equal(t, "the recreated topic takes sends", h.Meta.TopicForSend("a") != nil, true)
		check.Equal(t, "something is left", h.Meta.Topic("read") != nil || h.Meta.Group("app_1") != nil, false)
	})
}
