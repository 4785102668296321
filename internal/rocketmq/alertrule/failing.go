package alertrule

import (
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
)

var consumerFailing = Rule{
	Name:      adminext.ConsumerFailing,
	Attribute: schema.AlertsFailing,
	Severity:  Warning,
	Comment:   "The broker has waited for 2 minutes before the series begins.",
	Expr:      `sum by (cluster, consumer_group) ($gauge) > $limit`,
	Gauge:     "rocketmq_go_consumer_failing_messages",
	Named:     true,
	Summary:   "{{ $labels.consumer_group }} fails on nearly every message.",
	Format:    "%s fails on nearly every message, on %s so far.",
	Args:      []Arg{Count},
	Summed:    true,
	Meaning:   "A consumer group has [failed on nearly every message](#a-consumer-that-fails) for 2 minutes.",
	Remedy: "Repair the consumer or what it depends on; its log says why it fails. " +
		"`castor consumer show GROUP` lists its members, and counts the retries that come by themselves.",
	Next: "run `castor consumer show GROUP`.",
}
