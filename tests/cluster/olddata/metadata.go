package olddata

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/testcluster"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

var unusualTopic = body.TopicConfig{
	TopicName: "Unusual", ReadQueueNums: 5, WriteQueueNums: 3, Perm: 4, TopicFilterType: "SINGLE_TAG", Order: true,
	TopicSysFlag: 1 << 8,
}

// writeTopics leaves a topic without a default value, a deleted one, and one that was created
// again.
func writeTopics(g *Group, _ *State) {
	check.NoError(g.T, g.admin().PutTopic(g.T.Context(), g.Master, &unusualTopic))
	for _, topic := range []string{"Gone", "Recreated"} {
		g.fill(topic, "of the deleted topic", "its second message")
		g.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: topic}, nil)
	}
	g.fill("Recreated", "of the new topic")
}

func checkTopics(g *Group, _ *State) {
	g.everywhere("the topic", unusualTopic, func(addr string) (any, error) { return g.topicConfig(addr, "Unusual") })
	g.expectRefusal(code.TopicNotExist, code.PullMessage, testcluster.Pull(reader, "Gone", 0, 0))
	g.expect("Recreated", "of the new topic")
}

func (g *Group) topicConfig(addr, topic string) (body.TopicConfig, error) {
	config, err := g.admin().TopicConfig(g.T.Context(), addr, topic)
	if err != nil {
		return body.TopicConfig{}, err
	}
	return config.TopicConfig, nil
}

func unusualGroup() *body.SubscriptionGroupConfig {
	config := newGroupConfig("unusual")
	config.RetryMaxTimes = 3
	config.RetryQueueNums = 2
	config.ConsumeMessageOrderly = true
	config.ConsumeBroadcastEnable = false
	return config
}

var popMode = body.SetMessageRequestModeRequestBody{
	ConsumerGroup: "unusual", Topic: "Messages", Mode: "POP", PopShareQueueNum: 2,
}

// writeGroups leaves a consumer group with unusual values, a request mode and a ban, and a deleted
// group.
func writeGroups(g *Group, s *State) {
	ctx := g.T.Context()
	check.NoError(g.T, g.admin().PutGroup(ctx, g.Master, unusualGroup()))
	check.NoError(g.T, g.admin().ForbidReading(ctx, g.Master, "unusual", "Recreated"))
	if s.Level >= 2 {
		check.NoError(g.T, g.admin().SetRequestMode(ctx, g.Master, &popMode))
	}
	g.createGroup("gone")
	check.NoError(g.T, g.admin().DeleteGroup(ctx, g.Master, "gone", true))
}

func checkGroups(g *Group, s *State) {
	want := map[adminclient.Key]any{
		{Kind: adminclient.KindGroup, Name: "unusual"}: unusualGroup(),
		{Kind: adminclient.KindGroup, Name: "gone"}:    nil,
	}
	if s.Level >= 2 {
		want[adminclient.Key{Kind: adminclient.KindMode, Name: "unusual", Topic: "Messages"}] = &popMode
	}
	for key, value := range want {
		g.everywhere(fmt.Sprint(key), asJSON(value), func(addr string) (any, error) {
			all, err := g.admin().ReadConsumerSettings(g.T.Context(), adminclient.Broker{Addr: addr})
			return asJSON(all.Values[key]), err
		})
	}
	g.everywhere("the ban", true, func(addr string) (any, error) {
		all, err := g.admin().Groups(g.T.Context(), addr)
		return err == nil && all.ForbiddenTable["unusual"]["Recreated"] != 0, err
	})
}

func asJSON(value any) string { return string(check.Must(json.Marshal(value))) }

func writeOffsets(g *Group, _ *State) {
	for _, group := range []string{"ahead", "behind"} {
		g.createGroup(group)
		g.commit(group, "Messages", 2)
	}
	g.commit("ahead", "Messages", 9)
}

func checkOffsets(g *Group, _ *State) {
	g.expectOffset("ahead", "Messages", 9)
	g.expectOffset("behind", "Messages", 2)
	g.commit("behind", "Messages", 3)
}

// subscribe sends the heartbeat of a consumer with a filter.
func subscribe(g *Group) {
	g.ok(code.HeartBeat, nil, fastjson.Marshal(&body.HeartbeatData{
		ClientID: "client", ConsumerDataSet: []body.ConsumerData{{
			GroupName: "filtering", ConsumeType: "CONSUME_PASSIVELY", MessageModel: "CLUSTERING",
			ConsumeFromWhere: "CONSUME_FROM_FIRST_OFFSET", SubscriptionDataSet: []body.SubscriptionData{
				{Topic: "Prices", ExpressionType: "SQL92", SubString: "price > 5", SubVersion: 1},
			},
		}},
	}))
}

// expectFiltered pulls with the filter of the heartbeat.
func expectFiltered(g *Group) {
	h := &header.PullMessageRequest{
		ConsumerGroup: "filtering", Topic: "Prices", MaxMsgNums: 32, ExpressionType: "SQL92", SubVersion: 1,
	}
	got := testcluster.Texts(g.T, g.ok(code.PullMessage, h, nil))
	check.Equal(g.T, "the filtered messages", fmt.Sprint(got), "[dear]")
}

