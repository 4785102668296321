package status

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/base/pod"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

// maxAlertsOfOneName bounds the alerts in a Status, and the effects of each.
const maxAlertsOfOneName = 20

// Alert is a condition for which a rule of conf/prometheus/alerts.yml fires.
type Alert struct {
	Name     string `json:"name"` // The rule's name.
	Severity string `json:"severity"`
	// Subject is the address of a server, or the name of a broker group, consumer group or topic.
	Subject string   `json:"subject"`
	Args    []string `json:"args"`            // The values for the format. The first is the subject.
	Summary Reason   `json:"summary"`         // The rule's Format with Args.
	Remedy  Reason   `json:"remedy,omitzero"` // What a person must do. Most effects have none.
	// Effects holds further alerts that have the same cause, and MoreEffects counts those that are left out.
	Effects     []Alert `json:"effects,omitempty"`
	MoreEffects int     `json:"moreEffects,omitempty"`
	Pod         pod.Pod `json:"pod,omitzero"` // That of the subject.

	listedArgs []string // They replace Args in Status.Alerts.
	givesUp    bool     // Remedy ends with the advice to give messages up.
	isProblem  bool     // It makes the status unhealthy.
	hasNoRoom  bool     // It is about a disk that is too full for a server to start.
}

// compareUrgency puts the critical alerts first. Among equals, those that advise to give messages up come last.
func compareUrgency(a, b Alert) int {
	switch {
	case a.Severity != b.Severity || a.givesUp == b.givesUp:
		return cmp.Compare(a.Severity, b.Severity)
	case a.givesUp:
		return 1
	}
	return -1
}

// report adds the alerts to a status, each by itself and by their causes.
func (f *findings) report(st *Status) {
	st.Unchecked = f.unchecked
	st.Remarks = f.describeRemarks()
	st.CatchingUp = f.catchingUp
	slices.SortFunc(st.Unchecked, func(a, b Reason) int { return cmp.Compare(a.Text, b.Text) })
	conditions := f.merged()
	var single []cause
	for _, c := range conditions {
		if !isLostHost(c) {
			single = append(single, cause{Condition: c})
		}
	}
	st.Alerts, st.MoreAlerts = f.describe(single)
	st.Findings, st.MoreFindings = f.describe(f.byCause(conditions))
	for _, c := range f.spared {
		st.spared = append(st.spared, f.newAlert(c))
	}
	for i, a := range st.Alerts {
		if a.listedArgs != nil {
			st.Alerts[i].Args = append([]string{a.Subject}, a.listedArgs...)
		}
		if a.isProblem {
			st.Problems = append(st.Problems, a.Summary)
		}
	}
}

// MarshalJSON also lists the replicas that are catching up among the alerts, because scripts wait
// for an empty list before they restart the next replica.
func (s *Status) MarshalJSON() ([]byte, error) {
	type fields Status
	all := fields(*s)
	all.Alerts = append(slices.Clip(all.Alerts), s.spared...)
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // The caller's encoder decides that.
	err := encoder.Encode(all)
	return text.Bytes(), err
}

// describe returns the first alerts of each name, the critical ones first, and counts the others.
func (f *findings) describe(causes []cause) (alerts []Alert, more map[string]int) {
	alerts = []Alert{}
	more = map[string]int{}
	counts := map[string]int{}
	for _, c := range causes {
		counts[c.Name]++
		if counts[c.Name] > maxAlertsOfOneName {
			more[c.Name]++
			continue
		}
		alerts = append(alerts, f.withEffects(c))
	}
	slices.SortStableFunc(alerts, compareUrgency)
	return alerts, more
}

// withEffects describes a cause. A critical effect of a warning comes first, keeps its own remedy, and makes the
// whole finding critical.
func (f *findings) withEffects(c cause) Alert {
	a := f.newAlert(c.Condition)
	isWarning := a.Severity != alertrule.Critical
	slices.SortStableFunc(c.effects, func(x, y adminext.Condition) int {
		return cmp.Compare(alertrule.Named(x.Name).Severity, alertrule.Named(y.Name).Severity)
	})
	for _, effect := range c.effects[:min(len(c.effects), maxAlertsOfOneName)] {
		e := f.newAlert(effect)
		if isWarning && e.Severity == alertrule.Critical {
			a.Severity = alertrule.Critical
		} else {
			e.Remedy = Reason{}
		}
		a.Effects = append(a.Effects, e)
	}
	a.MoreEffects = len(c.effects) - len(a.Effects)
	return a
}

