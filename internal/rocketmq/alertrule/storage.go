package alertrule

import (
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var storage = []Rule{
	{
		Name:     adminext.DiskAlmostFull,
		Severity: Warning,
		Expr:     `$gauge > $limit or rocketmq_controller_disk_used_ratio > $limit`,
		Gauge:    "rocketmq_go_disk_used_ratio",
		Limit:    adminext.MaxDiskRatio,
		For:      5 * time.Minute,
		Summary:  "{{ $labels.path }} on {{ $labels.instance }} is {{ $value | humanizePercentage }} full.",
		Format:   "On %s, the disk of %s is %s full.",
		Args:     []Arg{Detail, Percent},
		Causes:   []string{adminext.RetentionHeld, adminext.DiskAlmostFull}, // Folders often share a disk.
		Meaning:  "A disk is over 80% full.",
		Remedy: "Enlarge the disk, or remove other programs' files from it. Or delete older messages, unread " +
			"ones too, with `castor config set fileReservedTime=HOURS -broker NAME`. Above " +
			"diskSpaceCleanForciblyRatio, a broker deletes early what no consumer group is owed. A broker that " +
			"refuses sends takes them again when its disk is back at PERCENT percent.",
		See: []string{"disks.md#a-full-disk"},
	},
	{
		Name:     adminext.ReplicaLacksSegments,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_log_lacking_segments",
		Limit:    2, // Disks that are equally full do not delete at the same moment.
		For:      5 * time.Minute,
		Summary:  "{{ $labels.instance }} lacks {{ $value }} segments that have not expired.",
		Format:   "%s lacks %s unexpired segments.",
		Args:     []Arg{Count},
		Causes:   []string{adminext.DiskAlmostFull},
		Meaning:  "A replica lacks more than two unexpired segments.",
		Remedy: "Give the replica's disk more room. The replica then fetches the missing segments, and " +
			"`castor status` counts them down.",
		See: []string{"disks.md#retention-in-a-group"},
	},
	{
		Name:     adminext.RetentionHeld,
		Severity: Critical,
		Expr: `rocketmq_go_retention_held_seconds > $limit and on (instance) rocketmq_go_disk_used_ratio > ` +
			strconv.FormatFloat(adminext.MaxDiskRatio, 'f', -1, 64),
		Limit:   300,
		Summary: "{{ $labels.service }} keep {{ $labels.instance }} from freeing its disk.",
		Format:  "%s cannot free its disk because of %s.",
		Args:    []Arg{Detail},
		Problem: true,
		Meaning: "An almost full disk has waited 5 minutes to delete a segment.",
		Remedy: "Enlarge the disk, or remove other programs' files from it. A shorter retention does not help, " +
			"because these messages still wait for their delivery. Then run `castor status -wait 2m`.",
		See: []string{"disks.md#pinned-segments"},
	},
	{
		Name:     adminext.MessageGivenUp,
		Severity: Critical,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_given_up_messages",
		Summary:  "{{ $labels.instance }} has given up a message whose record is damaged. Its log names the offset.",
		Format:   "%s has given up damaged messages: %s.",
		Args:     []Arg{Count},
		Meaning:  "A damaged message could not be repaired.",
		Remedy: "Check the disk, and let the producers repeat the messages. `castor missed list` shows which ones " +
			"consumers have missed. Then run `castor missed dismiss -all`, which dismisses all missed messages.",
		Next: "run `castor missed list`.",
		See:  []string{"find.md#missed-messages"},
	},
	{
		Name:     adminext.StoreUnusable,
		Severity: Critical,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_store_unusable",
		For:      2 * time.Minute,
		Summary:  "{{ $labels.instance }} has a file that its log cannot rebuild.",
		Format:   "%s has a file that its log cannot rebuild.",
		Meaning:  "A file is lost or damaged, and the log cannot rebuild it.",
		Remedy: "`castor doctor -address ADDRESS` names the file. If it was moved, move it back. Otherwise the " +
			"replica copies a healthy master by itself. If no replica or backup has the file, stop one broker " +
			"that is in sync, give up the file's content with `castor store accept-loss -config FILE` on its " +
			"host, and start it.",
		Next: "run `castor doctor -address ADDRESS`.",
		See:  []string{"recovery.md#a-damaged-store"},
	},
	{
		Name:     adminext.ReplicasDiffer,
		Severity: Critical,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_store_differing_parts",
		For:      2 * time.Minute,
		Summary:  "{{ $labels.instance }} and another replica have derived different content from one log.",
		Format:   "%s and another replica have derived different content from one log.",
		Problem:  true,
		Meaning:  "Two replicas have different topics, offsets or other state.",
		Remedy: "Start any stopped replica, so that a majority can decide. If the alert stays, save this replica " +
			"with `castor backup -address ADDRESS -o FILE`. Then let one follower at a time copy the master, " +
			"whose content the clients see. For this one, stop it, move STORE aside, start it, and wait until it " +
			"is in sync.",
		See: []string{"recovery.md#replicas-that-differ"},
	},
	{
		Name:     adminext.LogDamaged,
		Severity: Critical,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_log_damaged",
		For:      time.Minute,
		Summary:  "The commit log of {{ $labels.instance }} is damaged. Check its disk.",
		Format:   "The commit log of %s is damaged.",
		Problem:  true,
		Meaning:  "The commit log is damaged.",
		Remedy: "Start the stopped replicas, and check the disk. The broker repairs its log from any intact copy, if " +
			"it has room for one more segment. Without a copy, consumers skip the damage after ten minutes, as " +
			"`castor missed list` shows, and the alert stays until its segment expires.",
		See: []string{"recovery.md#a-damaged-log"},
	},
	{
		Name:     adminext.ColdStorageFailing,
		Severity: Warning,
		Expr: `
			rocketmq_go_cold_store_failing == 1
			or increase(rocketmq_go_cold_store_read_failures_total[2m]) > 0`,
		For:     5 * time.Minute,
		Summary: "{{ $labels.instance }} cannot use cold storage. Its log names the cause.",
		Format:  "%s cannot use cold storage.",
		Shared:  true,
		Meaning: "Requests to cold storage fail.",
		Remedy: "Remove the cause that `castor doctor -address ADDRESS` names. The alert ends two minutes after the " +
			"last failed read.",
		Next: "run `castor doctor -address ADDRESS`.",
		See:  []string{"cold-storage.md#when-it-is-unavailable"},
	},
	{
		Name:     adminext.ColdObjectLost,
		Severity: Critical,
		Expr:     `rocketmq_go_cold_store_bad_objects{fault!="archived"} > 0`,
		For:      5 * time.Minute,
		Summary:  "{{ $labels.instance }} finds {{ $value }} objects in cold storage {{ $labels.fault }}.",
		Format:   "%s finds objects in cold storage missing or damaged: %s.",
		Args:     []Arg{Count},
		Shared:   true,
		Meaning:  "An object in cold storage is missing or unreadable.",
		Remedy: "Put back the objects that `castor status` names. If the first is gone for good, give up its " +
			"messages with `castor admin giveUpColdObject -b MASTER -k KEY`.",
		See: []string{"cold-storage.md#missing-damaged-and-archived-objects"},
	},
	{
		Name:     adminext.ColdObjectArchived,
		Severity: Warning,
		Expr:     `rocketmq_go_cold_store_bad_objects{fault="archived"} > 0`,
		For:      5 * time.Minute,
		Summary:  "{{ $labels.instance }} cannot read {{ $value }} objects, which are in an archive class.",
		Format:   "%s cannot read objects that are in an archive class: %s.",
		Args:     []Arg{Count},
		Shared:   true,
		Meaning:  "The bucket has archived an object.",
		Remedy: "Restore the objects that `castor doctor -address ADDRESS` names, and change the bucket's lifecycle " +
			"rules.",
		Next: "run `castor doctor -address ADDRESS`.",
		See:  []string{"cold-storage.md#missing-damaged-and-archived-objects"},
	},
	{
		Name:     adminext.ColdStorageUnchecked,
		Severity: Warning,
		Expr: `
			rocketmq_go_cold_store_unchecked_objects > 0
			and delta(rocketmq_go_cold_store_unchecked_objects[5m]) >= 0`,
		For:     10 * time.Minute,
		Waits:   true,
		Summary: "{{ $labels.instance }} does not know whether {{ $value }} objects in cold storage exist.",
		Format:  "%s makes no progress in checking its objects in cold storage: %s are left.",
		Args:    []Arg{Count},
		Shared:  true,
		Causes:  []string{adminext.ColdStorageFailing},
		Meaning: "No object could be checked for 10 minutes.",
		Remedy:  "Restore the broker's access to the bucket. `castor doctor -address ADDRESS` says what fails.",
		Next:    "run `castor doctor -address ADDRESS`.",
	},
	{
		Name:     adminext.ColdStorageDamage,
		Severity: Warning,
		Expr:     `increase(rocketmq_go_cold_store_reuploads_total[1h]) > 0`,
		Summary:  "{{ $labels.instance }} has replaced a bad object. See its log.",
		Format:   "%s has replaced a bad object in the last hour.",
		Causes:   []string{adminext.ColdObjectLost},
		Meaning:  "A bad object in cold storage was replaced in the last hour. No message is lost.",
		Remedy: "Find the cause in the broker's log. `castor bundle` collects the logs. " +
			"The alert ends after an hour.",
	},
	{
		Name:     adminext.ColdRetentionDiffers,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_cold_store_settings_conflict",
		For:      15 * time.Minute,
		Summary:  "The retention of cold storage on {{ $labels.instance }} is not its broker group's.",
		Format:   "The retention of cold storage on %s is not its broker group's.",
		Meaning:  "Replicas disagree on the retention of cold storage.",
		Remedy: "Give all replicas the same retention of cold storage. " +
			"`castor config set coldStoreReservedTime=HOURS coldStoreDeleteAll=false -address ADDRESS` keeps the " +
			"one in force.",
		See: []string{"cold-storage.md#retention"},
	},
	{
		Name:     adminext.ColdStorageBehind,
		Severity: Warning,
		Expr:     `$gauge > $limit`,
		Gauge:    "rocketmq_go_cold_store_backlog_bytes",
		For:      15 * time.Minute,
		Waits:    true,
		Summary:  "Segments of {{ $labels.instance }} wait for their upload and cannot be deleted.",
		Format:   "On %s, %s wait for their upload and cannot be deleted.",
		Args:     []Arg{Bytes},
		Shared:   true,
		Causes:   []string{adminext.ColdStorageFailing},
		Meaning:  "Segments have waited 15 minutes for their upload.",
		Remedy: "Check the network to the bucket. If it has capacity to spare, lift the limit of uploads with " +
			"`castor config set coldStoreUploadBytesPerSecond=0 -broker NAME`.",
	},
	{
		Name:     adminext.SlowSends,
		Severity: Warning,
		Expr: `
			histogram_quantile(0.99,
			sum by (cluster, node_id, le) (rate(rocketmq_go_put_latency_seconds_bucket[5m]))) > 1`,
		For:     10 * time.Minute,
		Waits:   true,
		Summary: "1% of the sends to {{ $labels.node_id }} take over {{ $value | humanizeDuration }}.",
		Format:  "One in a hundred sends to %s takes over a second.",
		Meaning: "For 10 minutes, over 1% of sends took more than a second.",
		Remedy: "Check the disks and the network of the replicas. `castor bundle` collects their logs. The alert " +
			"ends five minutes after the slow sends.",
	},
}
