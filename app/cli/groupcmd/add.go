package groupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/admin/promise"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/remoting/code"
)

// addOptions are the flags of `castor group add`.
type addOptions struct {
	holdOptions
	like               string
	spread, skip       []string
	dryRun, incomplete bool
}

// listFlag adds a flag with names that are separated by commas.
func listFlag(flags *flag.FlagSet, list *[]string, name, usage string) {
	cli.ListFlag(flags, name, usage, func(text string) error {
		*list = append(*list, strings.Fields(strings.ReplaceAll(text, ",", " "))...)
		return nil
	})
}

func defineAdd(flags *flag.FlagSet) func(context.Context, *tool) error {
	var o addOptions
	flags.BoolVar(&o.dryRun, "dry-run", false, "show the plan and change nothing")
	flags.StringVar(&o.like, "like", "", "the `group` to follow where the existing groups disagree")
	listFlag(flags, &o.spread, "spread",
		"also copy these `topics`, which are ordered or only on some groups; * means all that are not ordered")
	listFlag(flags, &o.skip, "skip", "do not copy these `topics`")
	flags.BoolVar(&o.incomplete, "incomplete", false, "go on without the settings that cannot be copied")
	o.define(flags)
	return func(ctx context.Context, t *tool) error {
		if err := o.Check(); err != nil {
			return err
		}
		if o.release {
			return t.runner().ReleaseHolds(ctx, "add "+t.operands[0], o.dryRun)
		}
		return t.converse(func() error { return t.add(ctx, t.operands[0], o) })
	}
}

func (t *tool) add(ctx context.Context, name string, o addOptions) error {
	s, err := t.surveyForAdd(ctx, name)
	if err != nil {
		return err
	}
	p, err := planAdd(s, o, func(topics []string) map[string]planner.Order {
		return planner.OrderQuery{Groups: s.others, Topics: topics, Named: o.Ordered}.Read(ctx, t.client)
	})
	if err != nil {
		return err
	}
	t.printAddPlan(p)
	h := handover.NewHold("add "+name, p.ordered)
	switch {
	case len(p.disputes) > 0:
		return errors.New(
			"nothing was changed: the broker groups disagree as listed; make them agree, or choose one with -like")
	case len(p.impossible) > 0 && !o.incomplete && len(p.holds) == 0: // A run that holds sends has passed this check.
		return errors.New("some settings cannot be copied, so nothing was changed; -incomplete goes on without them")
	case len(p.changes)+len(p.offsets)+len(p.ordered)+len(p.static)+len(p.settings.Changes) == 0:
		t.printf("%s needs no change.\n", name)
		return nil
	case !o.dryRun:
		if err := t.agree("Change "+name+"?", p.terms(), h, &o.holdOptions); err != nil {
			return err
		}
	}
	if err := t.requireAllGroups(ctx, s.target.Cluster); err != nil { // One may have failed during the survey.
		return err
	}
	if _, _, err := t.runner().PlanHold(ctx, h.Command, h.Topics, o.Options); err != nil {
		return err
	} else if o.dryRun {
		t.printf("This was a dry run.\n")
		return nil
	}
	if err = t.copySettings(ctx, p); err == nil {
		err = t.remapStatic(ctx, p.static)
	}
	if err != nil {
		return fmt.Errorf("%w; run the command again to finish", err)
	}
	open := func() error { return openOrdered(ctx, t.runner(), p, o.Options) }
	if err := t.runner().WhileHeld(ctx, h, o.Options, open); err != nil {
		return err
	}
	t.printf("%s is added.\n", name)
	return nil
}

// mastersAround returns the masters of the cluster that has the named group.
func (t *tool) mastersAround(ctx context.Context, name string) (masters []adminclient.Broker, _ error) {
	brokers, err := t.client.Brokers(ctx, "")
	if err != nil {
		return nil, err
	}
	brokers = adminclient.WithoutStandbys(brokers)
	i := adminclient.IndexOf(brokers, name)
	if i < 0 {
		return nil, fmt.Errorf("the name server knows no broker group %q; start its brokers first", name)
	}
	own := brokers[i].Cluster
	brokers = slices.DeleteFunc(brokers, func(b adminclient.Broker) bool { return b.Cluster != own })
	err = adminclient.ForEachMaster(brokers, func(b adminclient.Broker) error {
		masters = append(masters, b)
		return nil
	})
	return masters, err
}

// requireAllGroups fails while a group of a cluster has no master. Its topics, its lag and the offsets of
// its consumer groups would be missing from a plan.
func (t *tool) requireAllGroups(ctx context.Context, cluster string) error {
	roster, err := t.client.Roster(ctx, cluster)
	if err != nil {
		return err
	}
	for _, b := range roster.Missing {
		err = errors.Join(err, b.Masterless())
	}
	if err != nil {
		return fmt.Errorf("%w; start it, or if it is gone for good, run %v",
			err, cmdline.Build("mqadmin deleteKvConfig -s %s -k BROKERNAME", routeext.DepartedNamespace))
	}
	return nil
}

