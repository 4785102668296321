package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/typed"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/queue"
)

// topicChange is what the flags of create and update say.
type topicChange struct {
	queues, writeQueues *optional[int32]
	attributes          *attributes
	namesType           bool // The type comes from -type, and not from -attribute.
}

func topicFlags(flags *flag.FlagSet) *topicChange {
	c := &topicChange{attributes: attributeFlag(flags, schema.TopicAttributes), writeQueues: &optional[int32]{}}
	c.queues = numberFlag(flags, "queues", 1, queue.MaxQueueID,
		"the `number` of queues on each broker group (a new topic has 8)")
	flags.Func("type", "the `type` of its messages: NORMAL, FIFO, DELAY, TRANSACTION, PRIORITY, LITE, "+
		"or MIXED if the brokers have enableMixedMessageType",
		func(text string) error {
			c.namesType = true
			return c.attributes.set(schema.MessageType, strings.ToUpper(text))
		})
	flags.Func("retention", "hide its messages after this `time`, such as 2h or 7d; 0 is the brokers' retention",
		func(text string) error {
			hours, ok := typed.Number(text, typed.Hours)
			if !ok || hours < 0 {
				return errors.New("the retention must be " + typed.Want(typed.Hours, ""))
			}
			if hours == 0 {
				text = ""
			}
			return c.attributes.set(schema.Reserve, text)
		})
	flags.BoolFunc("keep-unread", "delete no message, by age or for space, that a consumer group has yet to consume",
		func(text string) error {
			keeps, err := strconv.ParseBool(text)
			if err != nil {
				return errors.New("give true or false")
			} else if !keeps {
				return cmp.Or(c.attributes.set(schema.KeepUnread, ""), c.attributes.set(schema.KeepFor, ""))
			}
			return c.attributes.set(schema.KeepUnread, "true")
		})
	flags.Func("keep-for", "like -keep-unread, but only for these consumer `groups`, as in billing,audit",
		func(text string) error { return c.attributes.set(schema.KeepFor, text) })
	return c
}

func (c *topicChange) applyTo(topic body.TopicConfig) body.TopicConfig {
	c.queues.applyTo(&topic.ReadQueueNums)
	c.queues.applyTo(&topic.WriteQueueNums)
	c.writeQueues.applyTo(&topic.WriteQueueNums)
	topic.Attributes = c.attributes.applyTo(topic.Attributes)
	return topic
}

// presentTopic returns what the broker groups have of the command line's topic.
func (t *tool) presentTopic(ctx context.Context, r *adminclient.Roster) (*change.TopicRequests, error) {
	if adminclient.IsSystemTopic(t.operand, r.Groups()) && t.operand != rocketmq.TraceTopic {
		return nil, unchanged("the topic %q belongs to the brokers or to a consumer group", t.operand)
	}
	present := t.editor(r).ReadTopics(ctx, t.operand)
	for _, g := range present.Groups {
		if err := g.Unread[adminclient.KindTopic]; err != nil {
			return nil, unchanged("the topic cannot be read on %s: %w", g.Name, err)
		}
	}
	return present, nil
}

// approve prints the warnings of a plan, and fails if it has refusals.
func (t *tool) approve(plan *planner.Plan, cases ...change.Case) error {
	change.Castor.Review(plan, cases...)
	for _, f := range plan.Warnings {
		t.Remarkf("warning: %v", f)
	}
	if err := plan.Err(); err != nil {
		return unchanged("%w", err)
	}
	return nil
}

func defineTopicCreate(flags *flag.FlagSet) func(context.Context, *tool) error {
	given := topicFlags(flags)
	return func(ctx context.Context, t *tool) error {
		if err := cli.CheckName(t.operand); err != nil {
			return err
		}
		if err := t.client.CheckOwnTopic(ctx, t.operand); err != nil {
			return unchanged("%w", err)
		}
		r, err := t.rosterForChange(ctx, adminclient.PerGroup)
		if err != nil {
			return err
		}
		present, err := t.presentTopic(ctx, r)
		if err != nil {
			return err
		}
		present.ReadStates(ctx, t.client)
		for _, g := range present.Unopened(t.operand) {
			present.Add(g, given.applyTo(adminclient.NewTopic(t.operand)))
		}
		open := sortedKeys(present.Requests)
		if len(open) == 0 && present.HasTopic(t.operand) {
			return unchanged("the topic %q exists already; castor topic update changes it", t.operand)
		} else if len(open) == 0 {
			return unchanged("every broker group is being retired")
		}
		present.ReadNamedGroups(ctx, t.client, present.Wanted)
		plan := present.Plan(present.Wanted)
		if err := t.approve(plan, change.Creation); err != nil {
			return err
		}
		if err := t.editor(r).PutTopics(ctx, present, plan); err != nil && len(open) > 1 {
			return fmt.Errorf("%w; run the command again to finish", err)
		} else if err != nil {
			return err
		}
		isComplete := func(routed []string) bool {
			return !slices.ContainsFunc(open, func(name string) bool { return !slices.Contains(routed, name) })
		}
		if !t.editor(r).AwaitRoute(ctx, t.operand, isComplete) {
			t.Remarkf("warning: the name servers do not know all queues of the topic yet")
		}
		return t.done(r, "Created the topic %s on %s.", t.operand, strings.Join(open, ", "))
	}
}

