// Package deadletter counts and describes dead letters, for the command line and the console.
package deadletter

import (
	"context"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
)

// Count sums the dead letters of some brokers by consumer group. failures has the error of each
// broker that is left out, by its name.
func Count(
	ctx context.Context, client *adminclient.Client, brokers []adminclient.Broker,
) (sums map[string]adminext.DeadLetterCount, failures map[string]error) {
	parts := make([]map[string]adminext.DeadLetterCount, len(brokers))
	errs := make([]error, len(brokers))
	cluster.Parallel(brokers, func(i int, b adminclient.Broker) { parts[i], errs[i] = client.CountDeadLetters(ctx, b) })
	sums = map[string]adminext.DeadLetterCount{}
	failures = map[string]error{}
	for i, b := range brokers {
		if errs[i] != nil {
			failures[b.Name] = errs[i]
		} else {
			adminext.AddDeadLetters(sums, parts[i])
		}
	}
	return sums, failures
}

// Queue is what the brokers know about some dead letters of a consumer group, besides the messages.
type Queue struct {
	Marks adminclient.DeadLetterMarks
	// Unmarked says why a broker has not told its marks, by its name.
	Unmarked map[string]error
	// Group is the consumer group as the first of those brokers has it, or nil if none has.
	Group *body.SubscriptionGroupConfig
}

// Read asks each broker that has some of the spans once.
func Read(ctx context.Context, client *adminclient.Client, group string, spans []adminclient.Span) *Queue {
	q := &Queue{Marks: adminclient.DeadLetterMarks{}, Unmarked: map[string]error{}}
	var asked []string
	for _, s := range spans {
		name := s.Queue.BrokerName
		if slices.Contains(asked, name) {
			continue
		}
		asked = append(asked, name)
		if counts, err := client.DeadLetterCounts(ctx, s.Queue.Addr, group); err != nil {
			q.Unmarked[name] = err
		} else {
			q.Marks[name] = counts[group].Handled
		}
		if q.Group == nil {
			q.Group = readGroup(ctx, client, s.Queue.Addr, group)
		}
	}
	return q
}

// readGroup returns nil after a failure too, which only leaves the causes unknown.
func readGroup(ctx context.Context, client *adminclient.Client, addr, name string) *body.SubscriptionGroupConfig {
	table, _ := client.OneGroup(ctx, addr, name)
	if config, ok := table[name]; ok {
		return &config
	}
	return nil
}

// Letter describes a dead letter.
type Letter struct {
	// Topic is the one that its producer has sent it to, or "" if it does not say.
	Topic      string
	FailedAtMs int64
	// State is adminext.Dead while it is open.
	State    adminext.State
	Attempts int32
	Cause    adminclient.DeadCause
}

// Describe describes one of the queue's messages.
func (q *Queue) Describe(m *adminclient.Message) Letter {
	return Letter{
		Topic: m.OriginalTopic(), FailedAtMs: m.Record.StoreTimestamp(), Attempts: rocketmq.Attempts(&m.Record),
		State: q.Marks.State(m.Broker.Queue(m.Topic(), m.Record.QueueID()), m.QueueOffset()),
		Cause: adminclient.CauseOf(m, q.Group),
	}
}
