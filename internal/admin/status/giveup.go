package status

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
)

// This file decides when the status advises to give messages up.

// maxAskedAges bounds the consumer groups about whose messages a broker is asked. A status shows fewer.
const maxAskedAges = 100

// groupTopic names the messages of a consumer group in a topic, with their retries.
type groupTopic struct{ group, topic string }

// askAges asks a broker for how long the messages have waited that an advice could give up. Without an answer,
// only a filling disk allows that advice.
func askAges(ctx context.Context, client *adminclient.Client, b *brokerReport) {
	cases := slices.DeleteFunc(slices.Concat(b.alerts.Conditions, b.alerts.Remarks), func(c adminext.Condition) bool {
		return c.Name != adminext.QuietLag && alertrule.Named(c.Name).LastResort == ""
	})
	if len(cases) == 0 {
		return
	}
	slices.SortFunc(cases, func(a, b adminext.Condition) int { return cmp.Compare(b.Value, a.Value) })
	query := adminext.BacklogQuery{Queues: true}
	for _, c := range cases[:min(len(cases), maxAskedAges)] {
		query.Groups = append(query.Groups, c.Subject)
	}
	backlogs, _ := client.Backlogs(ctx, b.Addr, query)
	b.waited = map[groupTopic]time.Duration{}
	for _, backlog := range backlogs {
		for _, q := range backlog.Queues {
			_, topic := receipt.SplitTopic(backlog.Group, q.Topic)
			key := groupTopic{backlog.Group, topic}
			b.waited[key] = max(b.waited[key], time.Duration(q.AgeMs)*time.Millisecond)
		}
	}
}

// mayGiveUp reports whether the status may advise to give up the messages of a consumer group in a topic.
func (s *survey) mayGiveUp(group, topic string) bool {
	return slices.ContainsFunc(s.brokers, func(b *brokerReport) bool {
		waited, hasThem := b.waited[groupTopic{group, topic}]
		return hasThem && alertrule.MayGiveUp(waited, b.reports(adminext.DiskAlmostFull))
	})
}