// merged combines what several servers say of one case. The worst cases of a name come first.
func (f *findings) merged() (list []adminext.Condition) {
	values := map[adminext.Condition]float64{}
	queues := map[adminext.Condition]int{}
	online := map[string]bool{} // By consumer group. One broker that has a member is enough.
	for _, c := range f.conditions {
		if c.Name == adminext.ConsumerLagging && !c.Offline {
			online[c.Subject] = true
		}
		key := caseOf(c)
		queues[key] = max(queues[key], c.Queues)
		if alertrule.Named(c.Name).Summed {
			values[key] += c.Value
		} else {
			values[key] = max(values[key], c.Value)
		}
	}
	for group, open := range f.openDeadLetters {
		key := adminext.Condition{Name: adminext.DeadLetters, Subject: group}
		if _, declined := f.remarks[key]; open > 0 && !declined {
			values[key] += 0
		} else if f.deadLettersComplete { // The newest ones are dealt with too.
			delete(values, key)
		}
	}
	for c, value := range values {
		c.Queues = queues[c]
		c.Value = value
		c.Offline = c.Name == adminext.ConsumerLagging && !online[c.Subject]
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

// newAlert describes a condition as its rule says.
func (f *findings) newAlert(c adminext.Condition) Alert {
	rule := alertrule.Named(c.Name)
	a := Alert{Name: c.Name, Severity: rule.Severity, Subject: c.Subject, Args: []string{c.Subject}}
	a.Pod = f.pods[c.Subject]
	values := []any{a.Pod.After(c.Subject)}
	if isLostHost(c) {
		values[0] = reasonf("host %s", strings.TrimPrefix(c.Subject, hostPrefix))
	}
	for _, arg := range rule.Args {
		text := f.argText(arg, c)
		a.Args = append(a.Args, text)
		switch arg {
		case alertrule.Sentence:
			values = append(values, Reason{Text: text})
		case alertrule.Detail:
			values = append(values, f.pods.nameReplicas(c.Subject, text))
		default:
			values = append(values, text)
		}
	}
	for _, arg := range rule.ListedArgs {
		a.listedArgs = append(a.listedArgs, f.argText(arg, c))
	}
	if c.Detail == "" && rule.GrouplessFormat != "" {
		rule.Format = rule.GrouplessFormat
		rule.Attribute = ""
		values = []any{c.Subject, f.argText(alertrule.Count, c)}
	}
	if len(f.pods) > 0 {
		rule = rule.ForPods()
	}
	if c.Offline {
		rule.Format = rule.OfflineFormat
		rule.Remedy = rule.OfflineRemedy
		rule.Next = ""
	}
	a.Summary = reasonf(cmp.Or(rule.Format, "%s has an alert that only a newer castor can describe."), values...)
	a.Remedy = f.remedy(rule, c)
	a.givesUp = f.offersLastResort(rule, c)
	a.isProblem = rule.Problem || exceedsRoom(c)
	a.hasNoRoom = c.Name == adminext.DiskAlmostFull && c.Value >= noRoomRatio
	return a
}

// noRoomRatio is the least use of a disk that is shown as 100%.
const noRoomRatio = 0.995

// exceedsRoom reports whether unread messages have passed the size at which a master refuses sends to their topic.
// Their alerts fire well before that, while a script need not wait for the consumers.
func exceedsRoom(c adminext.Condition) bool {
	measuresRoom := c.Name == adminext.BacklogFillsDisk || c.Name == adminext.KeptShareFilling
	return measuresRoom && c.Value > 1
}

// argText returns one argument for the summary of a condition.
func (f *findings) argText(arg alertrule.Arg, c adminext.Condition) string {
	head := c.Detail
	tail := ""
	if i := strings.LastIndex(c.Detail, adminext.DetailSeparator); i >= 0 { // The first part may be a client's text.
		head = c.Detail[:i]
		tail = c.Detail[i+len(adminext.DetailSeparator):]
	}
	switch arg {
	case alertrule.Detail, alertrule.Sentence:
		return c.Detail
	case alertrule.DetailHead:
		return head
	case alertrule.QuotedDetailHead:
		return strconv.Quote(head)
	case alertrule.DetailTail:
		return tail
	case alertrule.Count:
		return fmt.Sprintf("%.0f", c.Value)
	case alertrule.Percent:
		return fmt.Sprintf("%.0f%%", 100*c.Value)
	case alertrule.PercentRoundedDown:
		return fmt.Sprintf("%.0f%%", math.Floor(100*c.Value))
	case alertrule.Bytes:
		return printable.Size(int64(c.Value))
	case alertrule.Milliseconds:
		return (time.Duration(c.Value) * time.Millisecond).Round(time.Second).String()
	case alertrule.Seconds:
		return (time.Duration(c.Value) * time.Second).String()
	case alertrule.OpenDeadLetters:
		open := fmt.Sprint(f.openDeadLetters[c.Subject])
		if !f.deadLettersComplete {
			return "≥" + open
		}
		return open
	}
	return ""
}
