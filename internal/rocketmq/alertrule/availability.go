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

const renewCertificate = "Run `castor init -renew`, and then the commands that it prints. If the certificate " +
	"is your own, replace its files instead. No restart is needed."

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
		Meaning: "A host, server or mirror is down.",
		Remedy: "Start the host or process, and read its log. If it runs, check its address and the network. If " +
			"the host is gone for good, run `castor init OTHER_HOSTS NEW_HOST`, and install the new host's folder. " +
			"Then run `castor host replace HOST NEW_HOST`. If the proxy or mirror is gone for good, run " +
			"`castor admin forgetProxy -p PROXY`.",
		See: []string{"replicas.md"},
		PodRemedy: "Read the pod's events and log with kubectl describe and kubectl logs. If its volume is lost " +
			"while the other pods are in sync, delete its claim and then the pod. `castor host list` " +
			"shows the pods of each node.",
	},
	{
		Name:     adminext.ProcessNotReady,
		Severity: Warning,
		Expr:     `rocketmq_go_ready == 0` + unlessDrained,
		For:      MaxCatchUp,
		Summary:  "{{ $labels.instance }} is not ready. Its /readyz gives the reason.",
		Format:   "%s is not ready: %s.",
		Args:     []Arg{Sentence},
		Causes:   []string{adminext.StoreUnusable, adminext.LogDamaged},
		Meaning:  "A server is not [ready](#probes).",
		Remedy: "Remove the cause that the server names. A replica must be able to connect to its master at " +
			"REPLICATION_ADDRESS, and a new one first copies the log. `castor status -wait 5m` waits for the " +
			"recovery.",
		See: []string{"#probes"},
	},
	{
		Name:     adminext.CertificateExpiring,
		Severity: Warning,
		Expr: `rocketmq_go_certificate_expiry_timestamp_seconds - time() > 0 < 30 * 86400 ` +
			`unless rocketmq_go_certificate_overdue_timestamp_seconds > time()`,
		Summary: "The certificate of {{ $labels.instance }} ends in {{ $value | humanizeDuration }}.",
		Format:  "The certificate that %s shows to clients ends on %s.",
		Args:    []Arg{Detail},
		Shared:  true,
		Meaning: "A server's certificate ends within 30 days, and is in the last quarter of its life.",
		Remedy:  renewCertificate,
		Next:    "run `castor init -renew`, unless the certificate is your own.",
		See:     []string{"../deploy/tls.md"},
		PodRemedy: "Renew the certificate in its Secret. No restart is needed. Check the result with `castor " +
			"status`.",
	},
	{
		Name:     adminext.CertificateInvalid,
		Severity: Critical,
		Expr:     `rocketmq_go_certificate_expiry_timestamp_seconds <= time()`,
		Summary:  "The certificate of {{ $labels.instance }} has ended. Clients that check it cannot connect.",
		Format:   "The certificate that %s shows to clients is not valid: %s.",
		Args:     []Arg{Sentence},
		Problem:  true,
		Shared:   true,
		Meaning:  "A certificate has ended, or the tool cannot verify it.",
		Remedy:   renewCertificate,
		Next:     "run `castor init -renew`, unless the certificate is your own.",
		See:      []string{"../deploy/tls.md"},
		PodRemedy: "Renew the certificate in its Secret. No restart is needed. Check the result with `castor " +
			"status`.",
	},
	{
		Name:     adminext.GroupRefusesSends,
		Operands: []string{"NAME"},
		Severity: Critical,
		Comment:  "This rule and the next also fire when all processes are gone, for up to a day.",
		Expr: `
			group by (cluster, node_id) (last_over_time(rocketmq_go_acknowledging[1d]))
			unless on (cluster, node_id) rocketmq_go_acknowledging == 1
			unless on (cluster, node_id) rocketmq_namesrv_retired_group`,
		For:     time.Minute,
		Summary: "{{ $labels.node_id }} has no master, or fewer than minInSyncReplicas in sync. Run castor status.",
		Format:  "%s has no master, or fewer than minInSyncReplicas in sync.",
		Meaning: "A broker group has no master, or too few replicas in sync.",
		Remedy: "Start the broker group's replicas, and remove the cause that the status names for the group. " +
			"If they cannot return soon, `castor config set minInSyncReplicas=COPIES -broker NAME` lets it take " +
			"sends with fewer copies, at the risk of losing them. If the other site is lost, or most hosts are, " +
			"run `castor site revive SITE`. If you have removed the group, run `castor admin deleteKvConfig -s " +
			"CASTOR_DEPARTED_BROKERS -k REMOVED_NAME`.",
		Next: "start the replicas, or to risk sends with fewer copies, " +
			"run `castor config set minInSyncReplicas=COPIES -broker NAME`. " +
			"start the replicas, or if they are lost, run `castor site revive SITE`.",
		See: []string{"recovery.md#a-group-without-a-master", "../reference/mqadmin.md#broker-groups-that-are-down"},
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
		Meaning: "Most controllers are down.",
		Remedy: "Start the controllers. If most have lost their data for good, run `castor admin reviveQuorum " +
			"-a SURVIVOR`. If most are lost with their site, run `castor site revive SITE`.",
		Next: "start the controllers, or if most have lost their data for good, " +
			"run `castor admin reviveQuorum -a SURVIVOR`. " +
			"start the controllers, or if their site is lost, run `castor site revive SITE`.",
		See: []string{"recovery.md#reviving-the-quorum"},
	},
	{
		Name:     adminext.FloatingIPMisplaced,
		Severity: Critical,
		Comment:  "A replica that does not report may have the address, so none counts only if all report.",
		Expr: `
			sum by (cluster, node_id) (rocketmq_go_has_group_address{floating="true"}) > 1
			or sum by (cluster, node_id) (rocketmq_go_has_group_address{floating="true"}) == 0
			and count by (cluster, node_id) (rocketmq_go_has_group_address{floating="true"})
			>= max by (cluster, node_id) (
			label_replace(rocketmq_controller_replicas, "node_id", "$1", "broker_set", "(.*)"))`,
		For:     time.Minute,
		Summary: "The floating IP of {{ $labels.node_id }} is on {{ $value }} hosts instead of one.",
		Format:  "The floating IP %s is on %s hosts instead of one.",
		Args:    []Arg{Count},
		Problem: true,
		Meaning: "Several hosts have the floating IP, or none has.",
		Remedy: "If several hosts have the floating IP, let VRRP (IP protocol 112) pass between the hosts. If " +
			"none has it, start keepalived, and read its log. `castor host list` shows where it is.",
		See: []string{"../deploy/hosts.md#preparing-the-hosts"},
	},
	{
		Name:     adminext.ReplicaOutOfSync,
		Severity: Warning,
		Comment: `
			A group may lack one replica while that of its drained host is not in sync.
			It may also lack those that are catching up, for 15 minutes and while they gain.`,
		Expr: `
			max by (cluster, broker_set) (
			rocketmq_controller_replicas - rocketmq_controller_sync_state_set_size
			and on (job, instance) rocketmq_controller_role == 3)
			> on (cluster, broker_set) (
			group by (cluster, broker_set) (label_replace(
			rocketmq_go_drained_host unless on (cluster, node_id) rocketmq_go_drained_in_sync == 1,
			"broker_set", "$1", "node_id", "(.*)"))
			or max by (cluster, broker_set) (
			label_replace(rocketmq_go_gaining_replicas, "broker_set", "$1", "node_id", "(.*)"))
			or 0 * group by (cluster, broker_set) (rocketmq_controller_replicas))`,
		For:     2 * time.Minute,
		Summary: "{{ $labels.broker_set }} has {{ $value }} replicas out of sync.",
		Format:  "%s has replicas out of sync: id %s.",
		Args:    []Arg{Detail},
		Meaning: "A replica has left the SyncStateSet, and is not catching up or has tried for 15 minutes.",
		Remedy: "Start the replicas that are out of sync, and let them catch up. If one runs, check its disk " +
			"and its link to the master. If one is gone for good, run the command that `castor status` prints for " +
			"it.",
		See: []string{"replicas.md"},
		PodRemedy: "Check the pods with kubectl describe, and let them catch up. If you have removed one, run " +
			"the command that `castor status` prints for it.",
	},
	{
		Name:     adminext.SingleCopy,
		Operands: []string{"NAME"},
		Severity: Critical,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_single_copy",
		For:      time.Minute,
		Summary:  "{{ $labels.node_id }} acknowledges messages that only its master has.",
		Format:   "%s acknowledges messages that only its master has.",
		Meaning:  "Only the master stores new messages.",
		Remedy: "Start another replica. Once three are in sync, `castor config set minInSyncReplicas=2 -broker " +
			"NAME` makes the group refuse a send that it can store only once.",
	},
	{
		Name:     adminext.ReplicaSlow,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_replica_slow",
		For:      2 * time.Minute,
		Summary:  "Replica {{ $labels.replica }} of {{ $labels.node_id }} is much slower than the others.",
		Format:   "In %s, replica %s is much slower than the others.",
		Args:     []Arg{Detail},
		Meaning:  "A replica is much slower than the others.",
		Remedy: "Check the slow replica's disk, its processors and its link to the master. " +
			"`castor host drain HOST` takes its host out of service.",
		PodRemedy: "Check the slow pod's volume, its processor limit and its node, which `castor status` names. " +
			"kubectl drain takes the node out of service.",
	},
	{
		Name:     adminext.SiteBehind,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_site_behind_seconds",
		Limit:    30,
		For:      time.Minute,
		Summary:  "The site {{ $labels.site }} of {{ $labels.node_id }} is {{ $value | humanizeDuration }} behind.",
		Format:   "In %s, the site %s is at least %s behind the master.",
		Args:     []Arg{Detail, Seconds},
		Causes:   []string{adminext.ReplicaOutOfSync},
		Meaning:  "No replica of the other site has had the whole log for 30 s. A revival there would lack the rest.",
		Remedy: "Start the hosts of that site, and check that its link carries more than the producers send. " +
			"`castor site list` shows whether it catches up.",
		See: []string{"../deploy/sites.md"},
	},
	{
		Name:     adminext.ClockSkew,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_clock_skew_seconds",
		Limit:    10,
		Summary:  "The clock of {{ $labels.instance }} is {{ $value }} s away from the time of its broker group.",
		Format:   "The clock of %s is %s away from the time of its broker group.",
		Args:     []Arg{Seconds},
		Meaning:  "A host's clock is over 10 s away from the [time of its broker group](clocks.md).",
		Remedy: "Correct that clock, and check the result with `castor status`. If the clock was already right, " +
			"the alert ends within an hour.",
	},
	{
		Name:     adminext.FrequentElections,
		Severity: Warning,
		Expr:     `max by (cluster, broker_set) (changes(rocketmq_controller_master_epoch[15m])) > $limit`,
		Limit:    5,
		Summary:  "{{ $labels.broker_set }} has had {{ $value }} elections in 15 minutes.",
		Format:   "%s has had %s elections in 15 minutes.",
		Args:     []Arg{Count},
		Meaning:  "A broker group had over 5 elections in 15 minutes.",
		Remedy: "Read the reasons of the elections in the console, and repair the host or the network that " +
			"they name. `castor bundle` collects the logs.",
	},
	{
		Name:     adminext.UncleanElection,
		Severity: Critical,
		Expr: `
			max by (cluster, broker_set) (label_replace($gauge, "broker_set", "$1", "node_id", "(.*)")) > $limit`,
		Gauge:   "rocketmq_go_unclean_log",
		Summary: "{{ $labels.broker_set }} may have lost acknowledged messages in an unclean start or election.",
		Format:  "%s may have lost acknowledged messages in an unclean start or election.",
		Meaning: "A broker group got a master that may lack the newest acknowledged messages, " +
			"for example after a power cut under `ASYNC_FLUSH`, or from a backup.",
		Remedy: "Let the producers check their sends from before the time that `castor missed list` shows. " +
			"`castor find KEY` says whether a message is stored. Then run `castor missed dismiss -all`, " +
			"which dismisses all missed messages.",
		Next: "run `castor missed list`.",
	},
}
