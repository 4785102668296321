package alerts

import (
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
)

type condition = adminext.Condition

// finder returns the cases of a rule.
type finder func(*view, alertrule.Rule) []condition

// rule is a row of the table of alerts that a broker evaluates.
type rule struct {
	alertrule.Rule
	find finder
}

// findersOfNow holds the rules that need more than a Gauge, but no memory.
var findersOfNow = map[string]finder{
	adminext.GroupRefusesSends: func(v *view, _ alertrule.Rule) []condition {
		acknowledging := v.series("rocketmq_go_acknowledging") // The tools heed only the master's.
		return when(len(acknowledging) > 0 && sum(acknowledging) == 0)
	},
	adminext.RetentionHeld: func(v *view, r alertrule.Rule) []condition {
		if len(aboveLimit(v, alertrule.Named(adminext.DiskAlmostFull))) == 0 {
			return nil
		}
		return above(v.series("rocketmq_go_retention_held_seconds"), r.Limit)
	},
	adminext.ColdObjectLost:      badObjects(false),
	adminext.ColdObjectArchived:  badObjects(true),
	adminext.QueuesUnreadable:    unreadableQueues,
	adminext.ConsumerLagging:     laggingConsumers,
	adminext.SubscriptionsDiffer: differingSubscriptions,
}

// findersOverTime holds the rules with a window.
var findersOverTime = map[string]finder{
	adminext.ColdStorageFailing: func(v *view, _ alertrule.Rule) []condition {
		failures := sum(v.increase("rocketmq_go_cold_store_read_failures_total", 2*time.Minute))
		return when(failures > 0 || sum(v.series("rocketmq_go_cold_store_failing")) > 0)
	},
	adminext.ColdStorageUnchecked: func(v *view, _ alertrule.Rule) []condition {
		const metric = "rocketmq_go_cold_store_unchecked_objects"
		if sum(v.delta(metric, 5*time.Minute)) < 0 {
			return nil
		}
		return above(v.series(metric), 0)
	},
	adminext.ColdStorageDamage: func(v *view, _ alertrule.Rule) []condition {
		return when(sum(v.increase("rocketmq_go_cold_store_reuploads_total", time.Hour)) > 0)
	},
	adminext.SlowSends: slowSends,
	adminext.FilterFails: func(v *view, _ alertrule.Rule) []condition {
		return aboutFirstLabel(v.increase("rocketmq_go_consumer_filter_failures_total", 10*time.Minute), 0)
	},
	// This finds only the number of new letters. The status asks the masters for the open ones, which decide.
	adminext.DeadLetters: func(v *view, _ alertrule.Rule) []condition {
		found := aboutFirstLabel(v.increase("rocketmq_send_to_dlq_messages_total", 10*time.Minute), 0)
		for i := range found {
			found[i].Detail = "" // A group has one queue for the dead letters of all its topics.
		}
		return found
	},
	adminext.MetricsIncomplete: func(v *view, _ alertrule.Rule) []condition {
		return when(sum(v.increase("rocketmq_go_metrics_dropped_series_total", 10*time.Minute)) > 0)
	},
}

// rulesOverTime have a window or a wait. rulesOfNow are evaluated only on request.
var rulesOfNow, rulesOverTime = brokerRules()

func brokerRules() (ofNow, overTime []rule) {
	for _, r := range alertrule.All() {
		switch {
		case findersOverTime[r.Name] != nil:
			overTime = append(overTime, rule{r, findersOverTime[r.Name]})
		case findersOfNow[r.Name] != nil:
			ofNow = append(ofNow, rule{r, findersOfNow[r.Name]})
		case r.Gauge != "" && r.Waits:
			overTime = append(overTime, rule{r, aboveLimit})
		case r.Gauge != "":
			ofNow = append(ofNow, rule{r, aboveLimit})
		}
	}
	return ofNow, overTime
}

// aboveLimit evaluates a rule that has a Gauge.
func aboveLimit(v *view, r alertrule.Rule) []condition {
	list := v.series(r.Gauge)
	if r.ExceptReason != "" {
		list = slices.DeleteFunc(list, func(s Series) bool { return s.Labels[len(s.Labels)-1] == r.ExceptReason })
	}
	if r.Named {
		return aboutFirstLabel(list, r.Limit)
	}
	return above(list, r.Limit)
}

