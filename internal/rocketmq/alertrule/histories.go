package alertrule

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var histories = []Rule{
	{
		Name:     adminext.DefinitionsUnchecked,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_definitions_unchecked",
		For:      time.Minute,
		Summary:  "{{ $labels.instance }} may have missed changes of users and topics. See castor status.",
		Format:   "%s may have missed changes of users and topics: no other broker group answered.",
		Meaning:  "A broker group started alone, and may have old users and ACLs.",
		Remedy:   "Start the other broker groups. `castor status` names them, and says how to forget a lost one.",
		See:      []string{"definitions.md#a-broker-group-that-is-down"},
	},
	{
		Name:     adminext.DefinitionConflict,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_definition_conflicts",
		For:      5 * time.Minute,
		Summary:  "{{ $labels.instance }} has not applied {{ $value }} definitions. See castor status.",
		Format:   "%s has not applied %s definitions of the cluster.",
		Args:     []Arg{Count},
		Meaning:  "A broker group could not apply a change of a topic or consumer group.",
		Remedy:   "Resolve each conflict that `castor status` lists.",
		See:      []string{"definitions.md#conflicts"},
	},
	{
		Name:     adminext.ForeignBrokerGroup,
		Severity: Critical,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_foreign_broker_groups",
		Summary:  "{{ $labels.instance }} and {{ $labels.other_group }} have the histories of two clusters.",
		Format:   "%s and %s have the histories of two clusters.",
		Args:     []Arg{Detail},
		Problem:  true,
		Shared:   true,
		Meaning:  "A broker group with another cluster's history uses these name servers.",
		Remedy: "If NAME is the newcomer, stop it and correct its namesrvAddr, or let it join with " +
			"`castor admin joinCluster -b NAME -t OTHER`.",
		See: []string{"definitions.md#two-clusters-that-meet"},
	},
	{
		Name:     adminext.SecondHistory,
		Severity: Critical,
		Comment:  "The last part finds two quorums that have each led one broker group for a minute, after a revival.",
		Expr: `$gauge > $limit
			or rocketmq_controller_second_histories > $limit
			or rocketmq_namesrv_second_histories > $limit
			or label_replace(
			rocketmq_controller_master_epoch and on (job, instance) min_over_time(rocketmq_controller_role[1m]) == 3
			and on (job, namespace, cluster, broker_set) count by (job, namespace, cluster, broker_set) (
			rocketmq_controller_master_epoch and on (job, instance) min_over_time(rocketmq_controller_role[1m]) == 3
			) > 1
			and on (job, namespace, cluster, broker_set) rocketmq_controller_master_epoch >= 2 ^ 24,
			"other", "$1", "broker_set", "(.*)")`,
		Gauge:   "rocketmq_go_second_histories",
		Summary: "{{ $labels.instance }} has met a second history, whose messages may lie there: {{ $labels.other }}.",
		Format:  "%s has met a second history, whose messages may lie there: %s.",
		Args:    []Arg{Detail},
		Shared:  true,
		Meaning: "A server has met another broker group or quorum with the name of its own, " +
			"or two quorums claim one group.",
		Remedy: "Stop the servers of the wrong history, and save their data folders, also one that a mounted disk " +
			"hides. If ADDRESS has the right history, run `castor admin assignBrokerName -b NAME -a ADDRESS`. " +
			"Then run `castor admin dismissConflicts`.",
		See: []string{"recovery.md#a-second-history"},
	},
	{
		Name:     adminext.TwinReplica,
		Severity: Critical,
		Expr:     `rocketmq_controller_twin_replicas > 0 or rocketmq_namesrv_twin_replicas > 0`,
		Summary:  "{{ $labels.instance }} has met two brokers that claim to be one replica: {{ $labels.other }}.",
		Format:   "%s has met two brokers that claim to be one replica: %s.",
		Args:     []Arg{Detail},
		Shared:   true,
		Meaning:  "A broker has run on a copy of another broker's store, or with its id.",
		Remedy:   "Stop the copy. Then run `castor admin dismissConflicts`.",
		See:      []string{"recovery.md#a-twin"},
	},
	{
		// It does not fail castor status -wait, which scripts run before they send the messages.
		Name:     adminext.SavedMessages,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_saved_messages",
		Summary:  "{{ $labels.instance }} has {{ $value }} saved messages in files that wait to be sent.",
		Format:   "%s has %s saved messages in files that wait to be sent.",
		Args:     []Arg{Count},
		Shared:   true,
		Meaning:  "A host has returned after a revival or a loss, with acknowledged messages that the cluster lacks.",
		Remedy:   "Run `castor site resend`.",
		Next:     "run `castor site resend`.",
		See:      []string{"../deploy/sites.md#the-way-home"},
	},
}
