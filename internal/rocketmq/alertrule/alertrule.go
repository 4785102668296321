// Package alertrule is the table of alerts. Brokers evaluate their rules by it, and castor status and the
// console describe their alerts by it. conf/prometheus/alerts.yml and the table in
// docs/operate/monitoring.md are generated from it.
//
// An alert means that a person must act, and it ends when its cause does. docs/internals/architecture.md
// has the steps to add one.
package alertrule

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// ExemptMetric has a series for each consumer group that the rules with Exempts leave out.
	ExemptMetric = "rocketmq_go_consumer_exempt"
	// DeclinedMetric has a series for each consumer group and further alert that it does not raise.
	DeclinedMetric = "rocketmq_go_consumer_declined_alert"
	// QuietMetric counts the messages that the status mentions without an alert.
	QuietMetric = "rocketmq_go_consumer_quiet_messages"
)

// MaxCatchUp is how long a replica that gains on its master's log raises no alert.
const MaxCatchUp = 15 * time.Minute

// SlowKey is in the status of a master for each replica that it keeps out of the SyncStateSet for its slowness.
func SlowKey(replica int64) string { return "replicaSlow." + strconv.FormatInt(replica, 10) }

// GainingKey is in the status of a master for each replica that is spared in this way.
func GainingKey(replica int64) string { return "replicaGaining." + strconv.FormatInt(replica, 10) }

// The severities of alerts.
const (
	Warning  = "warning"
	Critical = "critical"
)

// Rule defines one alert.
type Rule struct {
	Name     string
	Severity string

	// Comment precedes the rule in alerts.yml. Expr is in PromQL, with $gauge and $limit in place of those
	// fields. Both may have several lines, whose indentation is ignored.
	Comment, Expr string
	// Gauge is set if the rule holds for each series of that metric of a broker that is above Limit.
	Gauge string
	Limit float64
	// ExceptReason leaves out the series of Gauge whose last label, which is named reason, has this value.
	ExceptReason string
	// Named means that the first label of Gauge is the subject, and that the others form the detail.
	// Otherwise the broker is the subject, and the first label is the detail.
	Named bool
	// Exempts means that the subject is a consumer group, which raises nothing while it is exempt.
	Exempts bool
	// Attribute is that by which a consumer group declines the alert.
	Attribute string
	// For is how long Expr must hold before Prometheus fires the alert. Waits means that a broker waits
	// as long, because the condition also occurs on a sound one. Other rules show in the status at once.
	For   time.Duration
	Waits bool
	// Summary is the template of Prometheus's annotation.
	Summary string

	// Format is the English sentence in the status. Its only verb is %s. The first one takes the
	// subject of the condition, and the others take Args.
	Format string
	Args   []Arg
	// ListedArgs replaces Args in the list "alerts" of the JSON, whose readers rely on their positions.
	ListedArgs []Arg
	// GrouplessFormat takes the subject and the Count, for a case that concerns no consumer group. Such
	// a case has no detail, and cannot be declined.
	GrouplessFormat string
	// Problem means that the alert makes the status unhealthy. Critical alerts lack it if they are
	// remembered events, are normal with fixed roles, or come with a problem that says more.
	Problem bool
	// Summed means that the values from several brokers are added, because they count messages of
	// which each broker group has its own. Otherwise the status shows the highest value.
	Summed bool
	// Causes names the alerts of which this one is an effect, if they have its subject. With the rule's
	// own name, the worst case of a subject stands for its others.
	Causes []string
	// Shared means that the cases with one detail have one cause, whichever servers report them.
	Shared bool

	// Meaning says in Markdown what has happened. Remedy says in plain text what a person must do, and See
	// has the pages that say more, relative to docs/operate. A remedy names at least one command of
	// castor, in backquotes.
	Meaning, Remedy string
	See             []string
	// Next is the step for the last line of the status, if the remedy begins with a command or is a rescue. It has
	// commands of Remedy, and gives the condition of each that can lose messages. Only one of its sentences applies.
	Next string
	// Operands has the placeholders of Remedy for the subject, and for the head and the tail of the detail. If it is
	// nil, they are GROUP and TOPIC. ADDRESS also stands for the subject. Package status finds further names, and
	// leaves out a sentence whose placeholder has no name in the case at hand.
	Operands []string
	// These replace Format and Remedy for a consumer group that is offline, if they are set.
	OfflineFormat, OfflineRemedy string
	// LastResort is the advice that gives up the messages of a consumer group in a topic. It comes after all other
	// advice, and the status shows it only if MayGiveUp allows that. With an OfflineRemedy, it follows only that one.
	LastResort string
	// PodRemedy replaces Remedy in Kubernetes, if it is set.
	PodRemedy string
}

