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
	"time"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/planner"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/typed"
	"github.com/castor-mq/castor/internal/cli"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/store/queue"
)

// routePatience bounds the wait for the name servers to learn of a new or a deleted topic.
const routePatience, routePollInterval = 5 * time.Second, 50 * time.Millisecond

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
func (t *tool) presentTopic(ctx context.Context, r *adminclient.Roster) (*planner.Cluster, error) {
	if adminclient.IsSystemTopic(t.operand, r.Groups()) && t.operand != rocketmq.TraceTopic {
		return nil, unchanged("the topic %q belongs to the brokers or to a consumer group", t.operand)
	}
	present := planner.ReadTopic(ctx, t.client, r.Masters(), nil, t.operand)
	for _, g := range present.Groups {
		if err := g.Unread[adminclient.KindTopic]; err != nil {
			return nil, unchanged("the topic cannot be read on %s: %w", g.Name, err)
		}
	}
	return present, nil
}

// approve prints the warnings of a plan, and fails if it has refusals.
func (t *tool) approve(plan *planner.Plan) error {
	plan.Ignore(planner.Unsupported) // The brokers decide.
	for _, f := range plan.Warnings {
		t.Notef("warning: %v", f)
	}
	if err := plan.Err(); err != nil {
		return unchanged("%w", err)
	}
	return nil
}

func defineTopicCreate(flags *flag.FlagSet) func(context.Context, *tool) error {
	change := topicFlags(flags)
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
		var wanted planner.Change
		for _, g := range present.Unopened(t.operand) {
			wanted.PutTopic(g, change.applyTo(adminclient.NewTopic(t.operand)))
		}
		open := sortedKeys(wanted.Want)
		if len(open) == 0 && present.HasTopic(t.operand) {
			return unchanged("the topic %q exists already; castor topic update changes it", t.operand)
		} else if len(open) == 0 {
			return unchanged("every broker group is being retired")
		}
		present.ReadNamedGroups(ctx, t.client, wanted)
		if err := t.createTopic(ctx, r, present.Plan(wanted)); err != nil {
			return err
		}
		isComplete := func(routed []string) bool {
			return !slices.ContainsFunc(open, func(name string) bool { return !slices.Contains(routed, name) })
		}
		if !t.awaitRoute(ctx, t.operand, isComplete) {
			t.Notef("warning: the name servers do not know all queues of the topic yet")
		}
		return t.done(r, "Created the topic %s on %s.", t.operand, strings.Join(open, ", "))
	}
}

