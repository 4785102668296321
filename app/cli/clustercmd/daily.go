package clustercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// This file has what castor topic, consumer, user, config and host list have in common.

// subcommand is bind for a command whose Name has two words, such as "topic list". It adds
// -cluster.
func subcommand(env cli.Env, define definition, c cli.Command) cli.Command {
	c = bind(env, func(flags *flag.FlagSet) func(context.Context, *tool) error {
		name := flags.String("cluster", "", "the `cluster`, if the name servers know several")
		run := define(flags)
		return func(ctx context.Context, t *tool) error {
			t.cluster = cmp.Or(*name, t.client.Cluster)
			t.namesCluster = *name != ""
			if t.namesCluster {
				t.client.Cluster = ""
			}
			return run(ctx, t)
		}
	}, c)
	_, c.Name, _ = strings.Cut(c.Name, " ")
	return c
}

// roster finds the broker groups of the one cluster that a command concerns. At least one has a
// master.
func (t *tool) roster(ctx context.Context) (*adminclient.Roster, error) {
	r, err := t.client.Roster(ctx, t.cluster)
	if err != nil {
		return nil, err
	}
	t.noteOtherClusters(ctx)
	if clusters := adminclient.Clusters(r.Brokers); len(clusters) > 1 {
		return nil, fmt.Errorf("the name servers know the clusters %q; choose one with -cluster", clusters)
	}
	if len(r.Masters()) > 0 {
		return r, nil
	}
	if len(r.Missing) > 0 {
		return r, adminclient.ForEach(r.Missing, adminclient.Broker.Masterless) // See orReplicas.
	}
	return nil, r.RequireAll(adminclient.PerGroup) // It names the clusters that exist.
}

// orReplicas takes the results of roster for a command that only reads. It needs no master while a replica runs.
func orReplicas(r *adminclient.Roster, err error) (*adminclient.Roster, error) {
	if r != nil && len(r.Masters()) == 0 && len(runningGroups(r)) > 0 {
		return r, nil
	}
	return r, err
}

// runningGroups returns the masters, and a replica of each broker group that has no master.
func runningGroups(r *adminclient.Roster) []adminclient.Broker {
	return slices.DeleteFunc(r.Groups(), func(b adminclient.Broker) bool { return b.Addr == "" })
}

// routeRoster is roster for a command about messages. Unless -cluster is given, it adds the neighbors in the
// route of a topic, or all neighbors if topic is empty.
func (t *tool) routeRoster(ctx context.Context, topic string) (*adminclient.Roster, error) {
	if t.client.Cluster == "" {
		return t.roster(ctx)
	}
	own, err := t.client.Brokers(ctx, t.cluster) // Apache's name servers forget a cluster that is down.
	if err != nil {
		return nil, err
	}
	concerns := func(moved string) bool { return topic == "" || topic == moved || rocketmq.IsGroupTopic(topic) }
	for _, name := range t.client.AbsentSides(ctx)(concerns) {
		if !slices.Contains(t.unknown, name) {
			t.unknown = append(t.unknown, name)
			t.Remarkf("warning: this leaves out %s, which is down or has been removed", plain(name))
		}
	}
	if topic == "" {
		return t.client.Roster(ctx)
	}
	routed, err := t.client.TopicBrokers(ctx, topic)
	if err != nil && adminclient.Code(err) != code.TopicNotExist {
		return nil, err
	}
	return t.client.Roster(ctx, adminclient.Clusters(append(own, routed...))...)
}

// rosterForChange is roster, but fails unless a change of the given scope would reach every broker
// group.
func (t *tool) rosterForChange(ctx context.Context, scope adminclient.Scope) (*adminclient.Roster, error) {
	r, err := t.roster(ctx)
	if err != nil {
		return nil, err
	}
	return r, r.RequireAll(scope)
}

// askFunc is askMasters or askGroups.
type askFunc func(r *adminclient.Roster, ask func(adminclient.Broker) error) error

// askMasters calls ask for each master, and notes the broker groups that are left out. It fails if
// all are.
func (t *tool) askMasters(r *adminclient.Roster, ask func(adminclient.Broker) error) error {
	return t.askBrokers(r, r.Masters(), ask)
}

// askGroups is askMasters for a command that only reads. A replica answers for a broker group without a master.
// That is a gap all the same, because the replica may be behind.
func (t *tool) askGroups(r *adminclient.Roster, ask func(adminclient.Broker) error) error {
	return t.askBrokers(r, runningGroups(r), ask)
}

func (t *tool) askBrokers(
	r *adminclient.Roster, brokers []adminclient.Broker, ask func(adminclient.Broker) error,
) error {
	hasAnswer := false
	err := adminclient.ForEach(brokers, func(b adminclient.Broker) error {
		err := ask(b)
		hasAnswer = hasAnswer || err == nil
		return err
	})
	if !hasAnswer {
		return cmp.Or(err, adminclient.ForEach(r.Missing, adminclient.Broker.Masterless))
	}
	t.noteGap(err)
	for _, b := range r.Missing {
		t.noteGap(b.Masterless())
	}
	return nil
}

// noteGap notes why a result is incomplete, unless err is nil.
func (t *tool) noteGap(err error) {
	if err == nil {
		return
	}
	if gap := printable.Sprintf("%v", err); !slices.Contains(t.gaps, gap) {
		t.gaps = append(t.gaps, gap)
	}
}

