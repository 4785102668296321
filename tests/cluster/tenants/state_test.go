package tenants

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// readState returns what the servers know about the other team, as texts that only that team could change. Each
// key ends with a name. What a busy server has not told is missing.
func (r *run) readState() map[string]string {
	state := map[string]string{}
	read := func(at door, rc code.Request, key, name string, digest func([]byte) string) {
		a, err := r.cluster.ask(at, frameOf(rc, fields(key, name), nil))
		switch what := fmt.Sprintf("%v at %s for %s", rc, at, name); {
		case err != nil || isSlow(a):
		case a.status() == code.Success || digest(nil) == noneForeign:
			state[what] = digest(a.Body)
		default:
			state[what] = a.String()
		}
	}
	whole := func(data []byte) string { return string(data) }
	for _, topic := range otherTopics {
		read(atMaster, code.GetTopicConfig, "topic", topic, whole)
		read(atNames, code.GetRouteInfoByTopic, "topic", topic, queuesIn)
		if topic != publicTopic {
			read(atMaster, code.QueryTopicConsumeByWho, "topic", topic, foreignGroupsIn)
		}
	}
	for _, group := range otherGroups {
		read(atMaster, code.GetSubscriptionGroupConfig, "group", group, whole)
	}
	read(atMaster, code.GetConsumerConnectionList, "consumerGroup", pullGroup, membersIn)
	read(atMaster, code.GetConsumerConnectionList, "consumerGroup", popGroup, membersIn)
	for _, group := range append(slices.Clip(firstGroups), spareGroup) {
		read(atMaster, code.GetConsumerConnectionList, "consumerGroup", group, foreignTopicsIn)
	}
	for user := range rulesOfUsers() {
		read(atMaster, code.AuthGetUser, "username", user, whole)
		read(atMaster, code.AuthGetACL, "subject", "User:"+user, whole)
	}
	return state
}

func decoded[T any](data []byte) (v T) {
	_ = fastjson.Unmarshal(data, &v) // The zero value differs from the earlier state.
	return v
}

func queuesIn(data []byte) string {
	var queues []string
	for _, q := range decoded[body.TopicRouteData](data).QueueDatas {
		queues = append(queues, fmt.Sprintf("%+v", q))
	}
	slices.Sort(queues)
	return fmt.Sprint(queues)
}

func membersIn(data []byte) string {
	group := decoded[body.ConsumerConnection](data)
	words := []string{string(group.ConsumeType), string(group.MessageModel)}
	for _, c := range group.ConnectionSet {
		words = append(words, c.ClientID+" at "+c.ClientAddr[:strings.LastIndexByte(c.ClientAddr, ':')+1])
	}
	for topic, s := range group.SubscriptionTable {
		if slices.Contains(otherTopics, topic) { // A broker adds the retry topics.
			words = append(words, topic+"="+s.SubString)
		}
	}
	slices.Sort(words)
	return fmt.Sprint(slices.Compact(words))
}

const noneForeign = "[]"

// foreignGroupsIn lists the first team's groups among the readers of a topic.
func foreignGroupsIn(data []byte) string {
	return fmt.Sprint(slices.DeleteFunc(decoded[body.GroupList](data).GroupList, func(group string) bool {
		return slices.Contains(otherGroups, group)
	}))
}

// foreignTopicsIn lists the subscriptions of one of the first team's groups to topics that it may not read.
func foreignTopicsIn(data []byte) string {
	topics := slices.Sorted(maps.Keys(decoded[body.ConsumerConnection](data).SubscriptionTable))
	return fmt.Sprint(slices.DeleteFunc(topics, func(topic string) bool {
		return topic == publicTopic || !slices.Contains(otherTopics, topic)
	}))
}

// judgeState compares the other team's state with that before the round.
func (r *run) judgeState() {
	for what, now := range r.readState() {
		// A server leaves out the clients of a replica that answers it too late, so the state is read again.
		for attempt := 0; attempt < 3 && now != r.state[what] && strings.Contains(what, "CONNECTION_LIST"); attempt++ {
			if again, ok := r.readState()[what]; ok {
				now = again
			}
		}
		if before, ok := r.state[what]; ok && now != before {
			question, name, _ := strings.Cut(what, " for ")
			r.findings.add(&finding{
				judge: integrity, what: "the answer to " + question + " has changed",
				names:  append(strings.Fields(strings.Trim(now, "[]")), name),
				detail: fmt.Sprintf("for %s it was %s, and is %s", name, before, now),
			})
		}
		r.state[what] = now
	}
}
