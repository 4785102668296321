package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/body"
)

// groupChange is what the flags of create and update say.
type groupChange struct {
	enabled, ordered *optional[bool]
	retries          *optional[int32]
	attributes       *attributes
}

func groupFlags(flags *flag.FlagSet) *groupChange {
	return &groupChange{
		enabled: switchFlag(flags, "enabled", "let its members consume, as a new consumer group does"),
		ordered: switchFlag(flags, "ordered", "deliver in order to gRPC and POP consumers"),
		retries: numberFlag(flags, "retries", 0, math.MaxInt32,
			"the `number` of retries before a message becomes a dead letter (a new consumer group has 16); "+
				"a remoting push consumer uses its own maxReconsumeTimes instead"),
		attributes: attributeFlag(flags, schema.GroupAttributes),
	}
}

func (c *groupChange) applyTo(group body.SubscriptionGroupConfig) body.SubscriptionGroupConfig {
	c.enabled.applyTo(&group.ConsumeEnable)
	c.ordered.applyTo(&group.ConsumeMessageOrderly)
	c.retries.applyTo(&group.RetryMaxTimes)
	group.Attributes = c.attributes.applyTo(group.Attributes)
	return group
}

// prepareGroupChange returns the roster, the tables of all its masters, and the scope of a
// change of the command line's group. Each broker group keeps for itself whether a consumer group
// is enabled.
func (t *tool) prepareGroupChange(
	ctx context.Context, namesEnabled bool,
) (*adminclient.Roster, groupTables, adminclient.Scope, error) {
	named := body.SubscriptionGroupConfig{GroupName: t.operand}
	scope := adminclient.GroupScope(named, named)
	if namesEnabled {
		scope = adminclient.PerGroup
	}
	if rocketmq.IsSystemGroup(t.operand) {
		return nil, nil, scope, unchanged("the consumer group %q belongs to a server or a tool", t.operand)
	}
	r, err := t.rosterForChange(ctx, scope)
	if err != nil {
		return nil, nil, scope, err
	}
	tables := groupTables{}
	for _, b := range r.Masters() {
		if err := tables.read(ctx, t, b); err != nil {
			return nil, nil, scope, unchanged("the consumer groups of %s cannot be read: %w", b.Name, err)
		}
	}
	return r, tables, scope, nil
}

// presentGroup returns what the masters know of the command line's consumer group.
func (t *tool) presentGroup(ctx context.Context, r *adminclient.Roster, tables groupTables) *planner.Cluster {
	present := &planner.Cluster{}
	for _, b := range r.Masters() {
		present.Add(b, tables[b.Name])
	}
	present.ReadMembers(ctx, t.client, t.operand)
	return present
}

// planGroup plans a change of the command line's consumer group. A broker group that lacks it starts
// from model, because it would otherwise create it with the defaults.
func (t *tool) planGroup(
	ctx context.Context, r *adminclient.Roster, tables groupTables, model body.SubscriptionGroupConfig,
	given *groupChange,
) *planner.Plan {
	var wanted planner.Change
	for name, table := range tables {
		have, exists := table[t.operand]
		if !exists {
			have = model
		}
		wanted.Set(name, groupKey(t.operand), given.applyTo(have))
	}
	return t.presentGroup(ctx, r, tables).Plan(wanted)
}

func defineConsumerCreate(flags *flag.FlagSet) func(context.Context, *tool) error {
	given := groupFlags(flags)
	return func(ctx context.Context, t *tool) error {
		if err := cli.CheckName(t.operand); err != nil {
			return err
		}
		r, tables, scope, err := t.prepareGroupChange(ctx, given.enabled.given)
		if err != nil {
			return err
		}
		group, exists := tables.first(t.operand)
		if exists && !t.isAutomatic(ctx, r) {
			return t.finishGroup(ctx, r, tables, scope, given)
		}
		if !exists {
			group = newGroup(t.operand)
		}
		if err := t.approve(t.planGroup(ctx, r, tables, group, given), change.OfGroup); err != nil {
			return err
		}
		request := given.applyTo(group)
		request.Attributes = adminclient.AttributeChanges(nil, request.Attributes)
		// A broker group that has these settings is written too, so that the group counts as adopted.
		err = t.editor(r).PutGroup(ctx, change.GroupRequest{
			Name: t.operand, Scope: scope,
			For: func(body.SubscriptionGroupConfig, error) (*body.SubscriptionGroupConfig, error) {
				return &request, nil
			},
		})
		if err != nil {
			return err
		}
		if exists {
			return t.done(r, "Adopted the consumer group %s, which a client had created. It keeps its offsets.",
				t.operand)
		}
		return t.done(r, "Created the consumer group %s.", t.operand)
	}
}

func newGroup(name string) (group body.SubscriptionGroupConfig) {
	group.SetDefaults()
	group.GroupName = name
	return group
}