// writeSubscription leaves a consumer group that has a filter, and no offset.
func writeSubscription(g *Group, _ *State) {
	g.createTopic("Prices", 1)
	g.createGroup("filtering")
	subscribe(g)
	g.send("Prices", "cheap", "price", "1")
	g.send("Prices", "dear", "price", "9")
	expectFiltered(g)
}

func checkSubscription(g *Group, _ *State) {
	subscribe(g)
	expectFiltered(g)
}

// lock reports whether a client gets the lock of a queue.
func (g *Group) lock(client string) bool {
	r := g.ok(code.LockBatchMQ, nil, fastjson.Marshal(&body.LockBatchRequestBody{
		ClientID: client, ConsumerGroup: "ahead", MqSet: []body.MessageQueue{queueAt("", "Messages", 0).MessageQueue},
	}))
	return len(testcluster.Body[body.LockBatchResponseBody](g.T, r).LockOKMQSet) > 0
}

func writeLock(g *Group, s *State) {
	s.LockedMs = g.Clock.NowMs()
	check.Equal(g.T, "the queue is locked", g.lock("owner"), true)
}

func checkLock(g *Group, s *State) {
	granted := g.lock("rival")
	if age := g.Clock.Now().Sub(time.UnixMilli(s.LockedMs)); granted && age < time.Minute {
		g.T.Errorf("a rival gets a lock that was taken %v ago", age)
	}
}

// writeUsers leaves a user who may use one topic, and a deleted user who had the same rights.
func writeUsers(g *Group, _ *State) {
	g.fill("Shop", "before")
	ctx := g.T.Context()
	for _, name := range []string{"shop", "deleted"} {
		check.NoError(g.T, g.admin().CreateUser(ctx, g.Master, body.UserInfo{Username: name, Password: "pw"}))
		check.NoError(g.T, g.admin().CreateACL(ctx, g.Master, body.AclInfo{
			Subject: "User:" + name,
			Policies: []body.PolicyInfo{{Entries: []body.PolicyEntryInfo{
				{Resource: "Topic:Shop", Actions: []string{"Pub", "Sub"}, Decision: "Allow"},
				{Resource: "Group:" + reader, Actions: []string{"Sub"}, Decision: "Allow"},
			}}},
		}))
	}
	_, err := g.admin().DeleteUser(ctx, g.Master, "deleted")
	check.NoError(g.T, err)
}

func checkUsers(g *Group, _ *State) {
	as := func(name, password string) *Group {
		user := *g
		user.Client = g.As(name, password)
		return &user
	}
	shop := as("shop", "pw")
	shop.send("Shop", "after")
	shop.expect("Shop", "before", "after")
	shop.expectRefusal(code.NoPermission, code.PullMessage, testcluster.Pull(reader, "Messages", 0, 0))
	for _, stranger := range []*Group{as("shop", "wrong"), as("deleted", "pw")} {
		stranger.expectRefusal(code.NoPermission, code.PullMessage, testcluster.Pull(reader, "Shop", 0, 0))
	}
}

func writeColdLimit(g *Group, _ *State) {
	check.NoError(g.T, g.admin().SetColdReadLimit(g.T.Context(), g.Master, "behind", 12345))
}

func checkColdLimit(g *Group, _ *State) {
	g.everywhere("the limit on cold reads", 12345, func(addr string) (any, error) {
		info, err := g.admin().ColdReads(g.T.Context(), addr)
		if err != nil {
			return nil, err
		}
		return info.ConfigTable["behind"], nil
	})
}

func writeQuotas(g *Group, _ *State) {
	check.NoError(g.T, g.admin().UpdateQuotas(g.T.Context(), g.Master,
		adminext.Quota{Subject: "Topic:Shop", Limits: map[string]int64{"messagesIn": 500}},
		adminext.Quota{Subject: "User:shop", Limits: map[string]int64{"timers": 7}}))
}

func checkQuotas(g *Group, _ *State) {
	want := map[string]int64{"Topic:Shop messagesIn": 500, "User:shop timers": 7}
	g.everywhere("the quotas", want, func(addr string) (any, error) {
		quotas, err := g.admin().Quotas(g.T.Context(), addr, "")
		got := map[string]int64{}
		for _, q := range quotas {
			got[q.Subject+" "+q.Kind] = q.Limit
		}
		return got, err
	})
}

// writeSetting changes a setting of the broker group, which is in no broker's file.
func writeSetting(g *Group, _ *State) {
	_, err := g.admin().UpdateBrokerConfig(g.T.Context(), g.Master, "timerMaxDelaySec", "400000")
	check.NoError(g.T, err)
}

