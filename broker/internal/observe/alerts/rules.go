package alerts

import (
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

type condition = adminext.Condition

// rule is the counterpart of a rule in alerts.yml.
type rule struct {
	name string
	// wait is the rule's "for" if its condition also occurs on a sound broker. Others show at once.
	wait time.Duration
	find func(*view) []condition
}

// rulesOfNow need no memory, so they are evaluated only on request.
var rulesOfNow = []rule{
	{name: adminext.GroupRefusesSends, find: func(v *view) []condition {
		acknowledging := v.series("rocketmq_go_acknowledging") // The tools heed only the master's.
		return when(len(acknowledging) > 0 && sum(acknowledging) == 0)
	}},
	{name: adminext.SingleCopy, find: positive("rocketmq_go_single_copy")},
	{name: adminext.ReplicaSlow, find: positive("rocketmq_go_replica_slow")},
	{name: adminext.ClockSkew, find: func(v *view) []condition {
		return above(v.series("rocketmq_go_clock_skew_seconds"), 10)
	}},
	{name: adminext.DiskAlmostFull, find: fullDisks},
	{name: adminext.ReplicaLacksSegments, find: func(v *view) []condition {
		// Disks that are equally full do not delete at the same moment.
		return above(v.series("rocketmq_go_log_lacking_segments"), 2)
	}},
	{name: adminext.RetentionHeld, find: func(v *view) []condition {
		if len(fullDisks(v)) == 0 {
			return nil
		}
		return above(v.series("rocketmq_go_retention_held_seconds"), 300)
	}},
	{name: adminext.LogDamaged, find: positive("rocketmq_go_log_damaged")},
	{name: adminext.StoreUnusable, find: positive("rocketmq_go_store_unusable")},
	{name: adminext.ReplicasDiffer, find: positive("rocketmq_go_store_differing_parts")},
	{name: adminext.DefinitionsUnchecked, find: positive("rocketmq_go_definitions_unchecked")},
	{name: adminext.DefinitionConflict, find: positive("rocketmq_go_definition_conflicts")},
	{name: adminext.ForeignBrokerGroup, find: positive("rocketmq_go_foreign_broker_groups")},
	{name: adminext.ColdObjectLost, find: badObjects(false)},
	{name: adminext.ColdObjectArchived, find: badObjects(true)},
	{name: adminext.ColdRetentionDiffers, find: positive("rocketmq_go_cold_store_settings_conflict")},
	{name: adminext.MessageGivenUp, find: positive("rocketmq_go_given_up_messages")},
	{name: adminext.ConsumerLagging, find: laggingConsumers},
	{name: adminext.MessagesMissed, find: aboutGroups("rocketmq_go_consumer_missed_messages", 0)},
	{name: adminext.MessagesExpiring, find: aboutGroups("rocketmq_go_consumer_retention_used_ratio", 0.75)},
	{name: adminext.QueuesUnreadable, find: aboutGroups("rocketmq_go_consumer_unreadable_messages", 0)},
	{name: adminext.SubscriptionsDiffer, find: aboutGroups("rocketmq_go_consumer_narrower_members", 0)},
	{name: adminext.ClientIDShared, find: aboutGroups("rocketmq_go_consumer_twins", 0)},
	{name: adminext.OrderIgnored, find: aboutGroups("rocketmq_go_consumer_ignores_order", 0)},
	{name: adminext.CompactedTopicFull, find: func(v *view) []condition {
		hasRoom := func(s Series) bool { return s.Value <= 0.8 }
		return aboutFirstLabel(slices.DeleteFunc(v.series("rocketmq_go_compacted_used_ratio"), hasRoom))
	}},
	{name: adminext.TransactionUndecided, find: func(v *view) []condition {
		isYoung := func(s Series) bool { return s.Value <= 120 }
		return aboutFirstLabel(slices.DeleteFunc(v.series("rocketmq_go_oldest_transaction_seconds"), isYoung))
	}},
	{name: adminext.TransactionsDiscarded, find: func(v *view) []condition {
		return aboutFirstLabel(v.series("rocketmq_go_discarded_transactions"))
	}},
}

// rulesOverTime have a window or a wait.
var rulesOverTime = []rule{
	{name: adminext.ColdStorageFailing, find: func(v *view) []condition {
		failures := sum(v.increase("rocketmq_go_cold_store_read_failures_total", 2*time.Minute))
		return when(failures > 0 || sum(v.series("rocketmq_go_cold_store_failing")) > 0)
	}},
	{name: adminext.ColdStorageUnchecked, wait: 10 * time.Minute, find: func(v *view) []condition {
		const metric = "rocketmq_go_cold_store_unchecked_objects"
		if sum(v.delta(metric, 5*time.Minute)) < 0 {
			return nil
		}
		return above(v.series(metric), 0)
	}},
	{name: adminext.ColdStorageDamage, find: func(v *view) []condition {
		reuploads := sum(v.increase("rocketmq_go_cold_store_reuploads_total", time.Hour))
		givenUp := sum(v.delta("rocketmq_go_cold_store_given_up_bytes", time.Hour))
		return when(reuploads > 0 || givenUp > 0)
	}},
	{name: adminext.ColdStorageBehind, wait: 15 * time.Minute, find: positive("rocketmq_go_cold_store_backlog_bytes")},
	{name: adminext.SlowSends, wait: 10 * time.Minute, find: slowSends},
	{name: adminext.DeadLetters, find: func(v *view) []condition {
		return aboutFirstLabel(v.increase("rocketmq_send_to_dlq_messages_total", 10*time.Minute))
	}},
	{name: adminext.MetricsIncomplete, find: func(v *view) []condition {
		return when(sum(v.increase("rocketmq_go_metrics_dropped_series_total", 10*time.Minute)) > 0)
	}},
}

func fullDisks(v *view) []condition {
	return above(v.series("rocketmq_go_disk_used_ratio"), adminext.MaxDiskRatio)
}

func badObjects(archived bool) func(*view) []condition {
	return func(v *view) []condition {
		n := sum(slices.DeleteFunc(v.series("rocketmq_go_cold_store_bad_objects"), func(s Series) bool {
			return (s.Labels[0] == "archived") != archived
		}))
		return above([]Series{{Value: n}}, 0)
	}
}

// slowSends finds a 99th percentile above a second.
func slowSends(v *view) []condition {
	upTo := map[string]float64{}
	for _, s := range v.increase("rocketmq_go_put_latency_seconds", 5*time.Minute) {
		upTo[s.Labels[0]] = s.Value
	}
	return when(upTo["1"] < 0.99*upTo["+Inf"])
}

// laggingConsumers returns the lags in milliseconds.
func laggingConsumers(v *view) (found []condition) {
	for _, s := range v.series("rocketmq_consumer_lag_latency_milliseconds") {
		group, topic, isSystem := s.Labels[0], s.Labels[1], s.Labels[3]
		if isSystem == "false" && s.Value > float64(adminext.MaxLag.Milliseconds()) {
			found = append(found, condition{Subject: group, Detail: topic, Value: s.Value})
		}
	}
	return found
}

// aboutGroups finds the series above a limit whose first label is a consumer group. The others form the
// detail.
func aboutGroups(metric string, limit float64) func(*view) []condition {
	return func(v *view) (found []condition) {
		for _, s := range v.series(metric) {
			if s.Value > limit {
				detail := strings.Join(s.Labels[1:], adminext.DetailSeparator)
				found = append(found, condition{Subject: s.Labels[0], Detail: detail, Value: s.Value})
			}
		}
		return found
	}
}

func positive(metric string) func(*view) []condition {
	return func(v *view) []condition { return above(v.series(metric), 0) }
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

// aboutFirstLabel returns a condition for each positive series. Its subject is the first label.
func aboutFirstLabel(list []Series) []condition {
	found := above(list, 0)
	for i, c := range found {
		found[i] = condition{Subject: c.Detail, Value: c.Value}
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
