package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The kinds of unfinished messages. The first two belong to a consumer group, whose offsets have
// passed them. The others belong to a topic, in which they have not appeared yet.
const (
	kindRetries      = "retries"
	kindPops         = "pops"
	kindDelayed      = "delayed"
	kindTimers       = "timers"
	kindTransactions = "transactions"
)

var allKinds = []string{kindRetries, kindPops, kindDelayed, kindTimers, kindTransactions}

const (
	defaultDelayLevels = 18
	// maxCensusReads bounds the messages that one count reads from a queue of a system topic.
	maxCensusReads = 100_000
)

// tally is the number of unfinished messages of one kind, owner and broker group.
type tally struct {
	kind, broker string
	owner        string // A consumer group or a topic. It is empty if the number is unknown.
	count        int64
	unknown      error // The reason why the number is unknown.
}

// backlog is everything unfinished at the source. It has no tally of 0.
type backlog []tally

// of returns the part that concerns a consumer group.
func (b backlog) of(group string) backlog {
	return slices.DeleteFunc(slices.Clone(b), func(t tally) bool {
		belongsToGroup := t.kind == kindRetries || t.kind == kindPops
		return belongsToGroup && t.unknown == nil && t.owner != group
	})
}

// refusal returns an error unless every kind in b is ignored.
func (b backlog) refusal(ignored []string) error {
	kinds := slices.DeleteFunc(slices.Clone(allKinds), func(kind string) bool {
		return slices.Contains(ignored, kind) || !slices.ContainsFunc(b, func(t tally) bool { return t.kind == kind })
	})
	if len(kinds) == 0 {
		return nil
	}
	return fmt.Errorf("the source has unfinished messages, or cannot rule them out; "+
		"let them finish, or give -ignore %s to leave them behind", strings.Join(kinds, ","))
}

func (b backlog) lines() []string {
	if len(b) == 0 {
		return nil
	}
	lines := []string{"", "UNFINISHED\tOF\tSOURCE\tCOUNT"}
	for _, t := range b {
		count := fmt.Sprint(t.count)
		if t.unknown != nil {
			count = fmt.Sprintf("unknown: %q", t.unknown)
		}
		lines = append(lines, fmt.Sprintf("%s\t%s\t%s\t%s", t.kind, cmp.Or(t.owner, "-"), t.broker, count))
	}
	return lines
}

// unfinishedOfGroups counts for the groups of -groups, or for all that consume the topics.
func (m *mirror) unfinishedOfGroups(ctx context.Context) (backlog, error) {
	var groups []string
	for topic := range m.topics {
		counts, err := m.source.routeShape(ctx, topic)
		if err != nil {
			return nil, err
		}
		found, err := m.source.consumerGroups(ctx, topic, counts)
		if err != nil {
			return nil, err
		}
		groups = append(groups, found...)
	}
	for _, group := range m.groups {
		if !slices.Contains(groups, group) {
			return nil, fmt.Errorf("group %q: %w", group, errNoOffsets)
		}
	}
	if len(m.groups) > 0 {
		groups = m.groups
	}
	return m.unfinished(ctx, slices.Compact(slices.Sorted(slices.Values(groups))))
}

// unfinished asks every broker group that can have messages of the topics. The numbers of one that
// is away are unknown.
func (m *mirror) unfinished(ctx context.Context, groups []string) (backlog, error) {
	var brokers []string
	for topic := range m.topics {
		counts, err := m.source.routeShape(ctx, topic)
		if err != nil {
			return nil, err
		}
		expected, err := m.expectedGroups(ctx, topic, counts)
		if err != nil {
			return nil, err
		}
		brokers = slices.AppendSeq(brokers, maps.Keys(expected))
	}
	brokers = slices.Compact(slices.Sorted(slices.Values(brokers)))
	parts := make([]backlog, len(brokers))
	err := m.inParallel(len(brokers), func(i int) error {
		c := census{cluster: m.source, broker: brokers[i], topics: m.topicNames(), groups: groups}
		parts[i] = c.take(ctx)
		return ctx.Err()
	})
	return slices.Concat(parts...), err
}

// census counts the unfinished messages on one broker group.
type census struct {
	*cluster
	broker         string
	topics, groups []string

	config map[string]string
	counts map[[2]string]int64 // By kind and owner.
}

// take counts each state of a message before those into which it can turn.
func (c *census) take(ctx context.Context) (result backlog) {
	c.counts = map[[2]string]int64{}
	configErr := c.onMaster(c.broker, func(addr string) (err error) {
		c.config, err = c.admin.BrokerConfig(ctx, addr)
		return err
	})
	unknown := map[string]error{}
	for _, step := range []struct {
		count func(context.Context) error
		kinds []string
	}{
		{c.countTransactions, []string{kindTransactions}},
		{c.countTimers, []string{kindTimers}},
		{c.countPops, []string{kindPops}},
		{c.countDelayLevels, []string{kindDelayed, kindRetries}},
		{c.countRetryTopics, []string{kindRetries}},
	} {
		err := configErr
		if err == nil {
			err = step.count(ctx)
		}
		for _, kind := range step.kinds {
			unknown[kind] = cmp.Or(unknown[kind], err)
		}
	}
	for _, kind := range allKinds {
		owners := c.topics
		if kind == kindRetries || kind == kindPops {
			owners = c.groups
		}
		for _, owner := range owners {
			if count := c.counts[[2]string{kind, owner}]; count > 0 {
				result = append(result, tally{kind: kind, broker: c.broker, owner: owner, count: count})
			}
		}
		if unknown[kind] != nil && len(owners) > 0 {
			result = append(result, tally{kind: kind, broker: c.broker, unknown: unknown[kind]})
		}
	}
	return result
}