// withoutDeclined removes the conditions of the consumer groups that do not raise a rule's alert.
func withoutDeclined(v *view, r alertrule.Rule, found []condition) []condition {
	if len(found) == 0 || r.Attribute == "" {
		return found
	}
	declined := map[string]bool{}
	if r.Exempts {
		for _, s := range v.series(alertrule.ExemptMetric) {
			declined[s.Labels[0]] = true
		}
	}
	for _, s := range v.series(alertrule.DeclinedMetric) {
		if s.Labels[1] == r.Name {
			declined[s.Labels[0]] = true
		}
	}
	isOfTopic := func(c condition) bool { return r.Name == adminext.QueuesUnreadable && c.Detail == "" }
	return slices.DeleteFunc(found, func(c condition) bool { return declined[c.Subject] && !isOfTopic(c) })
}

// remarks returns adminext.Conditions.Remarks.
func remarks(v *view) (found []condition) {
	for _, s := range v.series(alertrule.QuietMetric) {
		found = append(found, condition{Name: s.Labels[2], Subject: s.Labels[0], Detail: s.Labels[1], Value: s.Value})
	}
	if n := sum(v.series("rocketmq_go_consumer_pending_ages")); n > 0 {
		found = append(found, condition{Name: adminext.PendingAges, Value: n})
	}
	for _, s := range v.series(alertrule.DeclinedMetric) {
		if s.Labels[1] == adminext.DeadLetters {
			found = append(found, condition{Name: adminext.DeadLetters, Subject: s.Labels[0]})
		}
	}
	return found
}

func badObjects(archived bool) finder {
	return func(v *view, _ alertrule.Rule) []condition {
		n := sum(slices.DeleteFunc(v.series("rocketmq_go_cold_store_bad_objects"), func(s Series) bool {
			return (s.Labels[0] == "archived") != archived
		}))
		return above([]Series{{Value: n}}, 0)
	}
}

// slowSends finds a 99th percentile above a second.
func slowSends(v *view, _ alertrule.Rule) []condition {
	upTo := map[string]float64{}
	for _, s := range v.increase("rocketmq_go_put_latency_seconds", 5*time.Minute) {
		upTo[s.Labels[0]] = s.Value
	}
	return when(upTo["1"] < 0.99*upTo["+Inf"])
}

// laggingConsumers returns the lags in milliseconds.
func laggingConsumers(v *view, r alertrule.Rule) (found []condition) {
	for _, s := range v.series("rocketmq_go_consumer_overdue_seconds") {
		if s.Value > r.Limit {
			group := s.Labels[0]
			topic := s.Labels[1]
			offline := s.Labels[2] == "true"
			found = append(found, condition{Subject: group, Detail: topic, Value: 1000 * s.Value, Offline: offline})
		}
	}
	return found
}

// unreadableQueues adds the number of queues that each topic needs. Without a consumer group, the topic is the
// subject, and there is no detail.
func unreadableQueues(v *view, r alertrule.Rule) []condition {
	found := aboveLimit(v, r)
	if len(found) == 0 {
		return nil
	}
	needed := map[string]int{}
	for _, s := range v.series("rocketmq_go_topic_needed_queues") {
		needed[s.Labels[0]] = int(s.Value)
	}
	for i, c := range found {
		if c.Subject == "" {
			found[i] = condition{Subject: c.Detail, Value: c.Value}
		}
		found[i].Queues = needed[c.Detail]
	}
	return found
}

// differingSubscriptions returns the narrower members, with the number of their group's subscriptions.
func differingSubscriptions(v *view, r alertrule.Rule) []condition {
	subscriptions := map[string]float64{}
	for _, s := range v.series("rocketmq_go_consumer_subscriptions") {
		subscriptions[s.Labels[0]] = s.Value
	}
	found := aboveLimit(v, r)
	for i, c := range found {
		found[i].Value = subscriptions[c.Subject]
	}
	return found
}

// above returns a condition for each series above a limit. Its detail is the first label, if any.
func above(list []Series, limit float64) (found []condition) {
	for _, s := range list {
		if c := (condition{Value: s.Value}); s.Value > limit {
			if len(s.Labels) > 0 {
				c.Detail = s.Labels[0]
			}
			found = append(found, c)
		}
	}
	return found
}

// aboutFirstLabel returns a condition for each series above a limit. Its subject is the first label, and
// the others form the detail.
func aboutFirstLabel(list []Series, limit float64) (found []condition) {
	for _, s := range list {
		if s.Value > limit {
			detail := strings.Join(s.Labels[1:], adminext.DetailSeparator)
			found = append(found, condition{Subject: s.Labels[0], Detail: detail, Value: s.Value})
		}
	}
	return found
}

func when(holds bool) []condition {
	if holds {
		return []condition{{}}
	}
	return nil
}

func sum(list []Series) (total float64) {
	for _, s := range list {
		total += s.Value
	}
	return total
}
