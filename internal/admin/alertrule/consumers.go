package alertrule

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var consumers = []Rule{
	{
		Name:     adminext.ConsumerLagging,
		Severity: Warning,
		Expr: `
			max by (cluster, consumer_group, topic)
			(rocketmq_consumer_lag_latency_milliseconds{is_system="false"}) / 1000 > 600`,
		For:     5 * time.Minute,
		Summary: "{{ $labels.consumer_group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}.",
		Format:  "%s is %s behind in %s.",
		Args:    []Arg{Milliseconds, Detail},
	},
	{
		Name:     adminext.MessagesMissed,
		Severity: Warning,
		Expr:     `sum by (cluster, consumer_group, topic, reason) (rocketmq_go_consumer_missed_messages) > 0`,
		Summary: "{{ $labels.consumer_group }} has missed messages of {{ $labels.topic }}. " +
			"Run mqadmin missedMessages.",
		Format: "%s has missed %s messages of %s (%s). See mqadmin missedMessages.",
		Args:   []Arg{Count, DetailHead, DetailTail},
		Summed: true,
	},
	{
		Name:     adminext.MessagesExpiring,
		Severity: Warning,
		Expr:     `max by (cluster, consumer_group, topic) (rocketmq_go_consumer_retention_used_ratio) > 0.75`,
		Summary:  "Messages of {{ $labels.topic }} that {{ $labels.consumer_group }} has not read will expire soon.",
		Format:   "%s has unread messages in %s that have reached %s of their retention.",
		Args:     []Arg{Detail, PercentRoundedDown},
	},
	{
		Name:     adminext.QueuesUnreadable,
		Severity: Warning,
		Expr:     `sum by (cluster, consumer_group, topic) (rocketmq_go_consumer_unreadable_messages) > 0`,
		Summary:  "{{ $labels.consumer_group }} has unread messages beyond the read queues of {{ $labels.topic }}.",
		Format:   "%s cannot read %s messages of %s, which lie beyond its read queues.",
		Args:     []Arg{Count, Detail},
		Summed:   true,
	},
	{
		Name:     adminext.SubscriptionsDiffer,
		Severity: Warning,
		Expr:     `max by (cluster, consumer_group, topic, client_ids) (rocketmq_go_consumer_narrower_members) > 0`,
		For:      5 * time.Minute,
		Summary: "Members of {{ $labels.consumer_group }} filter {{ $labels.topic }} differently, so these get " +
			"nothing or skip messages: {{ $labels.client_ids }}.",
		Format: "Members of %s filter %s differently, so these get nothing or skip messages that the others " +
			"want: %s. Give all members one filter, or each application its own group. The group's attribute " +
			"member.protection=false gives every member queues, as on Apache RocketMQ.",
		Args: []Arg{DetailHead, DetailTail},
	},
	{
		Name:     adminext.ClientIDShared,
		Severity: Warning,
		Expr:     `rocketmq_go_consumer_twins > 0`,
		For:      time.Minute,
		Summary:  "Consumers of {{ $labels.consumer_group }} at {{ $labels.addresses }} share a client id.",
		Format:   "Consumers of %s share the client id %s: %s. Give each its own instance name.",
		Args:     []Arg{QuotedDetailHead, DetailTail},
	},
	{
		Name:     adminext.OrderIgnored,
		Severity: Warning,
		Expr:     `max by (cluster, consumer_group, topic) (rocketmq_go_consumer_ignores_order) > 0`,
		Summary:  "{{ $labels.consumer_group }} reads the FIFO topic {{ $labels.topic }} without order.",
		Format:   "%s reads the FIFO topic %s without order. Run mqadmin updateSubGroup -o true.",
		Args:     []Arg{Detail},
	},
	{
		Name:     adminext.DeadLetters,
		Severity: Warning,
		Comment:  "A series begins with the first dead letter, which increase() alone would miss.",
		Expr: `
			sum by (cluster, consumer_group, topic) (
			increase(rocketmq_send_to_dlq_messages_total[10m]) > 0
			or (rocketmq_send_to_dlq_messages_total
			unless last_over_time(rocketmq_send_to_dlq_messages_total[1h] offset 10m)))`,
		Summary: "{{ $labels.consumer_group }} has new dead letters from {{ $labels.topic }}.",
		Format:  "%s has dead letters: %s are open, and %s came in the last 10 minutes.",
		Args:    []Arg{OpenDeadLetters, Count},
		Summed:  true,
	},
	{
		Name:     adminext.CompactedTopicFull,
		Severity: Warning,
		Expr:     `max by (topic) (rocketmq_go_compacted_used_ratio) > 0.8`,
		For:      5 * time.Minute,
		Summary:  "The compacted topic {{ $labels.topic }} is near its size limit, at which it refuses new keys.",
		Format:   "The compacted topic %s has %s of its size limit, at which it refuses new keys.",
		Args:     []Arg{PercentRoundedDown},
	},
	{
		Name:        adminext.TransactionUndecided,
		Severity:    Warning,
		Expr:        `max by (cluster, topic) (rocketmq_go_oldest_transaction_seconds) > 120`,
		Summary:     "{{ $labels.topic }} has a transaction that is undecided after {{ $value | humanizeDuration }}.",
		Description: "No producer is connected to answer its checks, or the answer is that the outcome is unknown.",
		Format:      "%s has a transaction that is undecided after %s. Check its producers.",
		Args:        []Arg{Seconds},
	},
	{
		Name:        adminext.TransactionsDiscarded,
		Severity:    Warning,
		Expr:        `sum by (cluster, topic) (rocketmq_go_discarded_transactions) > 0`,
		Summary:     "{{ $labels.topic }} has {{ $value }} transactions that were discarded after their last check.",
		Description: "No consumer gets them. They can be resumed until the log's retention deletes them.",
		Format:      "%s has transactions that were discarded after their last check: %s.",
		Args:        []Arg{Count},
		Summed:      true,
	},
	{
		Name:     adminext.MetricsIncomplete,
		Severity: Warning,
		Expr:     `increase(rocketmq_go_metrics_dropped_series_total[10m]) > 0`,
		Summary:  "{{ $labels.instance }} has too many topics or consumer groups to report on all of them.",
		Format:   "%s has too many topics or consumer groups to report on all of them.",
	},
}