// podLabels names a scraped pod and its node, as far as the series has those labels.
const podLabels = "{{ or $labels.pod $labels.instance }}{{ with $labels.node }} on {{ . }}{{ end }}"

// ForPods returns the rule in the words for a cluster in Kubernetes.
func (r Rule) ForPods() Rule {
	if r.PodRemedy != "" {
		r.Remedy = r.PodRemedy
		r.Next = ""
	}
	r.Summary = strings.ReplaceAll(r.Summary, "{{ $labels.instance }}", podLabels)
	return r
}

// PromQL returns the expression for Prometheus.
func (r Rule) PromQL() string {
	gauge := r.Gauge
	if r.ExceptReason != "" {
		gauge += "{reason!=" + strconv.Quote(r.ExceptReason) + "}"
	}
	limit := strconv.FormatFloat(r.Limit, 'f', -1, 64)
	expr := strings.NewReplacer("$gauge", gauge, "$limit", limit).Replace(r.Expr)
	if r.Attribute != "" {
		expr = "(" + strings.TrimSpace(expr) + ")\nunless on (cluster, consumer_group) " +
			DeclinedMetric + "{alert=" + strconv.Quote(r.Name) + "}"
	}
	if r.Exempts {
		expr += "\nunless on (cluster, consumer_group) " + ExemptMetric
	}
	return expr
}

// Advice returns the remedy, how to decline the alert, and the last resort.
func (r Rule) Advice() string {
	advice := r.Remedy
	if r.Attribute != "" {
		advice += " If this is intended, run `" + r.DeclineCommand() + "`."
	}
	return advice + r.ConditionalLastResort()
}

// ConcernsConsumerGroup reports whether the subject of a condition is a consumer group.
func ConcernsConsumerGroup(c adminext.Condition) bool {
	if c.Name == adminext.QueuesUnreadable {
		return c.Detail != "" // Otherwise the subject is a topic.
	}
	return Named(c.Name).Attribute != "" || c.Name == adminext.DeletionPending
}

// Arg says which part of an adminext.Condition fills a verb of a Format, and in which form.
type Arg int

// The arguments of formats.
const (
	Detail             Arg = iota // The detail as it is.
	Sentence                      // The detail is a sentence, which the console translates.
	DetailHead                    // The detail before its last separator.
	QuotedDetailHead              // The same in quotes, for text that a client has chosen.
	DetailTail                    // The detail after its last separator.
	Count                         // The value as a whole number.
	Percent                       // The value is a ratio, shown as the nearest percentage.
	PercentRoundedDown            // The same, but 100% only when the limit is reached.
	Bytes                         // The value is in bytes, shown in MiB.
	Milliseconds                  // The value is in milliseconds, shown as a duration.
	Seconds                       // The value is in seconds, shown as a duration.
	OpenDeadLetters               // The number of the subject's open dead letters.
)

// Group is a group of rules in alerts.yml.
type Group struct {
	Name  string
	Rules []Rule
}

// Groups holds every rule, in the order of alerts.yml.
var Groups = []Group{
	{"castor-availability", availability},
	{"castor-storage", slices.Concat(storage, histories)},
	{"castor-consumers", consumers},
	{"castor-mirror", mirror},
}

// Declinable holds the rules that have an Attribute.
var Declinable = slices.DeleteFunc(All(), func(r Rule) bool { return r.Attribute == "" })

var byName = index()

func index() map[string]Rule {
	rules := map[string]Rule{}
	for _, r := range All() {
		rules[r.Name] = r
	}
	return rules
}

// All returns the rules of all groups.
func All() (rules []Rule) {
	for _, g := range Groups {
		rules = append(rules, g.Rules...)
	}
	return rules
}

// Named returns the rule of an alert. For a name that only a newer server knows, it returns a warning
// without a Format.
func Named(name string) Rule {
	if r, ok := byName[name]; ok {
		return r
	}
	return Rule{Name: name, Severity: Warning}
}

// DeclineCommand returns the command by which a consumer group declines the alert of a rule with an Attribute.
func (r Rule) DeclineCommand() string {
	return cmdline.Build("castor consumer update GROUP -attribute %s=false", r.Attribute).String()
}