func defineTopicUpdate(flags *flag.FlagSet) func(context.Context, *tool) error {
	given := topicFlags(flags)
	confirm := confirmFlag(flags)
	given.writeQueues = numberFlag(flags, "write-queues", 0, queue.MaxQueueID,
		"send only to this `number` of queues on each broker group, so that the others can be emptied")
	force := flags.Bool("force", false, "change the queues even if that moves sharding keys or hides messages")
	return func(ctx context.Context, t *tool) error {
		changesQueues := given.queues.given || given.writeQueues.given
		if !changesQueues && len(given.attributes.given) == 0 {
			return errNothingNamed
		}
		r, err := t.rosterForChange(ctx, adminclient.PerGroup)
		if err != nil {
			return err
		}
		plan, err := t.planTopicUpdate(ctx, r, given)
		if err != nil {
			return err
		}
		var cases []change.Case
		if *force {
			cases = append(cases, change.Forced)
		}
		err = t.approve(plan, cases...)
		if err == nil {
			loss := t.keepingLoss(plan)
			if hours := given.attributes.given[schema.Reserve]; hours != "" {
				loss = fmt.Sprintf("Consumers no longer get the messages of %s that are older than %s hours.\n%s",
					t.operand, hours, loss)
			}
			err = confirm(ctx, t, func() string { return strings.TrimSpace(loss) })
		}
		if err != nil {
			return err
		}
		if err := t.write(ctx, r, adminclient.PerGroup, plan.Updates); err != nil {
			return err
		}
		t.warnOfUnprotected(ctx, r.Masters(), t.operand)
		return t.done(r, "Updated the topic %s.", t.operand)
	}
}

func (t *tool) planTopicUpdate(ctx context.Context, r *adminclient.Roster, given *topicChange) (*planner.Plan, error) {
	present, err := t.presentTopic(ctx, r)
	if err != nil {
		return nil, err
	}
	key := adminclient.TopicKey(t.operand)
	if present.First(key) == nil {
		return nil, t.topicNotFound(ctx)
	}
	var wanted planner.Change
	hasEffect := false // Writing the default type into the attributes has none.
	for _, g := range present.Groups {
		have, exists := g.Topic(t.operand)
		if !exists {
			continue
		}
		want := given.applyTo(have)
		wanted.Set(g.Name, key, want)
		if given.namesType {
			have = t.withDefaultType(ctx, g.Broker, have)
		}
		hasEffect = hasEffect || !maps.Equal(adminclient.Fields(have), adminclient.Fields(want))
	}
	if !hasEffect {
		return nil, unchanged("the topic %q has these settings already", t.operand)
	}
	return present.ReadAndPlan(ctx, t.client, wanted), nil
}

// withDefaultType returns a topic with the type that it has without the attribute. In Castor that
// is NORMAL. In Apache RocketMQ it is UNSPECIFIED, which its proxy refuses, so there the attribute
// makes a difference. A broker that does not show its status is treated like Apache's.
func (t *tool) withDefaultType(ctx context.Context, b adminclient.Broker, topic body.TopicConfig) body.TopicConfig {
	if topic.Attributes[schema.MessageType] != "" {
		return topic
	}
	if status, err := t.client.BrokerStatus(ctx, b.Addr); err == nil && status.IsCastor {
		normal := attributes{given: map[string]string{schema.MessageType: "NORMAL"}}
		topic.Attributes = normal.applyTo(topic.Attributes)
	}
	return topic
}

func defineTopicDelete(flags *flag.FlagSet) func(context.Context, *tool) error {
	agree := agreeFlag(flags)
	return func(ctx context.Context, t *tool) error {
		if err := t.client.CheckOwnTopic(ctx, t.operand); err != nil {
			return unchanged("%w", err)
		}
		r, err := t.rosterForChange(ctx, adminclient.TopicScope(t.operand))
		if err != nil {
			return err
		}
		exists, err := t.editor(r).TopicExists(ctx, t.operand)
		if err != nil {
			return unchanged("%w", err)
		}
		if !exists && len(r.Missing) > 0 {
			return unchanged("the running broker groups have no topic %q, and %w", t.operand, r.Missing[0].Masterless())
		} else if !exists {
			return t.topicNotFound(ctx)
		}
		err = agree(ctx, t, func(terms *change.Terms) string {
			count := "an unknown number of"
			if used, err := t.client.TopicUsage(ctx, r.Masters(), t.operand); err == nil {
				count = asText(used[t.operand].Messages)
				terms.Count(used[t.operand].Messages)
			}
			waiting := t.readWaiting(ctx, r)
			if waiting != nil {
				terms.Count(waiting.Timers, waiting.Delayed, waiting.Transactions, waiting.Retries)
			}
			return fmt.Sprintf("The topic %s is deleted with its settings and %s messages.", t.operand, count) +
				waitingRemark(waiting)
		})
		if err != nil {
			return err
		}
		if err := t.editor(r).DeleteTopic(ctx, t.operand); err != nil {
			return err
		}
		return t.done(r, "Deleted the topic %s. castor topic restore lists what can be brought back.", t.operand)
	}
}
