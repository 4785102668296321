package applycmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// The sections of a document.
const (
	topicsSection = "topics"
	groupsSection = "consumerGroups"
	usersSection  = "users"
	quotasSection = "quotas"
)

// document is the content of a file. The names of fields are in json tags, which the types of package
// body have too. A section that the file lacks is nil.
type document struct {
	Topics map[string]topic            `json:"topics"`
	Groups map[string]consumerGroup    `json:"consumerGroups"`
	Users  map[string]user             `json:"users"`
	Quotas map[string]map[string]int64 `json:"quotas"` // By subject and kind.
}

type topic struct {
	Attributes   map[string]string `json:"attributes"`
	StaticQueues *int32            `json:"staticQueues"`
	placement                      // For every broker group of the topic, unless Placement says otherwise.

	Placement map[string]placement `json:"placement"` // By broker group.
	OrderList string               `json:"orderList"`
}

// placement is a topic's part on one broker group. What it leaves out stays as it is.
type placement struct {
	Queues      *int32  `json:"queues"` // Both of the next two.
	ReadQueues  *int32  `json:"readQueueNums"`
	WriteQueues *int32  `json:"writeQueueNums"`
	Perm        *int32  `json:"perm"`
	Order       *bool   `json:"order"`
	FilterType  *string `json:"topicFilterType"`
	SysFlag     *int32  `json:"topicSysFlag"`
}

func (p placement) applyTo(c *body.TopicConfig) {
	set(&c.ReadQueueNums, cmp.Or(p.ReadQueues, p.Queues))
	set(&c.WriteQueueNums, cmp.Or(p.WriteQueues, p.Queues))
	set(&c.Perm, p.Perm)
	set(&c.Order, p.Order)
	set(&c.TopicFilterType, p.FilterType)
	set(&c.TopicSysFlag, p.SysFlag)
}

// set copies a value that is given.
func set[T any](to, given *T) {
	if given != nil {
		*to = *given
	}
}

// consumerGroup has the defaults of its configuration for what it leaves out.
type consumerGroup struct {
	body.SubscriptionGroupConfig
	reading
	BrokerGroups map[string]localGroup `json:"brokerGroups"`
}

// localGroup is what a consumer group may have on one broker group and not on another.
type localGroup struct {
	ConsumeEnable *bool  `json:"consumeEnable"`
	BrokerID      *int64 `json:"brokerId"`
	WhenSlow      *int64 `json:"whichBrokerWhenConsumeSlowly"`
	reading
}

// reading is how a consumer group reads single topics.
type reading struct {
	Bans  []string        `json:"readBans"`
	Modes map[string]mode `json:"requestModes"`
}

type mode struct {
	Mode     body.MessageRequestMode `json:"mode"`
	PopShare int32                   `json:"popShareQueueNum"`
}

type user struct {
	PasswordEnv  string `json:"passwordEnv"`
	PasswordFile string `json:"passwordFile"`
	Super        bool   `json:"super"`
	Disabled     bool   `json:"disabled"`
	Rules        []rule `json:"rules"`
}

type rule struct {
	Resource   string   `json:"resource"`
	Actions    []string `json:"actions"`
	Decision   string   `json:"decision"`
	SourceIps  []string `json:"sourceIps"`
	PolicyType string   `json:"policyType"` // Empty means Custom.
}

// kinds returns the kinds of settings that a plan for the document must know.
func (d *document) kinds() []adminclient.Kind {
	kinds := []adminclient.Kind{adminclient.KindTopic, adminclient.KindGroup, adminclient.KindMode}
	if d.Users != nil {
		kinds = append(kinds, adminclient.KindUser, adminclient.KindRules)
	}
	if d.Quotas != nil {
		kinds = append(kinds, adminclient.KindQuota)
	}
	return kinds
}

// place names a value of a file by the keys that lead to it.
type place string

func (p place) in(key any) place { return place(fmt.Sprint(p, "\x00", key)) }

const top place = ""

// isList reports whether the text at a place has items with semicolons between them. A file may give them as a list.
func (p place) isList() bool {
	keys := strings.Split(string(p), "\x00")[1:] // The section and the name come first.
	switch {
	case len(keys) == 3:
		return keys[0] == topicsSection && keys[2] == "orderList"
	case len(keys) != 4 || keys[2] != "attributes":
		return false
	}
	known := schema.GroupAttributes
	if keys[0] == topicsSection {
		known = schema.TopicAttributes
	}
	attribute := known[keys[3]]
	return attribute.IsList()
}

// maxProblems bounds the problems that one error lists.
const maxProblems = 20

// file is a document with its origin, and with what is wrong with it.
type file struct {
	document
	path      string
	lines     map[place]int
	passwords map[string]string // By user. It lacks those whose variable is unset.
	problems  map[problem]bool
}

type problem struct {
	line int
	text string
}

// refuse records a problem of a value. If the file leaves the value out, the line is that of its entry.
func (f *file) refuse(at place, format string, args ...any) {
	for f.lines[at] == 0 && at != top {
		at = at[:strings.LastIndexByte(string(at), 0)]
	}
	f.refuseLine(f.lines[at], format, args...)
}

func (f *file) refuseLine(line int, format string, args ...any) {
	f.problems[problem{max(line, 1), fmt.Sprintf(format, args...)}] = true
}

// err lists the problems in the order of their lines.
func (f *file) err() error {
	if len(f.problems) == 0 {
		return nil
	}
	lines := []string{"nothing was changed:"}
	for i, p := range slices.SortedFunc(maps.Keys(f.problems), func(a, b problem) int {
		return cmp.Or(a.line-b.line, cmp.Compare(a.text, b.text))
	}) {
		if i == maxProblems {
			lines = append(lines, fmt.Sprintf("and %d more", len(f.problems)-i))
			break
		}
		lines = append(lines, fmt.Sprintf("%s:%d: %s", f.path, p.line, p.text))
	}
	return errors.New(printable.Text(strings.Join(lines, "\n")))
}

func sortedKeys[V any](table map[string]V) []string { return slices.Sorted(maps.Keys(table)) }
