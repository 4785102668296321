package applycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/admin/static"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/cli"
	"github.com/castor-mq/castor/message"
)

func (t *tool) apply(ctx context.Context, f *file, o applyOptions) error {
	p, err := t.plan(ctx, f, o)
	if err != nil {
		return err
	}
	n := len(p.groups)
	text := p.kept.text("Not in the file, and removed only with -prune", n) + p.remarks.text("Notes", n) +
		p.changes.text("Changes in "+p.cluster, n) +
		p.uncompared.text("Passwords that are set again, because only a super user can compare them", n)
	switch {
	case len(p.changes.lines)+len(p.uncompared.lines) == 0:
		return t.Print(text + p.cluster + " needs no change.\n")
	case o.dryRun:
		return t.Print(text + "This was a dry run.\n")
	}
	if err := t.Print(text); err != nil {
		return err
	}
	if !o.yes {
		if agreed, err := cli.Ask(ctx, t.Stdin, t.Stdout, "Change "+p.cluster+"?"); err != nil || !agreed {
			return errors.Join(cli.ErrDeclined, err)
		}
		// The answer may have taken long, and a write replaces a whole setting.
		shown := p.changes.text("", n)
		if p, err = t.plan(ctx, f, o); err != nil {
			return err
		}
		if p.changes.text("", n) != shown {
			return errors.New("nothing was changed, because the differences are no longer those shown; run it again")
		}
	}
	if err = t.write(ctx, p); err == nil {
		err = t.verify(ctx, f, o)
	}
	if err != nil {
		return fmt.Errorf("%w\nThe file is applied only in part; run the command again to finish", err)
	}
	return t.Print(f.path + " is applied.\n")
}

func (t *tool) plan(ctx context.Context, f *file, o applyOptions) (*plan, error) {
	s, err := t.survey(ctx, f.kinds())
	if err != nil {
		return nil, err
	}
	p, err := newPlan(s, f, o.prune)
	for _, key := range p.deletions { // DeleteTopicOn would refuse only after the other changes.
		if key.Kind == adminclient.KindTopic && err == nil {
			err = t.client.CheckOwnTopic(ctx, key.Name)
		}
	}
	return p, err
}

// verify reads the cluster again, because a broker group may have returned or lost a write meanwhile.
func (t *tool) verify(ctx context.Context, f *file, o applyOptions) error {
	s, err := t.survey(ctx, f.kinds())
	if err != nil {
		return err
	}
	if p, _ := newPlan(s, f, o.prune); len(p.changes.lines) > 0 { // The next run tells its refusals.
		return errors.New(printable.Text(p.changes.text("these differences remain", len(s.groups))))
	}
	return nil
}

// write makes the changes in an order from which a new plan finds the rest. It deletes last.
func (t *tool) write(ctx context.Context, p *plan) error {
	if invariant.Enabled {
		invariant.Check(len(p.problems) == 0, "a plan with %d refusals is written", len(p.problems))
	}
	var serving []string
	for _, g := range p.groups {
		if err := t.client.PutTopics(ctx, g.Addr, p.writes.Placeholders[g.Name]); err != nil {
			return fmt.Errorf("%s: write the topics: %w", g.Name, err)
		}
		if !g.Retiring {
			serving = append(serving, g.Name)
		}
	}
	for _, topic := range sortedKeys(p.newLists) {
		if err := t.client.PutOrderList(ctx, topic, p.newLists[topic]); err != nil {
			return fmt.Errorf("cannot write the orderTopicConf of the ordered topic %q to the name servers: %w",
				topic, err)
		}
	}
	for _, config := range p.newStatic {
		if _, err := static.Create(ctx, t.client, config, serving); err != nil {
			return fmt.Errorf("write the static topic %q: %w", config.TopicName, err)
		}
	}
	var printing sync.Mutex
	for _, g := range p.groups {
		u := p.writes.Updates[g.Name]
		if u == nil {
			continue
		}
		u.Warn = func(key adminclient.Key, warning string) {
			printing.Lock()
			defer printing.Unlock()
			t.Notef("%s: %s: %s", g.Name, key, warning)
		}
		if err := t.client.WriteSettings(ctx, *u); err != nil {
			return fmt.Errorf("%s: %w", g.Name, err)
		}
	}
	return adminclient.UntilFailure(ctx, p.deletions, func(ctx context.Context, key adminclient.Key) error {
		if err := t.delete(ctx, p, key); err != nil {
			return fmt.Errorf("delete the %s: %w", key, err)
		}
		return nil
	})
}

// delete removes a topic, a consumer group or a user from the cluster.
func (t *tool) delete(ctx context.Context, p *plan, key adminclient.Key) error {
	switch key.Kind {
	case adminclient.KindTopic:
		return t.client.DeleteTopicOn(ctx, p.roster, key.Name)
	case adminclient.KindGroup: // Its topics go first, because no plan would find them afterwards.
		prefixes := []string{message.DLQPrefix}
		if !slices.ContainsFunc(p.groups, func(g *brokerGroup) bool { return g.retryOwner(key.Name) != "" }) {
			prefixes = append(prefixes, message.RetryPrefix)
		}
		for _, prefix := range prefixes {
			if err := t.client.DeleteTopicOn(ctx, p.roster, prefix+key.Name); err != nil {
				return err
			}
		}
		return t.client.DeleteGroupOn(ctx, p.roster, key.Name)
	}
	return adminclient.ForEach(p.groups, func(g *brokerGroup) error {
		_, err := t.client.DeleteUser(ctx, g.Addr, key.Name)
		return err
	})
}
