package status

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
)

// This file decides when the status advises to give messages up.

// maxAskedAges bounds the cases about whose messages a broker is asked. A status shows fewer of each name.
const maxAskedAges = 50

// groupTopic names the messages of a consumer group in a topic, with their retries.
type groupTopic struct{ group, topic string }

// askAges asks a broker for how long the messages have waited that an advice could give up. Without an answer,
// only a filling disk allows that advice. A consumer group that a person has paused never gets it.
func askAges(ctx context.Context, client *adminclient.Client, b *brokerReport) {
	cases := slices.DeleteFunc(slices.Concat(b.alerts.Conditions, b.alerts.Remarks), func(c adminext.Condition) bool {
		return c.Name != adminext.QuietLag && alertrule.Named(c.Name).LastResort == ""
	})
	if len(cases) == 0 {
		return
	}
	slices.SortFunc(cases, func(a, b adminext.Condition) int { return cmp.Compare(b.Value, a.Value) })
	b.waited = map[groupTopic]time.Duration{}
	query := adminext.BacklogQuery{Queues: true}
	var asked []groupTopic
	for _, c := range cases {
		topic, _, _ := strings.Cut(c.Detail, adminext.DetailSeparator)
		key := groupTopic{c.Subject, topic}
		if _, isKnown := b.waited[key]; !isKnown && len(asked) < maxAskedAges {
			asked = append(asked, key)
			query.Groups = append(query.Groups, key.group)
		}
		b.waited[key] = 0
	}
	backlogs, _ := client.Backlogs(ctx, b.Addr, query)
	ages := agesIn(backlogs)
	dropped := slices.DeleteFunc(asked, func(key groupTopic) bool {
		_, isListed := ages[key]
		return isListed
	})
	// A backlog leaves out the topics that the members have dropped. Their ages are read from the disk.
	oldest := make([]time.Duration, len(dropped))
	cluster.Parallel(dropped, func(i int, key groupTopic) {
		byQueue, _ := client.LagAges(ctx, b.Addr, key.group, key.topic)
		for _, age := range byQueue {
			oldest[i] = max(oldest[i], age)
		}
	})
	for i, key := range dropped {
		ages[key] = oldest[i]
	}
	maps.Copy(b.waited, ages)
	maps.DeleteFunc(b.waited, func(key groupTopic, _ time.Duration) bool {
		isPaused := func(g adminext.Backlog) bool { return g.Disabled && g.Group == key.group }
		return slices.ContainsFunc(backlogs, isPaused)
	})
}

func agesIn(backlogs []adminext.Backlog) map[groupTopic]time.Duration {
	ages := map[groupTopic]time.Duration{}
	for _, backlog := range backlogs {
		for _, q := range backlog.Queues {
			_, topic := receipt.SplitTopic(backlog.Group, q.Topic)
			key := groupTopic{backlog.Group, topic}
			ages[key] = max(ages[key], time.Duration(q.AgeMs)*time.Millisecond)
		}
	}
	return ages
}

// mayGiveUp reports whether the status may advise to give up the messages of a consumer group in a topic.
func (s *survey) mayGiveUp(group, topic string) bool {
	return slices.ContainsFunc(s.brokers, func(b *brokerReport) bool {
		waited, hasThem := b.waited[groupTopic{group, topic}]
		return hasThem && alertrule.MayGiveUp(waited, b.reports(adminext.DiskAlmostFull))
	})
}

// offersLastResort reports whether the remedy for a case of a rule ends with the rule's last resort.
func (f *findings) offersLastResort(rule alertrule.Rule, c adminext.Condition) bool {
	fitsTheCase := rule.OfflineRemedy == "" || c.Offline
	return rule.LastResort != "" && fitsTheCase && f.survey.mayGiveUp(c.Subject, f.argText(alertrule.DetailHead, c))
}

// offersUnsubscribe reports whether the tools add unsubscribeCommand to a remark.
func (f *findings) offersUnsubscribe(c adminext.Condition) bool {
	isWaiting := c.Name == adminext.QuietLag && f.remarks[c] > 0
	return isWaiting && !rocketmq.IsGroupTopic(c.Detail) && f.survey.mayGiveUp(c.Subject, c.Detail)
}

func unsubscribeCommand(c adminext.Condition) cmdline.Line {
	return cmdline.Build("castor consumer unsubscribe %s -topic %s", c.Subject, c.Detail)
}
