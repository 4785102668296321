package rpc

import (
	"strings"

	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting"
)

// hiddenName stands for a name that the caller may not know.
const hiddenName = "(hidden)"

// groupView decides what a caller sees of the progress of consumer groups. With Get on a group or on
// the cluster it sees everything. A consumer of the group sees the figures, but only its own names:
// another tenant may have used the group for other topics.
type groupView struct {
	guard   *Guard
	caller  auth.Caller
	seesAll bool
}

func (g *Guard) viewOf(r *remoting.Request) (v groupView, err error) {
	v.guard = g
	v.caller, err = g.Authenticate(r)
	v.seesAll = v.allows(auth.Cluster(g.Config().BrokerClusterName), auth.Get)
	return v, err
}

func (v *groupView) allows(res auth.Resource, actions auth.Action) bool {
	return v.guard.Access.Allows(&v.caller, res, actions)
}

func (v *groupView) inspects(group string) bool {
	return v.seesAll || v.allows(auth.Group(group), auth.Get)
}

// seesFigures honors a denial of Get.
func (v *groupView) seesFigures(group string) bool {
	if group == adminext.EveryGroup {
		return v.seesAll
	}
	return v.inspects(group) || v.allows(auth.Group(group), auth.Sub|auth.Get)
}

// topicName returns the name under which the caller sees a topic of a group.
func (v *groupView) topicName(group, topic string) string {
	_, origin := receipt.SplitTopic(group, topic)
	if topic == "" || v.inspects(group) || v.allows(auth.Topic(origin), auth.Describe) {
		return topic
	}
	return hiddenName
}

func (v *groupView) hideNames(b *adminext.Backlog) {
	if v.inspects(b.Group) {
		return
	}
	hide := func(topic *string) { *topic = v.topicName(b.Group, *topic) }
	hide(&b.Unreadable)
	for i := range b.Topics {
		hide(&b.Topics[i])
	}
	for i := range b.Queues {
		hide(&b.Queues[i].Topic)
	}
	for _, keys := range [][]adminext.StuckKey{b.StuckKeys, b.LongestKeys} {
		for i := range keys {
			hide(&keys[i].Topic)
		}
	}
	switch kind, name, _ := strings.Cut(b.Quota, ":"); {
	case kind == "Topic":
		b.Quota = "Topic:" + v.topicName(b.Group, name)
	case kind == "User" && name != v.caller.Name():
		b.Quota = "User:" + hiddenName
	}
}