// add may be called for any owner. Only those of the census are reported.
func (c *census) add(kind, owner string, count int64) { c.counts[[2]string{kind, owner}] += count }

func (c *census) query(ctx context.Context, rc code.Request, h header.Appender, out any) error {
	return c.onMaster(c.broker, func(addr string) error { return c.callJSON(ctx, addr, rc, h, nil, out) })
}

// countListed counts with one of Castor's requests for the pending messages of a topic.
func (c *census) countListed(
	ctx context.Context, kind string, list func(context.Context, string, string) (*adminext.PendingList, error),
) error {
	return c.onMaster(c.broker, func(addr string) error {
		for _, topic := range c.topics {
			pending, err := list(ctx, addr, topic)
			if err != nil {
				return err
			}
			c.add(kind, topic, pending.Total)
		}
		return nil
	})
}

func (c *census) countTransactions(ctx context.Context) error {
	if err := c.countListed(ctx, kindTransactions, c.admin.OpenTransactions); !unsupported(err) {
		return err
	}
	return c.countJavaTransactions(ctx)
}

func (c *census) countTimers(ctx context.Context) error {
	if err := c.countListed(ctx, kindTimers, c.admin.PendingTimers); !unsupported(err) {
		return err
	}
	timers, err := c.javaTimers(ctx, c.topics...)
	for topic, count := range timers {
		c.add(kindTimers, topic, count)
	}
	return err
}

func (c *census) countPops(ctx context.Context) error {
	for _, group := range c.groups {
		for _, topic := range c.topics {
			var pops adminext.PendingList
			h := &header.GetConsumeStatsRequest{ConsumerGroup: group, Topic: topic}
			if err := c.query(ctx, code.CountUnackedPops, h, &pops); unsupported(err) {
				return c.countJavaPops(ctx)
			} else if err != nil {
				return err
			}
			c.add(kindPops, group, pops.Total)
		}
	}
	return nil
}

func (c *census) runtimeInfo(ctx context.Context) (info adminext.BrokerStatus, _ error) {
	err := c.onMaster(c.broker, func(addr string) (err error) {
		info, err = c.admin.BrokerStatus(ctx, addr)
		return err
	})
	return info, err
}

// countDelayLevels counts delayed messages, and the retries of push consumers that are not due yet.
func (c *census) countDelayLevels(ctx context.Context) error {
	var delivered body.DelayOffsetSerializeWrapper
	if err := c.query(ctx, code.GetAllDelayOffset, nil, &delivered); err != nil {
		return err
	}
	for id := range int32(max(defaultDelayLevels, len(strings.Fields(c.config["messageDelayLevel"])))) {
		q := c.queue(rocketmq.ScheduleTopic, c.broker, id)
		if err := c.readFrom(ctx, q, delivered.OffsetTable[id+1], func(r *record) error {
			if group, isRetry := strings.CutPrefix(realTopic(r), message.RetryPrefix); isRetry {
				c.add(kindRetries, group, 1)
			} else {
				c.add(kindDelayed, realTopic(r), 1)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

func realTopic(r *record) string { return string(r.props.Lookup(message.PropRealTopic)) }

// countRetryTopics counts the retries that are due. A push group has one topic for all of them.
func (c *census) countRetryTopics(ctx context.Context) error {
	for _, group := range c.groups {
		names := []string{message.RetryPrefix + group}
		for _, topic := range c.topics {
			names = append(names, receipt.RetryV1.Topic(group, topic), receipt.RetryV2.Topic(group, topic))
		}
		for _, name := range names {
			queues, err := c.extents(ctx, c.broker, name, 0)
			if ignoring(err, code.TopicNotExist) != nil {
				return err
			}
			for _, id := range slices.Sorted(maps.Keys(queues)) {
				consumed, err := c.queue(name, c.broker, id).committed(ctx, group)
				if err != nil {
					return err
				}
				c.add(kindRetries, group, max(0, queues[id].MaxOffset-max(consumed, queues[id].MinOffset)))
			}
		}
	}
	return nil
}

var errTooMany = errors.New("too many messages to read for a count of the unfinished ones")

// readFrom visits the messages of a system topic's queue from an offset on. It does not pull if
// there are none, because brokers do not let all users read all such queues.
func (c *census) readFrom(ctx context.Context, q remoteQueue, from int64, visit func(*record) error) error {
	extent, err := q.extent(ctx)
	if from = max(from, extent.MinOffset); err == nil && extent.MaxOffset-from > maxCensusReads {
		err = errTooMany
	}
	if err == nil {
		_, err = scan(ctx, q, from, extent.MaxOffset, func(r *record) (bool, error) { return true, visit(r) })
	}
	if err != nil {
		return fmt.Errorf("count the unfinished messages in queue %d of %s: %w", q.id, q.topic, err)
	}
	return nil
}
