package auth

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// Action is a set of operations. A rule applies to a request if their sets overlap.
type Action uint8

// The actions that rules can name.
const (
	Pub Action = 1 << iota
	Sub
	Create
	Update
	Delete
	Get
	List

	All = Pub | Sub | Create | Update | Delete | Get | List
)

// Describe is needed to read metadata such as routes and queue bounds. Unlike other sets, it is
// granted if any one of its actions is, even if another is denied.
const Describe = Pub | Sub | Get

var actionNames = []string{"Pub", "Sub", "Create", "Update", "Delete", "Get", "List"}

// ParseActions reads names of actions in any letter case.
func ParseActions(names []string) (set Action, err error) {
	for _, name := range names {
		switch i := indexFold(actionNames, name); {
		case i >= 0:
			set |= 1 << i
		case strings.EqualFold(strings.TrimSpace(name), "All"):
			set = All
		default:
			return 0, fmt.Errorf("the action %.40q is none of %s, All", name, strings.Join(actionNames, ", "))
		}
	}
	if set == 0 {
		err = fmt.Errorf("no action is given; use %s or All", strings.Join(actionNames, ", "))
	}
	return set, err
}

// Names is the inverse of ParseActions.
func (a Action) Names() (names []string) {
	if a == All {
		return []string{"All"}
	}
	for i, name := range actionNames {
		if a&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

// String joins the names of the actions with commas.
func (a Action) String() string { return strings.Join(a.Names(), ",") }

func indexFold(words []string, word string) int {
	word = strings.TrimSpace(word)
	return slices.IndexFunc(words, func(w string) bool { return strings.EqualFold(w, word) })
}

type kind uint8

const (
	anyKind kind = iota
	clusterKind
	namespaceKind
	topicKind
	groupKind
)

var kindNames = []string{"Any", "Cluster", "Namespace", "Topic", "Group"}

// maxNameLen bounds the names of users and resources.
const maxNameLen = 255

// Resource is a cluster, a topic or a consumer group.
type Resource struct {
	kind kind
	Name string
}

// Cluster returns the resource that stands for the brokers of a cluster.
func Cluster(name string) Resource { return Resource{clusterKind, name} }

// Group returns the resource of a consumer group.
func Group(name string) Resource { return Resource{groupKind, name} }

// Topic returns the resource of a topic. A retry topic belongs to its group, and the queue of a lite
// topic to its parent.
func Topic(name string) Resource {
	name = rocketmq.GoverningTopic(name)
	if message.IsRetryTopic(name) {
		return Group(rocketmq.GroupOfRetryTopic(name))
	}
	return Resource{topicKind, name}
}

// Stored returns the resource of a stored message, as rocketmq.OwnerOf tells it. A pending message belongs
// to its destination, and a retry to its group. If that group is the given one, a POP retry belongs to its
// original topic.
func Stored(v *message.View, group string) Resource {
	switch o := rocketmq.OwnerOf(string(v.Topic()), v.Properties(), group); {
	case o.Popped && o.Group == group:
		return Topic(o.Origin)
	case message.IsRetryTopic(o.Topic):
		return Group(o.Group)
	default:
		return Topic(o.Topic)
	}
}

// IsGroup reports whether the resource is a consumer group.
func (r Resource) IsGroup() bool { return r.kind == groupKind }

// ParseResource reads Type:name as the resource of a request.
func ParseResource(text string) (Resource, error) {
	r, err := splitResource(text)
	if r.kind == topicKind {
		r = Topic(r.Name)
	}
	return r, err
}

func splitResource(text string) (Resource, error) {
	kindName, name, _ := strings.Cut(strings.TrimSpace(text), ":")
	i := indexFold(kindNames, kindName)
	if i <= int(anyKind) || !validName(name) {
		return Resource{}, fmt.Errorf("the resource %.300q is not Topic:name, Group:name or Cluster:name", text)
	}
	return Resource{kind(i), name}, nil
}

func validName(name string) bool {
	return name != "" && len(name) <= maxNameLen && name == strings.TrimSpace(name) &&
		utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// String returns Type:name.
func (r Resource) String() string { return kindNames[r.kind] + ":" + clip(r.Name) }

func clip(name string) string { return name[:min(len(name), maxNameLen)] }
