package alertrule

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/usage"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

const (
	unsubscribe = "If it no longer reads the topic, run `castor consumer unsubscribe GROUP -topic TOPIC`."
	giveUp      = "If the consumer group is no longer used, run `castor consumer delete GROUP`. " + unsubscribe
)

var consumers = []Rule{
	{
		Name:      adminext.ConsumerLagging,
		Attribute: schema.AlertsLagging,
		Severity:  Warning,
		Expr:      `max by (cluster, consumer_group, topic) (rocketmq_go_consumer_overdue_seconds) > $limit`,
		Limit:     adminext.MaxLag.Seconds(),
		For:       5 * time.Minute,
		Summary: "{{ $labels.consumer_group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}." +
			"{{ if printf `rocketmq_go_consumer_overdue_seconds{consumer_group=%q, offline='true'}` " +
			"$labels.consumer_group | query }} It is offline.{{ end }}",
		OfflineFormat: "%s is offline, and is %s behind in %s.",
		OfflineRemedy: "Start the consumers.",
		LastResort:    giveUp,
		Format:        "%s is %s behind in %s.",
		Args:          []Arg{Milliseconds, Detail},
		Causes:        []string{adminext.QueuesUnread, adminext.ConsumerLagging},
		Exempts:       true,
		Meaning:       "A consumer group is [over 10 minutes behind](#which-lag-raises-an-alert).",
		Remedy: "`castor consumer show GROUP` says why, and prints a command where one helps. Otherwise repair " +
			"the slow consumer, or add consumers.",
		Next: "run `castor consumer show GROUP`.",
		See:  []string{"console.md#find-the-slow-consumer"},
	},
	{
		Name:      adminext.QueuesUnread,
		Attribute: schema.AlertsUnread,
		Severity:  Warning,
		Expr:      `sum by (cluster, consumer_group, topic) ($gauge) > $limit`,
		Gauge:     "rocketmq_go_consumer_unread_messages",
		Named:     true,
		For:       5 * time.Minute,
		Summary:   "No member of {{ $labels.consumer_group }} reads some queues of {{ $labels.topic }}.",
		Format:    "%s has %s messages in queues of %s that none of its members reads.",
		Args:      []Arg{Count, Detail},
		Summed:    true,
		Exempts:   true,
		Causes:    []string{adminext.QueuesUnread},
		Meaning:   "A consumer group is online, but messages have waited 10 minutes in queues that no member reads.",
		Remedy: "Give all members the same topics, start the missing ones, and restart those that do not " +
			"pull. Run `castor consumer show GROUP` for the members and their queues.",
		Next:       "run `castor consumer show GROUP`.",
		LastResort: unsubscribe,
	},
	{
		Name:      adminext.MessagesMissed,
		Attribute: schema.AlertsMissed,
		Severity:  Warning,
		Comment:   "A reset is left out, because a person has ordered it.",
		Expr:      `sum by (cluster, consumer_group, topic, reason) ($gauge) > $limit`,
		Gauge:     "rocketmq_go_consumer_missed_messages",
		Named:     true,
		Summary: "{{ $labels.consumer_group }} has missed messages of {{ $labels.topic }}. " +
			"Run castor missed list.",
		Format:       "%s has missed %s messages of %s (%s).",
		Args:         []Arg{Count, DetailHead, DetailTail},
		Summed:       true,
		Exempts:      true,
		ExceptReason: string(adminext.Reset),
		Causes:       []string{adminext.MessagesMissed},
		Meaning:      "A consumer group has missed messages.",
		Remedy: "List the messages with `castor missed list GROUP`. If a member's filter has skipped them, deliver " +
			"them with `castor missed resend GROUP`. Otherwise accept the loss with `castor missed dismiss " +
			"GROUP`.",
		Next:       "run `castor missed list GROUP`.",
		LastResort: giveUp,
		See:        []string{"find.md#missed-messages"},
	},
	{
		Name:      adminext.MessagesExpiring,
		Attribute: schema.AlertsExpiring,
		Severity:  Warning,
		Expr:      `max by (cluster, consumer_group, topic) ($gauge) > $limit`,
		Gauge:     "rocketmq_go_consumer_retention_used_ratio",
		Limit:     0.75,
		Named:     true,
		Summary:   "Messages of {{ $labels.topic }} that {{ $labels.consumer_group }} has not read will expire soon.",
		Format:    "%s has unread messages in %s that have reached %s of their retention.",
		Args:      []Arg{Detail, PercentRoundedDown},
		Exempts:   true,
		Causes:    []string{adminext.QueuesUnread, adminext.ConsumerLagging, adminext.MessagesExpiring},
		Meaning:   "Unconsumed messages or open dead letters have used over 75% of their retention.",
		Remedy: "Start or add consumers, or resend or dismiss dead letters. To gain time, run `castor config set " +
			"fileReservedTime=HOURS`. With cold storage, or if `castor topic show TOPIC` lists reserve.time, " +
			"run `castor topic update TOPIC -retention TIME` instead.",
		LastResort: giveUp,
	},
	{
		Name:      adminext.QueuesUnreadable,
		Attribute: schema.AlertsUnreadable,
		Severity:  Warning,
		Expr:      `sum by (cluster, consumer_group, topic) ($gauge) > $limit`,
		Gauge:     "rocketmq_go_consumer_unreadable_messages",
		Named:     true,
		Summary: "{{ or $labels.consumer_group `Every consumer` }} has unread messages beyond the read queues of " +
			"{{ $labels.topic }}.",
		GrouplessFormat: "%s has %s messages beyond its read queues, which no consumer can read.",
		Format:          "%s cannot read %s messages of %s, which lie beyond its read queues.",
		Args:            []Arg{Count, Detail},
		Summed:          true,
		Exempts:         true,
		Meaning:         "Unread messages lie beyond the read queues of their topic, whoever reads it.",
		Remedy: "Let consumers read those queues with `castor topic update TOPIC -queues N -write-queues " +
			"WRITE_QUEUES`.",
	},
	{
		Name:      adminext.SubscriptionsDiffer,
		Attribute: schema.AlertsSubscriptions,
		Severity:  Warning,
		Expr:      `max by (cluster, consumer_group, topic, client_ids) ($gauge) > $limit`,
		Gauge:     "rocketmq_go_consumer_narrower_members",
		Named:     true,
		For:       5 * time.Minute,
		Summary: "Members of {{ $labels.consumer_group }} filter {{ or $labels.topic `topics` }} differently" +
			"{{ with $labels.client_ids }}, so these get nothing or skip messages: {{ . }}{{ end }}.",
		Format: "Members of %s filter %s differently, so these get nothing or skip messages that the " +
			"others want: %s.",
		Args:       []Arg{DetailHead, DetailTail},
		ListedArgs: []Arg{Count, DetailTail, DetailHead},
		Meaning: "The [members](../develop/consumer-groups.md#members) of a consumer group filter one topic " +
			"differently, so those named get nothing or skip messages.",
		Remedy: "Give all members one filter, or each application its own group. `castor consumer show GROUP` " +
			"lists their filters.",
		Next: "run `castor consumer show GROUP`.",
	},
	{
		Name:      adminext.ClientIDShared,
		Attribute: schema.AlertsClientID,
		Severity:  Warning,
		Expr:      `$gauge > $limit`,
		Gauge:     "rocketmq_go_consumer_twins",
		Named:     true,
		For:       time.Minute,
		Summary:   "Consumers of {{ $labels.consumer_group }} at {{ $labels.addresses }} share a client id.",
		Format:    "Consumers of %s share the client id %s: %s.",
		Args:      []Arg{QuotedDetailHead, DetailTail},
		Meaning:   "Several consumers have the same client id.",
		Remedy:    "Give each consumer its own instance name. `castor consumer show GROUP` lists the members.",
		Next:      "run `castor consumer show GROUP`.",
	},
	{
		Name:      adminext.OrderIgnored,
		Attribute: schema.AlertsOrder,
		Severity:  Warning,
		Expr:      `max by (cluster, consumer_group, topic) ($gauge) > $limit`,
		Gauge:     "rocketmq_go_consumer_ignores_order",
		Named:     true,
		Summary:   "{{ $labels.consumer_group }} reads the FIFO topic {{ $labels.topic }} without order.",
		Format:    "%s reads the FIFO topic %s without order.",
		Args:      []Arg{Detail},
		Meaning:   "A consumer group pops a FIFO topic without order.",
		Remedy: "For gRPC clients, run `castor consumer update GROUP -ordered`. A remoting client must ask for " +
			"order itself. The alert ends with the next message that is popped in order.",
	},
	{
		Name:      adminext.FilterFails,
		Attribute: schema.AlertsFilter,
		Severity:  Warning,
		Comment:   "A series begins with the first failure, which increase() alone would miss.",
		Expr: `
			sum by (cluster, consumer_group, topic) (
			increase(rocketmq_go_consumer_filter_failures_total[10m]) > 0
			or (rocketmq_go_consumer_filter_failures_total
			unless last_over_time(rocketmq_go_consumer_filter_failures_total[1h] offset 10m)))`,
		Summary: "The filter of {{ $labels.consumer_group }} cannot be evaluated for messages of {{ $labels.topic }}.",
		Format:  "%s has dropped %s messages of %s in the last 10 minutes, for which its filter cannot be evaluated.",
		Args:    []Arg{Count, Detail},
		Summed:  true,
		Exempts: true,
		Meaning: "In the last 10 minutes, an SQL92 filter has dropped messages for which it could not be " +
			"evaluated.",
		Remedy: "`castor consume TOPIC -where FILTER` warns of such messages, and `castor find ID -group GROUP` " +
			"shows the value that is no number. Correct the producer or the filter, and send them again.",
		See: []string{"find.md#its-state-in-a-consumer-group"},
	},
	consumerFailing,
	{
		Name:      adminext.DeadLetters,
		Attribute: schema.AlertsDeadLetters,
		Severity:  Warning,
		Comment: `
			The wait lets a worker find the topic that the first dead letter creates. A consumer group has one
			count, and an alert for each topic whose messages it has given up, as far as the brokers remember.`,
		Expr: `
			(sum by (cluster, consumer_group) (rocketmq_go_open_dead_letters) > 0)
			* on (cluster, consumer_group) group_right
			group by (cluster, consumer_group, topic) (last_over_time(rocketmq_send_to_dlq_messages_total[1d]))
			or on (cluster, consumer_group) sum by (cluster, consumer_group) (rocketmq_go_open_dead_letters) > 0`,
		For:     2 * time.Minute,
		Summary: "{{ $labels.consumer_group }} has {{ $value }} open dead letters.",
		Format:  "%s has dead letters: %s are open, and %s came in the last 10 minutes.",
		Args:    []Arg{OpenDeadLetters, Count},
		Summed:  true,
		Meaning: "A consumer group has dead letters that were neither resent nor dismissed.",
		Remedy: "`castor deadletter list GROUP` says why they have failed. Repair the consumer. Then run " +
			"`castor deadletter resend GROUP -all` or `castor deadletter dismiss GROUP -all`, or use the " +
			"console. To resend to lite, pull or broadcasting consumers, add `-to-topic`.",
		Next: "run `castor deadletter list GROUP`.",
		See:  []string{"find.md#dead-letters"},
	},
	{
		Name:     adminext.BacklogFillsDisk,
		Severity: Critical,
		Expr:     `max by (cluster, consumer_group, topic) ($gauge) > $limit`,
		Gauge:    "rocketmq_go_backlog_used_ratio",
		Limit:    0.75,
		Named:    true,
		For:      time.Minute,
		Summary:  "Unread messages of {{ $labels.consumer_group }} in {{ $labels.topic }} are filling the disk.",
		Format:   "The backlog of %s in %s is the largest, and backlogs take %s of the room for them.",
		Args:     []Arg{Detail, PercentRoundedDown},
		Meaning: "Unread messages take half of a disk, so " +
			"[sends will be refused](disks.md#a-backlog-that-fills-the-disk).",
		Remedy: "Enlarge the disk, or start or add consumers. To give the messages up, run " +
			"`castor consumer reset GROUP -topic TOPIC -to latest`.",
		LastResort: giveUp,
	},
	{
		Name:     adminext.KeptShareFilling,
		Operands: []string{"TOPIC", "GROUP"},
		Severity: Warning,
		Expr:     `max by (cluster, topic, consumer_group) ($gauge) > $limit`,
		Gauge:    "rocketmq_go_kept_used_ratio",
		Limit:    usage.FillingShare,
		Named:    true,
		For:      time.Minute,
		Summary:  "Unread messages of {{ $labels.consumer_group }} in {{ $labels.topic }} are filling their share.",
		Format:   "%s has used %s of the share for unread messages, most for the consumer group %s.",
		Args:     []Arg{PercentRoundedDown, Detail},
		Meaning:  "[Kept messages](disks.md#keeping-unread-messages) take over half of their share of the disk.",
		Remedy: "Start or repair GROUP, and resend or dismiss its dead letters. If it no longer reads the topic, " +
			"run `castor consumer unsubscribe READER -topic TOPIC`. To keep messages only for the other named " +
			"groups, run `castor topic update TOPIC -keep-for OTHER_GROUPS`. If no group will read them, run " +
			"`castor topic update UNREAD_TOPIC -keep-unread=false`.",
	},
	{
		Name:     adminext.DeletionPending,
		Operands: []string{"GROUP"},
		Severity: Critical,
		Expr:     `sum by (cluster, consumer_group, from) ($gauge) > $limit`,
		Gauge:    "rocketmq_go_deletion_pending_messages",
		Named:    true,
		Summary:  "A setting deletes unread messages of {{ $labels.consumer_group }} from {{ $labels.from }} on.",
		Format:   "A changed setting deletes unread messages of the consumer group %s: %s, from %s on.",
		Args:     []Arg{Count, Detail},
		Summed:   true,
		Meaning:  "A [changed setting](settings.md#changing-the-retention) is about to delete unread messages.",
		Remedy: "To keep them, find the former value with `castor history`, and set it with `castor config set " +
			"SETTING=VALUE`, or for attributes.NAME with `castor topic update TOPIC -attribute NAME=VALUE`. Only " +
			"if the disk is filling and cannot be enlarged, give them up now with `castor admin " +
			"deleteExpiredCommitLog`. Each run deletes 200 segments by default, so repeat it for more.",
	},
	{
		Name:     adminext.CompactedTopicFull,
		Severity: Warning,
		Expr:     `max by (topic) ($gauge) > $limit`,
		Gauge:    "rocketmq_go_compacted_used_ratio",
		Limit:    0.8,
		Named:    true,
		For:      5 * time.Minute,
		Summary:  "The compacted topic {{ $labels.topic }} is near its size limit, at which it refuses new keys.",
		Format:   "The compacted topic %s has %s of its size limit, at which it refuses new keys.",
		Args:     []Arg{PercentRoundedDown},
		Meaning:  "A compacted topic uses over 80% of its [size limit](../develop/compaction.md#size-limit).",
		Remedy:   "Delete keys, or raise the limit with `castor config set compactionMaxTopicBytes=SIZE`.",
	},
	{
		Name:     adminext.TransactionUndecided,
		Operands: []string{"TOPIC"},
		Severity: Warning,
		Expr:     `max by (cluster, topic) ($gauge) > $limit`,
		Gauge:    "rocketmq_go_stalled_transaction_seconds",
		Limit:    120,
		Named:    true,
		Summary:  "{{ $labels.topic }} has a transaction that is undecided after {{ $value | humanizeDuration }}.",
		Format:   "%s has a transaction that is undecided after %s.",
		Args:     []Arg{Seconds},
		Meaning: "A transaction has been open for over 2 minutes beyond its immunity time, and its producer " +
			"answers no checks or has used 75% of them.",
		Remedy: "Start the transaction's producer, or repair the producer's check. The oldest open one is from the " +
			"producer group PRODUCER. `castor find ID -topic TOPIC` shows it.",
		See: []string{"../develop/sending.md#checks"},
	},
	{
		Name:     adminext.TransactionsDiscarded,
		Operands: []string{"TOPIC"},
		Severity: Warning,
		Expr:     `sum by (cluster, topic) ($gauge) > $limit`,
		Gauge:    "rocketmq_go_discarded_transactions",
		Named:    true,
		Summary:  "{{ $labels.topic }} has {{ $value }} transactions that were discarded after their last check.",
		Format:   "%s has transactions that were discarded after their last check: %s.",
		Args:     []Arg{Count},
		Summed:   true,
		Meaning:  "Transactions were still open after their last check.",
		Remedy: "Repair the producer's check, and run `castor admin resumeCheckHalfMessage -t TOPIC` before the " +
			"log's retention deletes the discarded messages.",
		See: []string{"../develop/sending.md#transactions"},
	},
	{
		Name:     adminext.MetricsIncomplete,
		Operands: []string{"ADDRESS"},
		Severity: Warning,
		Expr:     `increase(rocketmq_go_metrics_dropped_series_total[10m]) > 0`,
		Summary:  "{{ $labels.instance }} has too many topics or consumer groups to report on all of them.",
		Format:   "%s has too many topics or consumer groups to report on all of them.",
		Shared:   true,
		Meaning:  "There are too many series to report, so alerts may be missing.",
		Remedy: "Find the unused ones with `castor topic list` and `castor consumer list`, and run `castor topic " +
			"delete TOPIC` or `castor consumer delete GROUP`. The alert ends 10 minutes later.",
	},
}