func (t *tool) surveyForAdd(ctx context.Context, name string) (*addSurvey, error) {
	masters, err := t.mastersAround(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := t.requireAllGroups(ctx, masters[0].Cluster); err != nil {
		return nil, err
	}
	s := &addSurvey{subscriptions: map[adminclient.Subscription]bool{}}
	s.fitness, err = t.runner().ReadFitness(ctx, masters)
	if err != nil {
		return nil, err
	}
	s.promises, err = t.readPromises(ctx, masters)
	if err != nil {
		return nil, err
	}
	s.holds, err = t.client.Holds(ctx)
	if err != nil {
		return nil, err
	}
	s.moves, _ = t.client.Moves(ctx) // One name server is enough, and one has just answered.
	s.orderLists, err = t.client.KVTable(ctx, adminclient.OrderNamespace)
	if err != nil {
		return nil, err
	}
	drained, err := t.client.KVTable(ctx, adminclient.DrainNamespace)
	if err != nil {
		return nil, err
	}
	if _, ok := drained[name]; ok { // Its keys would move only later, and without a hold.
		return nil, fmt.Errorf("%s is drained; run mqadmin addWritePerm first", name)
	}
	for _, g := range t.client.ReadSettings(ctx, masters) {
		if report, err := t.client.Retirement(ctx, g.Addr); err == nil && report.Retirement.Stage != adminext.Serving {
			return nil, fmt.Errorf("%s is being retired; finish or cancel that first", g.Name)
		}
		if err := errors.Join(g.Unread[adminclient.KindTopic], g.Unread[adminclient.KindGroup]); err != nil {
			return nil, fmt.Errorf("read the topics and consumer groups of %s: %w", g.Name, err)
		}
		if g.Name == name {
			s.target = g
			continue
		}
		s.others = append(s.others, g)
		for sub := range g.Offsets {
			s.subscriptions[sub] = true
		}
	}
	info, err := t.client.ReadBroker(ctx, s.target.Addr)
	if err != nil {
		return nil, fmt.Errorf("read the state of %s: %w", name, err)
	}
	_, err = t.client.Quotas(ctx, s.target.Addr, "")
	s.isApache = adminclient.Code(err) == code.RequestCodeNotSupported
	s.checksUsers = auth.Protection(info.Config).Has("authentication") != ""
	return s, nil
}

// readPromises fails unless all masters of a cluster answer.
func (t *tool) readPromises(ctx context.Context, masters []adminclient.Broker) (map[string]promise.Group, error) {
	report, err := status.Read(ctx, t.client, status.Options{Cluster: masters[0].Cluster, WithoutAlerts: true})
	if err != nil {
		return nil, err
	}
	promises := report.Promises()
	for _, m := range masters {
		if _, answers := promises[m.Name]; !answers {
			return nil, fmt.Errorf("the master of %s does not show its settings; see castor status", m.Name)
		}
	}
	return promises, nil
}

// terms has the changes that printAddPlan shows.
func (p *addPlan) terms() (terms change.Terms) {
	terms.State(p.overwritten, p.settings.Changed, p.staticLines(), p.impossible)
	for _, kind := range adminclient.Kinds {
		terms.Count(int64(len(p.keys(kind))))
	}
	return terms
}

func (t *tool) printAddPlan(p *addPlan) {
	var counts []string
	for _, kind := range adminclient.Kinds {
		if n := len(p.keys(kind)); n > 0 {
			counts = append(counts, fmt.Sprintf("%s: %d", kind, n))
		}
	}
	if len(p.offsets) > 0 {
		counts = append(counts, fmt.Sprintf("consumer offset: %d", len(p.offsets)))
	}
	t.section("To be written to "+p.target.Name, counts)
	t.section("Of these, "+p.target.Name+" has other values, which are overwritten", p.overwritten)
	t.section("Settings that "+p.target.Name+" takes from the cluster", p.settings.Changed)
	t.section("Settings that "+p.target.Name+" keeps, because they promise more", p.settings.Kept)
	t.section("Notes", p.notes)
	t.section("Topics that only some groups have, and that are not copied without -spread", p.partial)
	t.section("Compacted topics, which are not copied because their keys must stay in their queues", p.compacted)
	t.section("Ordered topics, which stay where they are unless -spread names them", p.staying)
	t.printOrdered(p.ordered)
	t.section("Static topics whose queues move, with their keys", p.staticLines())
	t.section("Cannot be copied", p.impossible)
	t.section("The existing groups disagree", p.disputes)
}
