package adminclient

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// maxAlertsOfOneName bounds the alerts in a Status.
const maxAlertsOfOneName = 20

// The severities of alerts.
const (
	SeverityWarning  = "warning"
	SeverityCritical = "critical"
)

// Alert is a condition for which a rule of conf/prometheus/alerts.yml fires.
type Alert struct {
	Name     string `json:"name"` // The rule's name.
	Severity string `json:"severity"`
	// Subject is the address of a server, or the name of a broker group, consumer group or topic.
	Subject string   `json:"subject"`
	Args    []string `json:"args"`    // The values for the format. The first is the subject.
	Summary Reason   `json:"summary"` // AlertFormats[Name] with Args.
}

// AlertFormats has the English summary of each alert by its name. The only verb is %s.
var AlertFormats = map[string]string{
	adminext.ProcessDown:             "%s is down or cannot be reached.",
	adminext.ProcessNotReady:         "%s is not ready: %s.",
	adminext.CertificateExpiring:     "The certificate that %s shows to clients ends on %s.",
	adminext.CertificateInvalid:      "The certificate that %s shows to clients is not valid: %s.",
	adminext.GroupRefusesSends:       "%s has no master, or fewer than minInSyncReplicas in sync.",
	adminext.ControllersHaveNoLeader: "The controllers %s have no leader. A failed master will not be replaced.",
	adminext.ReplicaOutOfSync:        "%s has replicas out of sync: %s.",
	adminext.SingleCopy:              "%s acknowledges messages that only its master has.",
	adminext.ReplicaSlow:             "In %s, replica %s is much slower than the others.",
	adminext.FrequentElections:       "%s has had %s elections in 15 minutes.",
	adminext.UncleanElection:         "%s may have lost acknowledged messages in an election of the last hour.",
	adminext.DiskAlmostFull:          "On %s, the disk of %s is %s full.",
	adminext.ReplicaLacksSegments:    "%s lacks %s unexpired segments. It fetches them when its disk has room.",
	adminext.RetentionHeld:           "%s cannot free its disk because of %s.",
	adminext.MessageGivenUp:          "%s has given up damaged messages: %s. See its log, and mqadmin missedMessages.",
	adminext.LogDamaged:              "The commit log of %s is damaged. Check its disk.",
	adminext.StoreUnusable:           "%s has a file that its log cannot rebuild. Its log names the file.",
	adminext.ReplicasDiffer:          "%s and another replica have derived different content from one log.",
	adminext.ColdStorageFailing:      "%s cannot use cold storage. Its log names the cause.",
	adminext.ColdObjectLost:          "%s finds objects in cold storage missing or damaged: %s.",
	adminext.ColdObjectArchived:      "%s cannot read objects that are in an archive class: %s.",
	adminext.ColdStorageUnchecked:    "%s makes no progress in checking its objects in cold storage: %s are left.",
	adminext.ColdStorageDamage:       "%s has replaced a bad object or given up damaged records in the last hour.",
	adminext.ColdRetentionDiffers:    "The retention of cold storage on %s is not its broker group's.",
	adminext.DefinitionsUnchecked:    "%s may have missed changes of users and topics: no other broker group answered.",
	adminext.DefinitionConflict:      "%s has not applied %s definitions of the cluster.",
	adminext.ColdStorageBehind:       "On %s, %s wait for their upload and cannot be deleted.",
	adminext.SlowSends:               "One in a hundred sends to %s takes over a second.",
	adminext.ConsumerLagging:         "%s is %s behind in %s.",
	adminext.MessagesMissed:          "%s has missed %s messages of %s (%s). See mqadmin missedMessages.",
	adminext.MessagesExpiring:        "%s has unread messages in %s that have reached %s of their retention.",
	adminext.QueuesUnreadable:        "%s cannot read %s messages of %s, which lie beyond its read queues.",
	adminext.SubscriptionsDiffer:     "The members of %s have %s different subscriptions.",
	adminext.ClientIDShared:          "Consumers of %s share the client id %s: %s. Give each its own instance name.",
	adminext.OrderIgnored:            "%s reads the FIFO topic %s without order. Run mqadmin updateSubGroup -o true.",
	adminext.DeadLetters:             "%s has dead letters: %s are open, and %s came in the last 10 minutes.",
	adminext.TransactionUndecided:    "%s has a transaction that is undecided after %s. Check its producers.",
	adminext.TransactionsDiscarded:   "%s has transactions that were discarded after their last check: %s.",
	adminext.CompactedTopicFull:      "The compacted topic %s has %s of its size limit, at which it refuses new keys.",
	adminext.MetricsIncomplete:       "%s has too many topics or consumer groups to report on all of them.",
	adminext.MirrorStalled:           "The mirror %s cannot copy some queues. Run castor mirror status.",
	adminext.MirrorLagging:           "The mirror of %s is %s behind.",
	adminext.MirrorLostMessages:      "Messages of %s expired before they were copied. Run castor mirror status.",
}

// criticalAlerts says whether each critical alert is a further problem of the Status. The others
// are remembered events, are normal with fixed roles, or have a problem that says more.
var criticalAlerts = map[string]bool{
	adminext.ControllersHaveNoLeader: true, adminext.RetentionHeld: true, adminext.LogDamaged: true,
	adminext.MessageGivenUp: false, adminext.MirrorLostMessages: false, adminext.SingleCopy: false,
	adminext.GroupRefusesSends: false, adminext.ColdObjectLost: false, adminext.UncleanElection: false,
	adminext.ReplicasDiffer: true, adminext.StoreUnusable: false, adminext.CertificateInvalid: true,
}