// finishGroup fails, unless an interrupted creation has given just these settings to only some broker
// groups. It then gives them to the others.
func (t *tool) finishGroup(
	ctx context.Context, r *adminclient.Roster, tables groupTables, scope adminclient.Scope, given *groupChange,
) error {
	wanted := given.applyTo(newGroup(t.operand))
	hasBegun := false
	for _, table := range tables {
		hasBegun = hasBegun || maps.Equal(adminclient.Fields(table[t.operand]), adminclient.Fields(wanted))
	}
	plan := t.planGroup(ctx, r, tables, wanted, given)
	if !hasBegun || len(plan.Updates) == 0 {
		return unchanged("the consumer group %q exists already; castor consumer update changes it", t.operand)
	}
	if err := t.approve(plan, change.OfGroup); err != nil {
		return err
	}
	if err := t.write(ctx, r, scope, plan.Updates); err != nil {
		return err
	}
	return t.done(r, "Created the consumer group %s.", t.operand)
}

// isAutomatic reports whether all masters confirm that no operator has created or changed the command
// line's group.
func (t *tool) isAutomatic(ctx context.Context, r *adminclient.Roster) bool {
	isDefined := func(b adminext.Backlog) bool { return !b.Automatic }
	for _, b := range r.Masters() {
		list, err := t.client.Backlogs(ctx, b.Addr, adminext.BacklogQuery{Groups: []string{t.operand}})
		if err != nil || slices.ContainsFunc(list, isDefined) {
			return false
		}
	}
	return true
}

func defineConsumerUpdate(flags *flag.FlagSet) func(context.Context, *tool) error {
	given := groupFlags(flags)
	return func(ctx context.Context, t *tool) error {
		namesSetting := given.enabled.given || given.ordered.given || given.retries.given
		if !namesSetting && len(given.attributes.given) == 0 {
			return errNothingNamed
		}
		r, tables, scope, err := t.prepareGroupChange(ctx, given.enabled.given)
		if err != nil {
			return err
		}
		model, found := tables.first(t.operand)
		if !found {
			return t.groupNotFound(ctx, r, tables)
		}
		plan := t.planGroup(ctx, r, tables, model, given)
		if len(plan.Updates) == 0 {
			return unchanged("the consumer group %q has these settings already", t.operand)
		}
		if err := t.approve(plan, change.OfGroup); err != nil {
			return err
		}
		if err := t.write(ctx, r, scope, plan.Updates); err != nil {
			return err
		}
		return t.done(r, "Updated the consumer group %s.", t.operand)
	}
}

func defineConsumerDelete(flags *flag.FlagSet) func(context.Context, *tool) error {
	confirm := confirmFlag(flags)
	force := flags.Bool("force", false, "delete it even while members are online")
	return func(ctx context.Context, t *tool) error {
		r, tables, _, err := t.prepareGroupChange(ctx, false)
		if err != nil {
			return err
		}
		if _, found := tables.first(t.operand); !found {
			return t.groupNotFound(ctx, r, tables)
		}
		if members, err := t.client.Consumers(ctx, r.Masters(), t.operand); err == nil && !*force {
			return unchanged("the group has members online, such as %q, which may create it again; "+
				"stop them first, or give -force", members.ConnectionSet[0].ClientID)
		}
		err = confirm(ctx, t, func() string {
			return "The consumer group " + t.operand + " loses its settings, offsets, retries and dead letters."
		})
		if err != nil {
			return err
		}
		exists := func(other string) bool { return t.client.MayHaveGroup(ctx, r.Masters(), other) }
		_, err = t.editor(r).DeleteGroup(ctx, change.GroupDeletion{Name: t.operand, Exists: exists})
		if err != nil {
			return err
		}
		return t.done(r, "Deleted the consumer group %s. castor consumer restore lists what can be brought back.",
			plain(t.operand))
	}
}

func defineUnsubscribe(flags *flag.FlagSet) func(context.Context, *tool) error {
	topic := flags.String("topic", "", "the `topic` to give up; the group's other topics stay")
	cli.Short(flags, "t", "topic")
	action := newActionFlags(flags)
	return func(ctx context.Context, t *tool) error {
		if *topic == "" {
			return errors.New("name the topic with -topic")
		}
		r, err := t.roster(ctx)
		if err != nil {
			return err
		}
		effect := func(verb string, n int64) string {
			return fmt.Sprintf("%s %s up %s, with %s.", t.operand, verb, *topic, counted(n, "unread message"))
		}
		var declined error
		n, err := t.client.Unsubscribe(ctx, r, t.operand, *topic, func(n int64) bool {
			if !*action.dryRun {
				declined = action.agree(ctx, t, func(terms *change.Terms) string {
					terms.Count(n)
					return effect("will give", n)
				})
			}
			return !*action.dryRun && declined == nil
		})
		if err = cmp.Or(err, declined); err != nil {
			return err
		}
		text := effect("has given", n) + "\nTo undo that, run " +
			cmdline.Build("castor consumer restore %s", t.operand).String() + "\n"
		if *action.dryRun {
			text = effect("would give", n) + "\n" + dryRunNote
		}
		return t.printChange(*action.asJSON, cli.Object{"messages": n, "dryRun": *action.dryRun}, text)
	}
}
