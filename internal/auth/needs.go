package auth

import (
	"strconv"
	"strings"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/remoting"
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
	// Browsing is set if a pull that only looks at a topic needs no right on its group. See
	// isBrowsing.
	Browsing bool
	// More finds the resources that the fields above cannot describe.
	More finder
	// Session is set if the request registers the caller, who is then reported without actions.
	Session bool
	// Lasting is set if the effect outlives the request. A revocation then closes the connection.
	Lasting bool
	// LMQs is set for a send, which also needs Pub on the LMQs that its messages name.
	LMQs bool
	// Reply is set for the reply to a request message. Checker.authorizeReply replaces the resources above.
	Reply bool
	// AnyUser is set if no rule is needed. The handler then omits or refuses what others own.
	AnyUser bool
	// Message is set if the request names a stored message, whose owner only the log knows.
	Message *MessageNeeds
}

// finder returns resources of a request. If they are in a JSON body, it also returns the decoded body.
type finder func(*remoting.Command) (_ []Resource, decoded any, _ error)

// AuthorizeRequest checks the needs of a request, apart from its Message. granted may be nil. It is
// called as by Each with what has passed, and may still refuse it.
func (c *Checker) AuthorizeRequest(
	caller *Caller, n *Needs, cmd *remoting.Command, cluster string, granted func(Resource, Action) error,
) (err error) {
	switch {
	case n.AnyUser:
		return nil
	case n.Reply:
		err = c.authorizeReply(caller, cmd, cluster)
	default:
		err = n.Each(cmd, cluster, func(res Resource, actions Action) (err error) {
			if actions != 0 {
				err = c.Authorize(caller, res, actions)
			}
			if err == nil && granted != nil {
				err = granted(res, actions)
			}
			return err
		})
	}
	if err == nil && n.LMQs {
		err = c.authorizeLMQs(caller, cmd)
	}
	return err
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
		if group := Field(c, key); !n.Browsing || !isBrowsing(c, group) {
			need(Group(group), n.Actions)
		}
	}
	if n.More != nil && err == nil {
		var resources []Resource
		resources, _, err = n.More(c)
		for _, res := range resources {
			need(res, n.Actions)
		}
	}
	if n.Session {
		need(Resource{}, 0)
	}
	return err
}

// isBrowsing reports whether a pull is the tools' look at a topic, which changes nothing of their
// group. Its only flag is rocketmq.PullSubscription, so it neither commits nor waits.
func isBrowsing(c *remoting.Command, group string) bool {
	return group == rocketmq.ToolsGroup && Field(c, "sysFlag") == strconv.Itoa(rocketmq.PullSubscription)
}

// inBody returns a Needs.More for a JSON body. T must be the type that the handler decodes.
func inBody[T any](resources func(*T) []Resource) finder {
	return func(c *remoting.Command) ([]Resource, any, error) {
		var v T
		if err := fastjson.Unmarshal(c.Body, &v); err != nil && len(c.Body) > 0 {
			return nil, nil, code.New(code.InvalidParameter, "the body of the request: %v", err)
		}
		return resources(&v), &v, nil
	}
}

// inList returns a Needs.More for an ext field with any number of names between semicolons.
func inList(key string, resource func(string) Resource) finder {
	return func(c *remoting.Command) (list []Resource, _ any, _ error) {
		for name := range strings.FieldsFuncSeq(Field(c, key), func(r rune) bool { return r == ';' }) {
			list = append(list, resource(name))
		}
		return list, nil, nil
	}
}

// onTopic needs actions on the ext field "topic", and on the groups in the given fields.
func onTopic(actions Action, groups ...string) *Needs {
	return &Needs{Actions: actions, Topic: []string{"topic"}, Groups: groups}
}

// onGroups needs actions on the groups in the given fields, and on the topic if there is one.
func onGroups(actions Action, groups ...string) *Needs {
	return &Needs{Actions: actions, Topic: []string{"topic"}, TopicOptional: true, Groups: groups}
}

// onCluster needs actions on the cluster.
func onCluster(actions Action) *Needs { return &Needs{Actions: actions, Cluster: true} }

// and adds further resources to n, and returns it.
func (n *Needs) and(more finder) *Needs {
	n.More = more
	return n
}

// on adds a stored message to n, on which the same actions are needed, and returns n.
func (n *Needs) on(m MessageNeeds) *Needs {
	m.Actions = n.Actions
	n.Message = &m
	return n
}
