package alertrule

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// unlessDrained ends an expression that excuses the targets on a drained host.
const unlessDrained = `
	unless on (job, instance) (
	label_replace(up, "host", "$1", "instance", ` + hostOfInstance + `) and on (host) rocketmq_go_drained_host)`

// hostOfInstance is a raw string of PromQL that captures the host of an address.
const hostOfInstance = "`\\[?(.*?)\\]?:\\d+`"

var availability = []Rule{
	{
		Name:     adminext.ProcessDown,
		Severity: Warning,
		Comment: `
			The brokers of a retired group are excused for a day, in which their targets must be removed.
			A drained host is excused if the addresses of its targets have its brokerIP1.`,
		Expr: `
			(up{job=~"castor.*"} == 0 or rocketmq_go_part_up == 0)` + unlessDrained + `
			unless on (job, instance) (
			last_over_time(rocketmq_go_retirement_stage[1d]) and on (cluster, node_id) rocketmq_namesrv_retired_group)`,
		For:     time.Minute,
		Summary: "{{ $labels.instance }} of {{ or $labels.part $labels.job }} does not answer.",
		Format:  "%s is down or cannot be reached.",
	},
	{
		Name:     adminext.ProcessNotReady,
		Severity: Warning,
		Expr:     `rocketmq_go_ready == 0` + unlessDrained,
		For:      15 * time.Minute,
		Summary:  "{{ $labels.instance }} is not ready. Its /readyz gives the reason.",
		Format:   "%s is not ready: %s.",
		Args:     []Arg{Sentence},
	},
	{
		Name:     adminext.CertificateExpiring,
		Severity: Warning,
		Expr:     `rocketmq_go_certificate_expiry_timestamp_seconds - time() > 0 < 30 * 86400`,
		Summary:  "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}.",
		Format:   "The certificate that %s shows to clients ends on %s.",
		Args:     []Arg{Detail},
	},
	{
		Name:     adminext.CertificateInvalid,
		Severity: Critical,
		Expr:     `rocketmq_go_certificate_expiry_timestamp_seconds <= time()`,
		Summary:  "The certificate of {{ $labels.instance }} has ended. Clients that check it cannot connect.",
		Format:   "The certificate that %s shows to clients is not valid: %s.",
		Args:     []Arg{Sentence},
		Problem:  true,
	},
	{
		Name:     adminext.GroupRefusesSends,
		Severity: Critical,
		Comment:  "This rule and the next also fire when all processes are gone, for up to a day.",
		Expr: `
			group by (cluster, node_id) (last_over_time(rocketmq_go_acknowledging[1d]))
			unless on (cluster, node_id) rocketmq_go_acknowledging == 1
			unless on (cluster, node_id) rocketmq_namesrv_retired_group`,
		For:     time.Minute,
		Summary: "{{ $labels.node_id }} has no master, or fewer than minInSyncReplicas in sync. Run castor status.",
		Format:  "%s has no master, or fewer than minInSyncReplicas in sync.",
	},
	{
		Name:     adminext.ControllersHaveNoLeader,
		Severity: Critical,
		Expr: `
			group by (job, namespace, group) (last_over_time(rocketmq_controller_role[1d]))
			unless on (job, namespace, group) rocketmq_controller_role == 3`,
		For:     time.Minute,
		Summary: "The controllers of {{ $labels.group }} have no leader. A failed master will not be replaced.",
		Format:  "The controllers %s have no leader. A failed master will not be replaced.",
		Problem: true,
	},
	{
		Name:     adminext.ReplicaOutOfSync,
		Severity: Warning,
		Comment:  "A group may lack one replica while that of its drained host is not in sync.",
		Expr: `
			max by (cluster, broker_set) (
			rocketmq_controller_replicas - rocketmq_controller_sync_state_set_size
			and on (job, instance) rocketmq_controller_role == 3)
			> on (cluster, broker_set) (
			group by (cluster, broker_set) (label_replace(
			rocketmq_go_drained_host unless on (cluster, node_id) rocketmq_go_drained_in_sync == 1,
			"broker_set", "$1", "node_id", "(.*)"))
			or 0 * group by (cluster, broker_set) (rocketmq_controller_replicas))`,
		For:         2 * time.Minute,
		Summary:     "{{ $labels.broker_set }} has {{ $value }} replicas out of sync.",
		Description: "Start them, or remove those that are gone for good with mqadmin cleanBrokerMetadata.",
		Format:      "%s has replicas out of sync: %s.",
		Args:        []Arg{Detail},
	},
	{
		Name:     adminext.SingleCopy,
		Severity: Critical,
		Expr:     `rocketmq_go_single_copy == 1`,
		For:      time.Minute,
		Summary:  "{{ $labels.node_id }} acknowledges messages that only its master has.",
		Format:   "%s acknowledges messages that only its master has.",
	},
	{
		Name:        adminext.ReplicaSlow,
		Severity:    Warning,
		Expr:        `rocketmq_go_replica_slow == 1`,
		For:         2 * time.Minute,
		Summary:     "Replica {{ $labels.replica }} of {{ $labels.node_id }} is much slower than the others.",
		Description: "Check its disk, its processors and its link to the master.",
		Format:      "In %s, replica %s is much slower than the others.",
		Args:        []Arg{Detail},
	},
	{
		Name:        adminext.ClockSkew,
		Severity:    Warning,
		Expr:        `rocketmq_go_clock_skew_seconds > 10`,
		Summary:     "The clock of {{ $labels.instance }} is {{ $value }} s away from the time of its broker group.",
		Description: "Check that host's clock, and correct it if it is wrong.",
		Format:      "The clock of %s is %s away from the time of its broker group. Correct it if it is wrong.",
		Args:        []Arg{Seconds},
	},
	{
		Name:     adminext.FrequentElections,
		Severity: Warning,
		Expr:     `max by (cluster, broker_set) (changes(rocketmq_controller_master_epoch[15m])) > 5`,
		Summary:  "{{ $labels.broker_set }} has had {{ $value }} elections in 15 minutes.",
		Format:   "%s has had %s elections in 15 minutes.",
		Args:     []Arg{Count},
	},
	{
		Name:     adminext.UncleanElection,
		Severity: Critical,
		Expr:     `max by (cluster, broker_set) (rocketmq_controller_unclean_elections) > 0`,
		Summary:  "{{ $labels.broker_set }} may have lost acknowledged messages in an election of the last hour.",
		Format:   "%s may have lost acknowledged messages in an election of the last hour.",
	},
}