// createTopic writes the plan of a new topic, with requests that older brokers know too.
func (t *tool) createTopic(ctx context.Context, r *adminclient.Roster, plan *planner.Plan) error {
	plan.Accept(planner.MovesKeys, planner.MovesValues) // An interrupted creation is finished in any case.
	if err := t.approve(plan); err != nil {
		return err
	}
	err := r.Change(adminclient.PerGroup, func(b adminclient.Broker) error {
		if list := plan.Placeholders[b.Name]; len(list) > 0 {
			return t.client.PutTopic(ctx, b.Addr, &list[0])
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("the topic is not created: %w", err)
	}
	err = r.Change(adminclient.PerGroup, func(b adminclient.Broker) error {
		u := plan.Updates[b.Name]
		if u == nil {
			return nil
		}
		have, _ := u.Have.Topic(t.operand)
		topic := u.Want[adminclient.TopicKey(t.operand)].(body.TopicConfig)
		topic.Attributes = adminclient.AttributeChanges(have.Attributes, topic.Attributes)
		return t.client.PutTopic(ctx, b.Addr, &topic)
	})
	if err != nil && len(plan.Updates) > 1 {
		return fmt.Errorf("%w; run the command again to finish", err)
	}
	return err
}

// awaitRoute reports whether the broker groups in a topic's route soon fulfil a condition.
func (t *tool) awaitRoute(ctx context.Context, topic string, holds func(routed []string) bool) bool {
	limited, cancel := context.WithTimeout(ctx, routePatience)
	defer cancel()
	for {
		queues, err := t.client.ReadQueues(limited, topic)
		var routed []string
		for _, q := range queues {
			routed = append(routed, q.BrokerName)
		}
		isKnown := err == nil || adminclient.Code(err) == code.TopicNotExist
		if isKnown && holds(routed) {
			return true
		}
		if !clock.Pause(limited, routePollInterval) {
			return false
		}
	}
}

func defineTopicUpdate(flags *flag.FlagSet) func(context.Context, *tool) error {
	change := topicFlags(flags)
	confirm := confirmFlag(flags)
	change.writeQueues = numberFlag(flags, "write-queues", 0, queue.MaxQueueID,
		"send only to this `number` of queues on each broker group, so that the others can be emptied")
	force := flags.Bool("force", false, "change the queues even if that moves sharding keys or hides messages")
	return func(ctx context.Context, t *tool) error {
		changesQueues := change.queues.given || change.writeQueues.given
		if !changesQueues && len(change.attributes.given) == 0 {
			return errNothingNamed
		}
		r, err := t.rosterForChange(ctx, adminclient.PerGroup)
		if err != nil {
			return err
		}
		plan, err := t.planTopicUpdate(ctx, r, change)
		if err != nil {
			return err
		}
		if *force {
			plan.Accept(planner.HidesQueues, planner.MovesKeys)
		}
		err = t.approve(plan)
		if err == nil && change.attributes.given[schema.Reserve] != "" {
			err = confirm(ctx, t, func() string {
				return fmt.Sprintf("Consumers no longer get the messages of %s that are older than %s hours.",
					t.operand, change.attributes.given[schema.Reserve])
			})
		}
		if loss := t.keepingLoss(plan); err == nil && loss != "" {
			err = confirm(ctx, t, func() string { return loss })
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

func (t *tool) planTopicUpdate(ctx context.Context, r *adminclient.Roster, change *topicChange) (*planner.Plan, error) {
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
		want := change.applyTo(have)
		wanted.Set(g.Name, key, want)
		if change.namesType {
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
	confirm := confirmFlag(flags)
	return func(ctx context.Context, t *tool) error {
		if err := t.client.CheckOwnTopic(ctx, t.operand); err != nil {
			return unchanged("%w", err)
		}
		r, err := t.rosterForChange(ctx, adminclient.TopicScope(t.operand))
		if err != nil {
			return err
		}
		exists, err := t.topicExists(ctx, r, t.operand)
		if err != nil {
			return unchanged("%w", err)
		}
		if !exists && len(r.Missing) > 0 {
			return unchanged("the running broker groups have no topic %q, and %w", t.operand, r.Missing[0].Masterless())
		} else if !exists {
			return t.topicNotFound(ctx)
		}
		err = confirm(ctx, t, func() string {
			count := "an unknown number of"
			if used, err := t.client.TopicUsage(ctx, r.Masters(), t.operand); err == nil {
				count = asText(used[t.operand].Messages)
			}
			return fmt.Sprintf("The topic %s is deleted with its settings and %s messages.", t.operand, count) +
				waitingRemark(t.readWaiting(ctx, r))
		})
		if err != nil {
			return err
		}
		if err := t.deleteTopic(ctx, r, t.operand); err != nil {
			return err
		}
		return t.done(r, "Deleted the topic %s. castor topic restore lists what can be brought back.", t.operand)
	}
}

// deleteTopic is DeleteTopicOn, but also succeeds if a name server is down, or refuses a tool
// without the cluster secret. The name servers learn of the deletion from the brokers too.
func (t *tool) deleteTopic(ctx context.Context, r *adminclient.Roster, name string) error {
	err := t.client.DeleteTopicOn(ctx, r, name)
	if _, brokersAreDone := errors.AsType[*adminclient.RouteError](err); !brokersAreDone {
		return err
	}
	isGone := func(routed []string) bool {
		return !slices.ContainsFunc(r.Groups(), func(b adminclient.Broker) bool {
			return slices.Contains(routed, b.Name)
		})
	}
	if !t.awaitRoute(ctx, name, isGone) {
		return fmt.Errorf("the brokers have deleted the topic, but the name servers still list it: %w", err)
	}
	return nil
}

// topicExists reports whether a name server or a master has a topic in the roster's cluster. For a
// user who may not read the topic, the name server's word counts.
func (t *tool) topicExists(ctx context.Context, r *adminclient.Roster, name string) (bool, error) {
	routed, _ := t.client.TopicBrokers(ctx, name) // Without a route, the masters are asked.
	for _, b := range r.Masters() {
		if adminclient.IndexOf(routed, b.Name) >= 0 {
			return true, nil
		}
		_, err := t.client.TopicConfig(ctx, b.Addr, name)
		if adminclient.Code(err) != code.TopicNotExist && !isDenied(err) {
			return err == nil, err
		}
	}
	return false, nil
}
