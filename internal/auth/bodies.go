package auth

import (
	"reflect"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// The functions of this file find the resources in the bodies of requests.

// CheckSpelling refuses a body in which a reader of exact names finds other resources than Each.
// A proxy of format level 7 is such a reader, and may be the only judge of the caller.
func (n *Needs) CheckSpelling(c *remoting.Command) error {
	resources, decoded, err := n.More(c)
	if decoded == nil || len(c.Body) == 0 {
		return err
	}
	exact := reflect.New(reflect.TypeOf(decoded).Elem()).Interface()
	if fastjson.UnmarshalExact(c.Body, exact) == nil {
		judged, _, err := n.More(&remoting.Command{Body: fastjson.Marshal(exact)})
		if err == nil && slices.Equal(judged, resources) {
			return nil
		}
	}
	return code.New(code.NoPermission, "the body spells its members otherwise than Java's client, and may have "+
		"passed a proxy that skips those; upgrade the proxies, and finish the upgrade")
}

func batchAckResources(b *body.BatchAckMessageRequestBody) (list []Resource) {
	for _, ack := range b.Acks {
		list = append(list, Topic(ack.Topic), Group(ack.ConsumerGroup))
	}
	return list
}

func heartbeatResources(b *body.HeartbeatData) (list []Resource) {
	for _, consumer := range b.ConsumerDataSet {
		list = append(list, Group(consumer.GroupName))
		for _, s := range consumer.SubscriptionDataSet {
			list = append(list, Topic(s.Topic))
		}
	}
	return list
}

func lockResources(b *body.LockBatchRequestBody) []Resource {
	list := []Resource{Group(b.ConsumerGroup)}
	for _, q := range b.MqSet {
		list = append(list, Topic(q.Topic))
	}
	return list
}

// liteResources returns the parents, because lite topics follow them.
func liteResources(b *body.LiteSubscriptionCtlRequestBody) (list []Resource) {
	for _, s := range b.SubscriptionSet {
		list = append(list, Topic(s.Topic), Group(s.Group))
	}
	return list
}

func assignmentResources(b *body.QueryAssignmentRequestBody) []Resource {
	return []Resource{Topic(b.Topic), Group(b.ConsumerGroup)}
}

func checkedGroup(b *body.CheckClientRequestBody) []Resource { return []Resource{Group(b.Group)} }

func mirrorGroup(*remoting.Command) ([]Resource, any, error) {
	return []Resource{Group(adminext.MirrorGroup)}, nil, nil
}

// topicInBody reads a body that is the name of a topic.
func topicInBody(c *remoting.Command) ([]Resource, any, error) {
	if len(c.Body) == 0 {
		return nil, nil, code.New(code.InvalidParameter, "the request names no topic")
	}
	return []Resource{Topic(string(c.Body))}, nil, nil
}

func listedTopics(b *body.CreateTopicListRequestBody) (list []Resource) {
	for _, t := range b.TopicConfigList {
		list = append(list, Topic(t.TopicName))
	}
	return list
}

func configuredGroup(g *body.SubscriptionGroupConfig) []Resource {
	return []Resource{Group(g.GroupName)}
}

func listedGroups(b *body.SubscriptionGroupList) (list []Resource) {
	for _, g := range b.GroupConfigList {
		list = append(list, Group(g.GroupName))
	}
	return list
}

func deletedTopics(b *body.TopicList) (list []Resource) {
	for _, name := range b.TopicList {
		list = append(list, Topic(name))
	}
	return list
}

func deletedGroups(b *adminext.GroupDeletion) (list []Resource) {
	for _, name := range b.Names {
		list = append(list, Group(name))
	}
	return list
}

func modeResources(b *body.SetMessageRequestModeRequestBody) []Resource {
	return []Resource{Topic(b.Topic), Group(b.ConsumerGroup)}
}

func markedGroup(m *adminext.DeadLetterMarks) []Resource {
	return []Resource{Group(m.Group)}
}

func unsubscribedGroup(u *adminext.Unsubscription) []Resource {
	return []Resource{Group(u.Group)}
}

func restoredResources(u *adminext.Restoration) []Resource {
	return []Resource{OfSubject(u.Subject)}
}

// OfSubject returns the topic or the consumer group that the subject of a deletion names.
func OfSubject(subject string) Resource {
	if group, ok := strings.CutPrefix(subject, adminext.GroupSubject); ok {
		return Group(group)
	}
	return Topic(strings.TrimPrefix(subject, adminext.TopicSubject))
}

func undoResources(u *adminext.Undo) []Resource {
	return []Resource{Topic(u.Topic), Group(u.Group)}
}
