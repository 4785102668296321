package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
	"github.com/castor-mq/castor/internal/base/limits"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
	"github.com/castor-mq/castor/store/state"
)

func TestDeletionByList(t *testing.T) {
	t.Parallel()
	const topics, groups = code.DeleteTopicInBrokerList, code.DeleteSubscriptionGroupList
	s := startTeams(t, map[string]string{
		"batchDeleteTopicMaxRate": "12.5", "batchDeleteSubscriptionGroupMaxRate": "0",
	})
	hasTopic := func(name string) bool {
		return s.root.call(code.GetTopicConfig, rawHeader{"topic": name}, nil).Code == 0
	}
	lists := func(rc code.Request, name string) bool {
		return strings.Contains(string(s.root.ok(rc, nil, nil).Body), name)
	}
	for _, name := range []string{"a-1", "a-2"} {
		s.a.send(name, 0, "x")
		s.a.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"`+name+`g"}`)
		s.a.ok(code.UpdateConsumerOffset,
			rawHeader{"consumerGroup": name + "g", "topic": "a-t", "queueId": "0", "commitOffset": "1"}, nil)
	}

	// One bad name refuses the whole list.
	s.a.refused(topics, nil, `{"topicList":["a-1","b-t"]}`, code.NoPermission, "Topic:b-t")
	s.a.refused(groups, nil, `{"groupNameList":["a-1g","b-g"]}`, code.NoPermission, "Group:b-g")
	many := body.TopicList{TopicList: strings.Fields(strings.Repeat("a-1 ", meta.MaxBatch+1))}
	for content, remark := range map[any]string{
		"": "The specified topic list is blank.", `{"topicList":["a-1"," "]}`: "The specified topic is blank.",
		`{"topicList":["a-1","rmq_sys_x"]}`: "conflict with system topic", "[": "the body", &many: "too many",
	} {
		s.root.refused(topics, nil, content, code.InvalidParameter, remark)
	}
	for content, remark := range map[string]string{
		"{}": "The specified group name list is blank.", "[": "the body",
		`{"groupNameList":["a-1g",""]}`: "The specified group name is blank.",
	} {
		s.root.refused(groups, nil, content, code.InvalidParameter, remark)
	}
	check.Equal(t, "kept", hasTopic("a-1") && lists(code.GetAllSubscriptionGroupConfig, "a-1g"), true)

	takesAtLeast(t, "three topics", 160*time.Millisecond, func() {
		s.a.ok(topics, nil, `{"topicList":["a-2","a-1","a-none","a-1"]}`)
	})
	check.Equal(t, "topics", fmt.Sprint(hasTopic("a-1"), hasTopic("a-2"), hasTopic("a-t")), "false false true")
	s.a.ok(groups, nil, `{"groupNameList":["a-1g"]}`)
	s.a.ok(groups, nil, `{"groupNameList":["a-2g","a-none"],"cleanOffset":true}`)
	for name, offsets := range map[string]bool{"a-1g": true, "a-2g": false} {
		check.Equal(t, name, lists(code.GetAllSubscriptionGroupConfig, name), false)
		check.Equal(t, "offsets of "+name, lists(code.GetAllConsumerOffset, name), offsets)
	}

	// A slow list delays neither other administration nor the stop at the end of the test.
	s.root.refused(code.UpdateBrokerConfig, nil, "batchDeleteTopicMaxRate=NaN", code.InvalidParameter, "0.5")
	s.root.ok(code.UpdateBrokerConfig, nil, "batchDeleteSubscriptionGroupMaxRate=0.0001")
	for _, name := range []string{"a-1g", "a-2g"} {
		s.a.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"`+name+`"}`)
	}
	for range 10 {
		s.a.post(groups, nil, `{"groupNameList":["a-1g","a-2g"]}`)
	}
	check.Eventually(t, "the first deletion", func() bool { return !lists(code.GetAllSubscriptionGroupConfig, "a-1g") })
	check.Equal(t, "the second waits", lists(code.GetAllSubscriptionGroupConfig, "a-2g"), true)
}

func TestMessagesOfADeletedParentStayOutOfTheirLMQs(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	b.client.send("U", 0, "other", multiDispatch, "%LMQ%a")
	for _, text := range []string{"first", "second"} {
		b.fill(0, "old", multiDispatch, "%LMQ%a")
		b.client.deleteTopicNamed("T")
		b.fill(0, text, multiDispatch, "%LMQ%a")
		b.want("pulled", b.client.pulled("G", "%LMQ%a"), "other "+text)
		b.restart()
	}
	b.pop("other second", popFrom("%LMQ%a"))
}

