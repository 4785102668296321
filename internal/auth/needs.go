package auth

import (
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// Needs declares the resources that a remoting request touches. The zero value refuses everything.
type Needs struct {
	// Actions are needed on every resource.
	Actions Action
	// Cluster is set if the request concerns the whole broker.
	Cluster bool
	// Topic lists the ext field that names a topic, and its aliases.
	Topic []string
	// TopicOptional is set if a request without a topic concerns only its groups.
	TopicOptional bool
	// Receipt is set if the topic may be a POP retry topic of the first group.
	Receipt bool
	// Groups lists the ext fields that name a consumer group each.
	Groups []string
	// More finds the resources that the fields above cannot describe.
	More func(*remoting.Command) ([]Resource, error)
	// Session is set if the request registers the caller, who is then reported without actions.
	Session bool
}

// Each calls check for every resource of a request, and stops at the first error. The names may
// alias the request.
func (n *Needs) Each(c *remoting.Command, cluster string, check func(Resource, Action) error) (err error) {
	if n.Actions == 0 {
		return code.New(code.NoPermission, "no permission is defined for the request code %d", c.Code)
	}
	need := func(res Resource, actions Action) {
		if actions == Pub && res.kind == groupKind { // A consumer sends to its own retry topic.
			actions = Sub
		}
		if err == nil {
			err = check(res, actions)
		}
	}
	if n.Cluster {
		need(Cluster(cluster), n.Actions)
	}
	topic := Field(c, n.Topic...)
	topicOmitted := topic == "" && n.TopicOptional
	if n.Topic != nil && !topicOmitted {
		if n.Receipt {
			_, topic = receipt.SplitTopic(Field(c, n.Groups[0]), topic)
		}
		need(Topic(topic), n.Actions)
	}
	for _, key := range n.Groups {
		need(Group(Field(c, key)), n.Actions)
	}
	if n.More != nil && err == nil {
		var resources []Resource
		resources, err = n.More(c)
		for _, res := range resources {
			need(res, n.Actions)
		}
	}
	if n.Session {
		need(Resource{}, 0)
	}
	return err
}

// InBody returns a Needs.More for a JSON body. T must be the type that the handler decodes.
func InBody[T any](resources func(*T) []Resource) func(*remoting.Command) ([]Resource, error) {
	return func(c *remoting.Command) ([]Resource, error) {
		var v T
		if err := fastjson.Unmarshal(c.Body, &v); err != nil && len(c.Body) > 0 {
			return nil, code.New(code.InvalidParameter, "the body of the request: %v", err)
		}
		return resources(&v), nil
	}
}

// InList returns a Needs.More for an ext field with any number of names between semicolons.
func InList(key string, resource func(string) Resource) func(*remoting.Command) ([]Resource, error) {
	return func(c *remoting.Command) (list []Resource, _ error) {
		for name := range strings.FieldsFuncSeq(Field(c, key), func(r rune) bool { return r == ';' }) {
			list = append(list, resource(name))
		}
		return list, nil
	}
}

// OnTopic needs actions on the ext field "topic", and on the groups in the given fields.
func OnTopic(actions Action, groups ...string) Needs {
	return Needs{Actions: actions, Topic: []string{"topic"}, Groups: groups}
}

// OnGroups needs actions on the groups in the given fields, and on the topic if there is one.
func OnGroups(actions Action, groups ...string) Needs {
	return Needs{Actions: actions, Topic: []string{"topic"}, TopicOptional: true, Groups: groups}
}

// The needs of the requests of producers and consumers.
var (
	SendNeeds       = Needs{Actions: Pub, Topic: []string{"b", "topic"}}
	ConsumeNeeds    = OnTopic(Sub, "consumerGroup")
	AckNeeds        = Needs{Actions: Sub, Topic: []string{"topic"}, Groups: []string{"consumerGroup"}, Receipt: true}
	BatchAckNeeds   = Needs{Actions: Sub, More: InBody(batchAckResources)}
	HeartbeatNeeds  = Needs{Actions: Sub, More: InBody(heartbeatResources), Session: true}
	UnregisterNeeds = Needs{Actions: Sub, More: InList("consumerGroup", Group)}
	LockNeeds       = Needs{Actions: Sub, More: InBody(lockResources)}
	AssignmentNeeds = Needs{Actions: Sub, More: InBody(func(b *body.QueryAssignmentRequestBody) []Resource {
		return []Resource{Topic(b.Topic), Group(b.ConsumerGroup)}
	})}
	CheckConfigNeeds = Needs{Actions: Sub, More: InBody(func(b *body.CheckClientRequestBody) []Resource {
		return []Resource{Group(b.Group)}
	})}
)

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

// LiteSubscriptionNeeds are the needs of LITE_SUBSCRIPTION_CTL. Lite topics follow their parent.
var LiteSubscriptionNeeds = Needs{Actions: Sub, More: InBody(liteResources)}

func liteResources(b *body.LiteSubscriptionCtlRequestBody) (list []Resource) {
	for _, s := range b.SubscriptionSet {
		list = append(list, Topic(s.Topic), Group(s.Group))
	}
	return list
}
