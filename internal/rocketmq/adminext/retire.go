package adminext

import (
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
)

// Stage says how far the retirement of a group has got. Each stage includes those before it. The
// numbers are stored format.
type Stage int32

const (
	// Serving groups are not being retired.
	Serving Stage = iota
	// Draining groups are out of the producers' routes, and hand their pending messages over.
	Draining
	// Closed groups refuse sends.
	Closed
	// Hidden groups are out of the consumers' routes too, and their brokers may leave the cluster.
	Hidden
)

var stageNames = []string{"serving", "draining", "closed", "hidden"}

// String returns the word that follows "the group is".
func (s Stage) String() string {
	if s >= 0 && int(s) < len(stageNames) {
		return stageNames[s]
	}
	return fmt.Sprintf("at stage %d", int32(s))
}

// Withheld returns the permissions that the group's routes lack at this stage.
func (s Stage) Withheld() int32 {
	switch s {
	case Serving:
		return 0
	case Hidden:
		return rocketmq.PermReadWrite
	}
	return rocketmq.PermWrite
}

// Retirement is the body of SET_RETIREMENT.
type Retirement struct {
	Stage Stage `json:"stage"`
	// Heirs are the groups that may be given pending messages.
	Heirs []string `json:"heirs"`
	// IgnoredGroups and AbandonedTopics are not waited for.
	IgnoredGroups   []string `json:"ignoredGroups"`
	AbandonedTopics []string `json:"abandonedTopics"`
}

// Excuses reports whether the retirement does not wait for a debt. A discarded transaction would
// never end.
func (r *Retirement) Excuses(d Debt) bool {
	return d.Kind == DebtDiscarded || r.Ignores(d.Group) || slices.Contains(r.AbandonedTopics, d.Topic)
}

// Ignores reports whether the retirement does not wait for a consumer group.
func (r *Retirement) Ignores(group string) bool { return NamesGroup(r.IgnoredGroups, group) }

// NamesGroup reports whether a list has a consumer group, which may be given by the name under which
// a broker keeps its broadcast offsets: "GROUP@broadcast".
func NamesGroup(list []string, group string) bool {
	plain, _, _ := strings.Cut(group, "@")
	return slices.Contains(list, plain) || slices.Contains(list, group)
}

// DebtKind is a state of a message that has not reached all its consumers.
type DebtKind string

// The kinds of debt.
const (
	DebtLag          DebtKind = "lag"
	DebtUnread       DebtKind = "unread" // In a topic that has no consumer group.
	DebtRetries      DebtKind = "retries"
	DebtLeases       DebtKind = "leases"
	DebtTransactions DebtKind = "open transactions"
	DebtDiscarded    DebtKind = "discarded transactions"
	DebtTimers       DebtKind = "timers"
	DebtDelayed      DebtKind = "delayed"
	DebtDeadLetters  DebtKind = "dead letters"
	DebtInTransit    DebtKind = "in transit" // To an heir, or to the owner of a static queue.
)

// Debt counts the messages of one kind, topic and consumer group. Names that do not apply are empty.
type Debt struct {
	Kind  DebtKind `json:"kind"`
	Topic string   `json:"topic"`
	Group string   `json:"group"`
	Heir  string   `json:"heir"`
	Count int64    `json:"count"`
}

// RetirementReport is the response to GET_RETIREMENT. It describes the log of the replica that answers.
type RetirementReport struct {
	Retirement Retirement `json:"retirement"`
	Debts      []Debt     `json:"debts"` // Excused ones too. None has a count of 0.
	// Exact is set if the log did not change during the count. Otherwise a message that changed its
	// state may be missing.
	Exact bool `json:"exact"`
	// Trouble is the master's reason for not handing messages over, or empty.
	Trouble string `json:"trouble"`

	// Refusal is the reason why SET_RETIREMENT would refuse the Retirement in the request's body. A
	// request without a body, and an earlier release, leave it empty.
	Refusal string `json:"refusal"`
	// Left describes what is neither waited for nor handed over, and so leaves with the group.
	Left []string `json:"left"`
}

// LightQueues is a page of the response to LIST_LIGHT_QUEUES, whose body is empty or the previous Next.
type LightQueues struct {
	Queues []LightQueue `json:"queues"`
	Next   int64        `json:"next"` // It is 0 on the last page.
}

// LightQueue is an LMQ, or the queue of a lite topic.
type LightQueue struct {
	Name     string `json:"name"`
	Messages int64  `json:"messages"`
	// Groups are the lite groups with an offset in it. GET_ALL_CONSUMER_OFFSET lists all others.
	Groups []string `json:"groups"`
}

// Owed returns the debts that the retirement waits for.
func (r *RetirementReport) Owed() []Debt {
	return slices.DeleteFunc(slices.Clone(r.Debts), r.Retirement.Excuses)
}
