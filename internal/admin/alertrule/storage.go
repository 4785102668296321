package alertrule

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var storage = []Rule{
	{
		Name:        adminext.DiskAlmostFull,
		Severity:    Warning,
		Expr:        `rocketmq_go_disk_used_ratio > 0.8 or rocketmq_controller_disk_used_ratio > 0.8`,
		For:         5 * time.Minute,
		Summary:     "{{ $labels.path }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full.",
		Description: "Above diskSpaceCleanForciblyRatio, a broker deletes messages before they expire.",
		Format:      "On %s, the disk of %s is %s full.",
		Args:        []Arg{Detail, Percent},
	},
	{
		Name:     adminext.ReplicaLacksSegments,
		Severity: Warning,
		Expr:     `rocketmq_go_log_lacking_segments > 2`,
		For:      5 * time.Minute,
		Summary:  "{{ $labels.instance }} lacks {{ $value }} segments that have not expired.",
		Format:   "%s lacks %s unexpired segments. It fetches them when its disk has room.",
		Args:     []Arg{Count},
	},
	{
		Name:     adminext.RetentionHeld,
		Severity: Critical,
		Expr:     `rocketmq_go_retention_held_seconds > 300 and on (instance) rocketmq_go_disk_used_ratio > 0.8`,
		Summary:  "{{ $labels.service }} keep {{ $labels.instance }} from freeing its disk.",
		Format:   "%s cannot free its disk because of %s.",
		Args:     []Arg{Detail},
		Problem:  true,
	},
	{
		Name:     adminext.MessageGivenUp,
		Severity: Critical,
		Expr:     `rocketmq_go_given_up_messages > 0`,
		Summary:  "{{ $labels.instance }} has given up a message whose record is damaged. Its log names the offset.",
		Format:   "%s has given up damaged messages: %s. See its log, and mqadmin missedMessages.",
		Args:     []Arg{Count},
	},
	{
		Name:     adminext.StoreUnusable,
		Severity: Critical,
		Expr:     `rocketmq_go_store_unusable == 1`,
		For:      2 * time.Minute,
		Summary:  "{{ $labels.instance }} has a file that its log cannot rebuild.",
		Format:   "%s has a file that its log cannot rebuild. Its log names the file.",
	},
	{
		Name:     adminext.ReplicasDiffer,
		Severity: Critical,
		Expr:     `rocketmq_go_store_differing_parts > 0`,
		For:      2 * time.Minute,
		Summary:  "{{ $labels.instance }} and another replica have derived different content from one log.",
		Format:   "%s and another replica have derived different content from one log.",
		Problem:  true,
	},
	{
		Name:     adminext.LogDamaged,
		Severity: Critical,
		Expr:     `rocketmq_go_log_damaged == 1`,
		For:      time.Minute,
		Summary:  "The commit log of {{ $labels.instance }} is damaged. Check its disk.",
		Format:   "The commit log of %s is damaged. Check its disk.",
		Problem:  true,
	},
	{
		Name:     adminext.ColdStorageFailing,
		Severity: Warning,
		Expr: `
			rocketmq_go_cold_store_failing == 1
			or increase(rocketmq_go_cold_store_read_failures_total[2m]) > 0`,
		For:     5 * time.Minute,
		Summary: "{{ $labels.instance }} cannot use cold storage. Its log names the cause.",
		Format:  "%s cannot use cold storage. Its log names the cause.",
	},
	{
		Name:        adminext.ColdObjectLost,
		Severity:    Critical,
		Expr:        `rocketmq_go_cold_store_bad_objects{fault!="archived"} > 0`,
		For:         5 * time.Minute,
		Summary:     "{{ $labels.instance }} finds {{ $value }} objects in cold storage {{ $labels.fault }}.",
		Description: "castor status names them. Put them back, or give them up with giveUpColdObject.",
		Format:      "%s finds objects in cold storage missing or damaged: %s.",
		Args:        []Arg{Count},
	},
	{
		Name:     adminext.ColdObjectArchived,
		Severity: Warning,
		Expr:     `rocketmq_go_cold_store_bad_objects{fault="archived"} > 0`,
		For:      5 * time.Minute,
		Summary:  "{{ $labels.instance }} cannot read {{ $value }} objects, which are in an archive class.",
		Format:   "%s cannot read objects that are in an archive class: %s.",
		Args:     []Arg{Count},
	},
	{
		Name:     adminext.ColdStorageUnchecked,
		Severity: Warning,
		Expr: `
			rocketmq_go_cold_store_unchecked_objects > 0
			and delta(rocketmq_go_cold_store_unchecked_objects[5m]) >= 0`,
		For:     10 * time.Minute,
		Summary: "{{ $labels.instance }} does not know whether {{ $value }} objects in cold storage exist.",
		Format:  "%s makes no progress in checking its objects in cold storage: %s are left.",
		Args:    []Arg{Count},
	},
	{
		Name:     adminext.ColdStorageDamage,
		Severity: Warning,
		Expr: `
			increase(rocketmq_go_cold_store_reuploads_total[1h]) > 0
			or delta(rocketmq_go_cold_store_given_up_bytes[1h]) > 0`,
		Summary: "{{ $labels.instance }} has replaced a bad object, or damaged records were given up. See its log.",
		Format:  "%s has replaced a bad object or given up damaged records in the last hour.",
	},
	{
		Name:     adminext.DefinitionsUnchecked,
		Severity: Warning,
		Expr:     `rocketmq_go_definitions_unchecked == 1`,
		For:      time.Minute,
		Summary:  "{{ $labels.instance }} may have missed changes of users and topics. See castor status.",
		Format:   "%s may have missed changes of users and topics: no other broker group answered.",
	},
	{
		Name:     adminext.DefinitionConflict,
		Severity: Warning,
		Expr:     `rocketmq_go_definition_conflicts > 0`,
		For:      5 * time.Minute,
		Summary:  "{{ $labels.instance }} has not applied {{ $value }} definitions. See castor status.",
		Format:   "%s has not applied %s definitions of the cluster.",
		Args:     []Arg{Count},
	},
	{
		Name:        adminext.ForeignBrokerGroup,
		Severity:    Critical,
		Expr:        `rocketmq_go_foreign_broker_groups == 1`,
		Summary:     "{{ $labels.instance }} and {{ $labels.other_group }} have the histories of two clusters.",
		Description: "Stop the broker group that is in the wrong cluster, or run mqadmin joinCluster for it.",
		Format:      "%s and %s have the histories of two clusters. Stop the stray one, or run mqadmin joinCluster.",
		Args:        []Arg{Detail},
		Problem:     true,
	},
	{
		Name:        adminext.ColdRetentionDiffers,
		Severity:    Warning,
		Expr:        `rocketmq_go_cold_store_settings_conflict == 1`,
		For:         15 * time.Minute,
		Summary:     "The retention of cold storage on {{ $labels.instance }} is not its broker group's.",
		Description: "See castor status.",
		Format:      "The retention of cold storage on %s is not its broker group's.",
	},
	{
		Name:     adminext.ColdStorageBehind,
		Severity: Warning,
		Expr:     `rocketmq_go_cold_store_backlog_bytes > 0`,
		For:      15 * time.Minute,
		Summary:  "Segments of {{ $labels.instance }} wait for their upload and cannot be deleted.",
		Format:   "On %s, %s wait for their upload and cannot be deleted.",
		Args:     []Arg{Bytes},
	},
	{
		Name:     adminext.SlowSends,
		Severity: Warning,
		Expr: `
			histogram_quantile(0.99,
			sum by (cluster, node_id, le) (rate(rocketmq_go_put_latency_seconds_bucket[5m]))) > 1`,
		For:     10 * time.Minute,
		Summary: "1% of the sends to {{ $labels.node_id }} take over {{ $value | humanizeDuration }}.",
		Format:  "One in a hundred sends to %s takes over a second.",
	},
}