// summedAlerts count messages, of which each broker group has its own.
var summedAlerts = []string{
	adminext.DeadLetters, adminext.TransactionsDiscarded, adminext.MessagesMissed, adminext.QueuesUnreadable,
}

// report adds the findings to a status.
func (f *findings) report(st *Status) {
	st.Alerts, st.Unchecked = []Alert{}, f.unchecked
	slices.SortFunc(st.Unchecked, func(a, b Reason) int { return cmp.Compare(a.Text, b.Text) })
	counts := map[string]int{}
	for _, c := range f.merged() {
		if counts[c.Name]++; counts[c.Name] <= maxAlertsOfOneName {
			st.Alerts = append(st.Alerts, f.newAlert(c))
		}
	}
	slices.SortStableFunc(st.Alerts, func(a, b Alert) int { return cmp.Compare(a.Severity, b.Severity) })
	for _, a := range st.Alerts {
		if criticalAlerts[a.Name] {
			st.Problems = append(st.Problems, a.Summary)
		}
	}
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n <= maxAlertsOfOneName })
	for name := range counts {
		counts[name] -= maxAlertsOfOneName
	}
	st.MoreAlerts = counts
}

// merged combines what several servers say of one case. The worst cases of a name come first.
func (f *findings) merged() (list []adminext.Condition) {
	values := map[adminext.Condition]float64{}
	for _, c := range f.conditions {
		key := adminext.Condition{Name: c.Name, Subject: c.Subject, Detail: c.Detail}
		if slices.Contains(summedAlerts, c.Name) {
			values[key] += c.Value
		} else {
			values[key] = max(values[key], c.Value)
		}
	}
	for group, open := range f.openDeadLetters {
		if open > 0 {
			values[adminext.Condition{Name: adminext.DeadLetters, Subject: group}] += 0
		}
	}
	for c, value := range values {
		c.Value = value
		list = append(list, c)
	}
	slices.SortFunc(list, func(a, b adminext.Condition) int {
		if order := cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(b.Value, a.Value)); order != 0 {
			return order
		}
		return cmp.Or(strings.Compare(a.Subject, b.Subject), strings.Compare(a.Detail, b.Detail))
	})
	return list
}

func (f *findings) newAlert(c adminext.Condition) Alert {
	a := Alert{Name: c.Name, Severity: SeverityWarning, Subject: c.Subject, Args: []string{c.Subject}}
	if _, critical := criticalAlerts[c.Name]; critical {
		a.Severity = SeverityCritical
	}
	count := fmt.Sprintf("%.0f", c.Value)
	lag := (time.Duration(c.Value) * time.Millisecond).Round(time.Second).String()
	first, second := c.Detail, ""
	if i := strings.LastIndex(c.Detail, adminext.DetailSeparator); i >= 0 { // The first part may be a client's text.
		first, second = c.Detail[:i], c.Detail[i+len(adminext.DetailSeparator):]
	}
	switch c.Name {
	case adminext.ProcessNotReady, adminext.ReplicaOutOfSync, adminext.ReplicaSlow, adminext.RetentionHeld,
		adminext.CertificateExpiring, adminext.CertificateInvalid:
		a.Args = append(a.Args, c.Detail)
	case adminext.FrequentElections, adminext.MessageGivenUp, adminext.ColdObjectLost, adminext.ColdObjectArchived,
		adminext.ColdStorageUnchecked, adminext.TransactionsDiscarded, adminext.ReplicaLacksSegments,
		adminext.DefinitionConflict:
		a.Args = append(a.Args, count)
	case adminext.DiskAlmostFull:
		a.Args = append(a.Args, c.Detail, fmt.Sprintf("%.0f%%", 100*c.Value))
	case adminext.CompactedTopicFull:
		a.Args = append(a.Args, fmt.Sprintf("%.0f%%", math.Floor(100*c.Value)))
	case adminext.ColdStorageBehind:
		a.Args = append(a.Args, fmt.Sprintf("%.0f MiB", math.Ceil(c.Value/(1<<20))))
	case adminext.ConsumerLagging:
		a.Args = append(a.Args, lag, c.Detail)
	case adminext.TransactionUndecided:
		a.Args = append(a.Args, (time.Duration(c.Value) * time.Second).String())
	case adminext.MessagesMissed:
		a.Args = append(a.Args, count, first, second)
	case adminext.MessagesExpiring:
		a.Args = append(a.Args, c.Detail, fmt.Sprintf("%.0f%%", math.Floor(100*c.Value)))
	case adminext.QueuesUnreadable:
		a.Args = append(a.Args, count, c.Detail)
	case adminext.ClientIDShared:
		a.Args = append(a.Args, strconv.Quote(first), second)
	case adminext.OrderIgnored:
		a.Args = append(a.Args, c.Detail)
	case adminext.SubscriptionsDiffer:
		a.Args = append(a.Args, count)
	case adminext.MirrorLagging:
		a.Args = append(a.Args, lag)
	case adminext.DeadLetters:
		open := fmt.Sprint(f.openDeadLetters[c.Subject])
		if !f.deadLettersComplete {
			open = "≥" + open
		}
		a.Args = append(a.Args, open, count)
	}
	args := make([]any, len(a.Args))
	for i, arg := range a.Args {
		args[i] = arg
	}
	if c.Name == adminext.ProcessNotReady || c.Name == adminext.CertificateInvalid { // Its detail is a sentence.
		args[1] = Reason{Text: c.Detail}
	}
	a.Summary = reasonf(cmp.Or(AlertFormats[c.Name], "%s has an alert that only a newer castor can describe."), args...)
	return a
}
