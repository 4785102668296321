package alertrule

import (
	"time"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

var mirror = []Rule{
	{
		Name:     adminext.MirrorStalled,
		Severity: Warning,
		Expr:     `rocketmq_go_mirror_stalled_queues > 0 or rocketmq_go_mirror_missing_topics > 0`,
		For:      5 * time.Minute,
		Summary:  "The mirror {{ $labels.instance }} cannot copy some queues. Run castor mirror status.",
		Format:   "The mirror %s cannot copy some queues.",
		Meaning:  "A mirror cannot copy a queue or a topic.",
		Remedy: "With the mirror's environment, run `castor mirror status -from SOURCE -to TARGET -topics TOPICS`, " +
			"and remove the cause that it names.",
		See: []string{"../migrate/mirror.md#failures"},
	},
	{
		Name:     adminext.MirrorLagging,
		Operands: []string{"TOPIC"},
		Severity: Warning,
		Expr:     `rocketmq_go_mirror_lag_seconds > $limit`,
		Limit:    adminext.MaxLag.Seconds(),
		For:      5 * time.Minute,
		Summary:  "The mirror of {{ $labels.topic }} is {{ $value | humanizeDuration }} behind.",
		Format:   "The mirror of %s is %s behind.",
		Args:     []Arg{Milliseconds},
		Meaning:  "A mirror is over 10 minutes behind.",
		Remedy: "With the mirror's environment, run `castor mirror status -from SOURCE -to TARGET -topics TOPIC`, " +
			"and check the link between the clusters.",
		See: []string{"../migrate/mirror.md#lag"},
	},
	{
		Name:     adminext.MirrorLostMessages,
		Operands: []string{"TOPIC"},
		Severity: Critical,
		Comment:  "The second part is for a server that has missed the 0 with which the series begins.",
		Expr: `
			increase(rocketmq_go_mirror_expired_messages_total[1h]) > 0
			or (rocketmq_go_mirror_expired_messages_total > 0
			unless last_over_time(rocketmq_go_mirror_expired_messages_total[10m] offset 1h))`,
		Summary: "Messages of {{ $labels.topic }} expired before they were copied. Run castor mirror status.",
		Format:  "Messages of %s expired before they were copied.",
		Meaning: "In the last hour, messages expired before a mirror copied them.",
		Remedy: "With the mirror's environment, run `castor mirror status -from SOURCE -to TARGET -topics TOPIC`, " +
			"which counts them. Send them again, and raise the retention of the source. The alert ends after an hour.",
		See: []string{"../migrate/mirror.md#losses"},
	},
}