func TestOnlyTheNewestDeletionsOfUnusedNamesAreRemembered(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	changes := []state.Change{state.DeletedBefore("T", 1), state.DeletedBefore("oldest", 2)}
	for i := range 9_999 {
		changes = append(changes, state.DeletedBefore(fmt.Sprint("t", i), 3))
	}
	check.NoError(t, b.journal.Active().Commit(changes...))
	b.fill(0, "kept")
	b.client.send("U", 0, "x")
	b.client.deleteTopicNamed("U")
	for name, want := range map[string]bool{"T": true, "oldest": false, "t0": true, "U": true} {
		_, remembered := b.store.State.DeletedBefore(name)
		b.want(name, remembered, want)
	}
	b.want("pulled", b.client.pulled("G", "T"), "kept")
}

func TestFindHidesWhatWaitedForADeletedTopicFromItsSuccessor(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 2, "messageDelayLevel", "1h")
	p := b.client
	timer := p.order("timer", message.PropTimerDelaySec, "600")
	p.order("level", message.PropDelay, "1")
	p.begin("half")
	p.deleteTopicNamed("T")
	p.awaitState("timer", "T expired")
	p.order("new", message.PropTimerDelaySec, "600")
	for key, want := range map[string]string{
		"timer": "", timer.MsgID: "", "half": "", "level": "", "new": "T waiting",
	} {
		b.want(key, p.whereIs(adminext.FindRequest{Key: key}), want)
	}
}

func (p *peer) deleteGroupNamed(name string, withOffsets bool) {
	p.b.t.Helper()
	h := header.DeleteSubscriptionGroupRequest{GroupName: name, CleanOffset: withOffsets}
	p.ok(code.DeleteSubscriptionGroup, &h, nil)
}

func TestSuccessorOfADeletedGroupRepeatsNoRetry(t *testing.T) {
	t.Parallel()
	for _, v2 := range []string{"false", "true"} {
		b := startPopBroker(t, 1, "enableRetryTopicV2", v2)
		b.fill(0, "a")
		b.pop("a")
		b.awaitOffset("T", 1)
		b.skip(2 * popInvisible)
		b.client.deleteGroupNamed("G", false)
		b.ack(b.pop("a")...)
		b.client.deleteGroupNamed("G", true)
		b.commitOffset("G", "T", 0, 1)
		b.pop("")
	}
}

func TestDeletedGroupTakesOnlyItsOwnRetryTopics(t *testing.T) {
	t.Parallel()
	b := startPopBroker(t, 1)
	for _, name := range []string{"U", "V", "W", "x_T"} {
		check.NoError(t, b.meta.EnsureQueues(name, 1))
	}
	retries := strings.Fields("G G+T G_T G_gone G_U G_V G_W G_x_T GG GG_T")
	for _, name := range retries {
		check.NoError(t, b.meta.EnsureQueues(message.RetryPrefix+name, 1))
	}
	for _, group := range []string{"G", "G_U", "G_V", "G_x"} {
		b.client.ok(code.UpdateAndCreateSubscriptionGroup, nil, `{"groupName":"`+group+`"}`)
	}
	for _, topic := range []string{"T", "U", "V", "x_T", "%RETRY%G_gone"} {
		b.commitOffset("G", topic, 0, 0)
	}
	b.commitOffset("G_V", "T", 0, 0)
	remaining := func() string {
		return strings.Join(slices.DeleteFunc(slices.Clone(retries), func(name string) bool {
			return !b.meta.IsStored(message.RetryPrefix + name)
		}), " ")
	}
	b.client.deleteGroupNamed("G_V", false)
	b.client.deleteGroupNamed("G_T", true) // Its name is that of G's retries of T.
	b.want("at first", remaining(), strings.Join(retries, " "))
	b.client.deleteGroupNamed("G", true)
	b.want("in the end", remaining(), "G_U G_V G_W G_x_T GG GG_T")
}

func TestDeletedTopicsAndGroupsDoNotCountAgainstTheirOwner(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		t.Run(fmt.Sprint("by another master ", elsewhere), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				c := limitCases[limits.Metadata]
				s, _ := startLimited(t, c)
				created := 0
				for c.use(s, s.a, "a", created) {
					created++
				}
				for i := range created {
					if name := fmt.Sprint("a-", i); elsewhere {
						changes := []state.Change{state.TopicDelete(name), state.GroupDelete(name, true)}
						check.NoError(t, s.journal.Active().Commit(changes...))
					} else if i%3 == 0 {
						s.a.deleteTopicNamed(name)
					} else {
						s.a.deleteGroupNamed(name, false)
					}
				}
				if elsewhere {
					check.NoError(t, s.meta.CreateSystem()) // This broker is master again.
				}
				// Only an owner that holds nothing fits beside these.
				room := limits.Ceiling(int(s.meta.MaxEntries)) - int(s.definitions.Table.ConfigBlocks())
				for i := 0; s.store.State.TopicsAndGroups() < room-1; i++ {
					check.NoError(t, s.meta.EnsureQueues(fmt.Sprint("filler-", i), 1))
				}
				s.want("granted", c.use(s, s.a, "a", 0), true)
			})
		})
	}
}