func checkSetting(g *Group, _ *State) {
	g.everywhere("timerMaxDelaySec", "400000", func(addr string) (any, error) {
		config, err := g.admin().BrokerConfig(g.T.Context(), addr)
		return config["timerMaxDelaySec"], err
	})
	query := fastjson.Marshal(&adminext.HistoryQuery{Subject: adminext.TopicSubject + "Gone", Limit: 10})
	var requests []string
	for _, e := range testcluster.Body[adminext.History](g.T, g.ok(code.GetHistory, nil, query)).Events {
		requests = append(requests, e.User+" "+e.Request)
	}
	check.Equal(g.T, "the history of a topic", fmt.Sprint(requests),
		"[root DELETE_TOPIC_IN_BROKER root UPDATE_AND_CREATE_TOPIC]")
}

// writeReset leaves a reset that can be undone.
func writeReset(g *Group, _ *State) {
	g.createGroup("rewound")
	g.commit("rewound", "Messages", 8)
	check.NoError(g.T, g.admin().ResetQueueOffset(g.T.Context(), queueAt(g.Master, "Messages", 0), "rewound", 1))
}

func checkReset(g *Group, _ *State) {
	g.expectOffset("rewound", "Messages", 1)
	last, err := g.admin().LastReset(g.T.Context(), g.Master, "rewound", "Messages")
	check.NoError(g.T, err)
	g.ok(code.UndoReset, nil, fastjson.Marshal(&adminext.Undo{Group: "rewound", Topic: "Messages", ID: last.ID}))
	g.expectOffset("rewound", "Messages", 8)
}

// writeDeletions leaves a restored topic, and a topic and a consumer group that can be restored.
func writeDeletions(g *Group, _ *State) {
	g.fill("Restored", "before")
	g.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "Restored"}, nil)
	g.restore(adminext.TopicSubject + "Restored")
	g.expect("Restored", "before")
	g.fill("Deleted", "read", "unread")
	g.commit("behind", "Deleted", 1)
	g.ok(code.DeleteTopicInBroker, &header.DeleteTopicRequest{Topic: "Deleted"}, nil)
	g.createGroup("deleted")
	g.commit("deleted", "Messages", 4)
	check.NoError(g.T, g.admin().DeleteGroup(g.T.Context(), g.Master, "deleted", true))
}

func checkDeletions(g *Group, _ *State) {
	g.send("Restored", "after")
	g.expect("Restored", "before", "after")
	g.expectRefusal(code.TopicNotExist, code.PullMessage, testcluster.Pull(reader, "Deleted", 0, 0))
	g.restore(adminext.TopicSubject + "Deleted")
	g.expect("Deleted", "read", "unread")
	g.expectOffset("behind", "Deleted", 1)
	g.expectOffset("deleted", "Messages", -1)
	g.restore(adminext.GroupSubject + "deleted")
	g.expectOffset("deleted", "Messages", 4)
}

// restore begins to undo the only deletion of a subject.
func (g *Group) restore(subject string) {
	g.T.Helper()
	r := g.ok(code.ListDeletions, nil, fastjson.Marshal(&adminext.DeletionQuery{Subject: subject}))
	kept := testcluster.Body[adminext.Deletions](g.T, r).Deletions
	check.Equal(g.T, "the deletions of "+subject, len(kept), 1)
	g.ok(code.UndoDeletion, nil, fastjson.Marshal(&adminext.Restoration{Subject: subject, ID: kept[0].ID}))
}

func writeUnsubscribed(g *Group, _ *State) {
	g.createGroup("finished")
	g.commit("finished", "Messages", 5)
	g.ok(code.EndSubscription, nil, fastjson.Marshal(&adminext.Unsubscription{Group: "finished", Topic: "Messages"}))
}

func checkUnsubscribed(g *Group, _ *State) {
	g.expectOffset("finished", "Messages", -1)
	g.restore(adminext.GroupSubject + "finished")
	g.expectOffset("finished", "Messages", 5)
}

// keptAttributes returns the attributes that protect a topic at a level, in order.
func keptAttributes(level format.Level) (attributes []string) {
	for text, since := range map[string]format.Level{
		"reserve.time=100": 3, "deletion.protection=true": 4, "keep.unread=true": 6, "keep.for=behind": 7,
	} {
		if level >= since {
			attributes = append(attributes, "+"+text)
		}
	}
	slices.Sort(attributes)
	return attributes
}

// writeAttributes leaves a topic that is protected in every way, with a message that a reader is
// owed. Its retention is shortened, which begins a grace period.
func writeAttributes(g *Group, s *State) {
	g.createTopic("Kept", 1, "+reserve.time=200")
	g.send("Kept", "read")
	g.send("Kept", "unread")
	g.commit("behind", "Kept", 1)
	g.createTopic("Kept", 1, keptAttributes(s.Level)...)
}

func checkAttributes(g *Group, s *State) {
	g.everywhere("the attributes", keptAttributes(s.Level), func(addr string) (any, error) {
		config, err := g.topicConfig(addr, "Kept")
		var got []string
		for name, value := range config.Attributes {
			got = append(got, "+"+name+"="+value)
		}
		slices.Sort(got)
		return got, err
	})
	g.expect("Kept", "read", "unread")
	g.expectOffset("behind", "Kept", 1)
}