// noteUnknown is noteGap for a detail, of which it only warns if asking again would not help.
func (t *tool) noteUnknown(detail string, err error) {
	if !isDenied(err) && !errors.Is(err, adminclient.ErrNoUsage) {
		t.noteGap(err)
		return
	}
	if !slices.Contains(t.unknown, detail) {
		t.unknown = append(t.unknown, detail)
		t.Remarkf("warning: %s cannot be shown: %v", detail, err)
	}
}

func isDenied(err error) bool { return adminclient.Code(err) == code.NoPermission }

// printResult prints what a command has read, and returns its verdict.
func (t *tool) printResult(asJSON bool, result any, text func() string) error {
	output, err := indentedJSON(result)
	if !asJSON {
		output = text()
	}
	if err := cmp.Or(err, t.Print(output)); err != nil {
		return err
	}
	return t.incomplete("the result is incomplete")
}

// incomplete returns an error with the exit code 3 if there are gaps.
func (t *tool) incomplete(effect string) error {
	if len(t.gaps) == 0 {
		return nil
	}
	return &cli.Exit{Code: incompleteCode, Err: fmt.Errorf("%s: %s", effect, strings.Join(t.gaps, "; "))}
}

// notFound returns the error for a name that no master has listed. hint is a result of
// nearest.Hint.
func (t *tool) notFound(ctx context.Context, kind adminclient.Kind, hint string) error {
	if err := t.incomplete(fmt.Sprintf("the %s %q was not found, but may exist", kind, t.operand)); err != nil {
		return err
	}
	// Brokers hide names from a user who may not read the cluster.
	if brokers, err := t.client.Brokers(ctx, t.cluster); err == nil {
		if _, err := t.client.BrokerConfig(ctx, brokers[0].Addr); isDenied(err) {
			return fmt.Errorf("there is no %s %q that this user may see%s", kind, t.operand, hint)
		}
	}
	return fmt.Errorf("there is no %s %q%s", kind, t.operand, hint)
}

// warnOfMissing remarks on the names, such as Topic:Orders, that a command accepts although they do not exist.
func (t *tool) warnOfMissing(ctx context.Context, r *adminclient.Roster, subjects ...string) {
	for _, remark := range t.client.MissingSubjects(ctx, r.Masters(), subjects) {
		t.Remarkf("warning: %s", remark)
	}
}

// unchanged returns the error of a command that has written nothing.
func unchanged(format string, args ...any) error {
	return fmt.Errorf("nothing was changed: "+format, args...)
}

// errNothingNamed is the error of an update without a flag that changes something.
var errNothingNamed = unchanged("no flag says what to change; -h lists the flags")

// done reports a change that has succeeded, with the broker groups that are still to take it over.
func (t *tool) done(r *adminclient.Roster, format string, args ...any) error {
	text := printable.Sprintf(format, args...) + "\n"
	if names := adminclient.Names(r.Missing); len(names) > 0 {
		text += strings.Join(names, ", ") + " will take the change over before serving again.\n"
	}
	return t.Print(text)
}

// agreement asks a person whether to accept a loss, by the rule of change.Dialog. loss states the
// terms.
type agreement func(ctx context.Context, t *tool, loss func(*change.Terms) string) error

// agreeFlag adds -yes.
func agreeFlag(flags *flag.FlagSet) agreement {
	yes := flags.Bool("yes", false, "do not ask")
	return func(ctx context.Context, t *tool, loss func(*change.Terms) string) error {
		if *yes {
			return nil
		}
		return t.Agree(ctx, t.dialog, func(terms *change.Terms) string {
			terms.State(len(t.gaps))
			return loss(terms)
		})
	}
}

// confirm is for a loss whose whole text must stay as it was shown.
func (agree agreement) confirm(ctx context.Context, t *tool, loss func() string) error {
	return agree(ctx, t, func(terms *change.Terms) string {
		text := loss()
		terms.State(text)
		return text
	})
}

// confirmFlag adds -yes, and returns agreement.confirm.
func confirmFlag(flags *flag.FlagSet) func(ctx context.Context, t *tool, loss func() string) error {
	return agreeFlag(flags).confirm
}

// updates has the changes of the broker groups that need one, by name.
type updates map[string]*adminclient.Update

// want plans to replace a setting of a broker group, if that changes it. have is nil for a new
// setting.
func (all updates) want(b adminclient.Broker, key adminclient.Key, have, want any) {
	if have != nil && maps.Equal(adminclient.Fields(have), adminclient.Fields(want)) {
		return
	}
	all.put(b, key, have, want)
}

func (all updates) put(b adminclient.Broker, key adminclient.Key, have, want any) {
	if all[b.Name] == nil {
		settings := &adminclient.Settings{Broker: b, Values: map[adminclient.Key]any{}}
		all[b.Name] = &adminclient.Update{Have: settings, Want: map[adminclient.Key]any{}}
	}
	all[b.Name].Have.Values[key] = have
	all[b.Name].Want[key] = want
}

// editor returns what changes the broker groups of a roster. The commands rule out beforehand what
// brokers warn of.
func (t *tool) editor(r *adminclient.Roster) *change.Editor {
	return &change.Editor{Client: t.client, Policy: change.Castor, Roster: r}
}

// write makes the updates, and judges whether every broker group has them or will get them.
func (t *tool) write(ctx context.Context, r *adminclient.Roster, scope adminclient.Scope, all updates) error {
	return t.editor(r).Write(ctx, change.Writes{Plan: &planner.Plan{Updates: all}, Scope: scope})
}
