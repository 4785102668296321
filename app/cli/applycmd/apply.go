package applycmd

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/cli"
	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/printable"
)

func (t *tool) apply(ctx context.Context, f *file, o applyOptions) error {
	return t.Converse(func(env cli.Env, dialog *change.Dialog) error {
		run := *t
		run.Env = env
		return run.applyOnce(ctx, dialog, f, o)
	})
}

func (t *tool) applyOnce(ctx context.Context, dialog *change.Dialog, f *file, o applyOptions) error {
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
		var terms change.Terms
		terms.State(p.changes.text("", n))
		err := dialog.Confirm("Change "+p.cluster+"?", terms, func(question string) error {
			if agreed, err := cli.Ask(ctx, t.Stdin, t.Stdout, question); err != nil || !agreed {
				return errors.Join(cli.ErrDeclined, err)
			}
			return nil
		})
		if err != nil {
			return err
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
	var printing sync.Mutex
	editor := &change.Editor{Client: t.client, Policy: change.Castor, Roster: p.roster}
	editor.Warn = func(b adminclient.Broker, key adminclient.Key, warning string) {
		printing.Lock()
		defer printing.Unlock()
		t.Remarkf("%s: %s: %s", b.Name, key, warning)
	}
	writes := change.Writes{Plan: p.writes, Scope: adminclient.PerGroup, OrderLists: p.newLists, Static: p.newStatic}
	for _, g := range p.groups {
		if !g.Retiring {
			writes.StaticOn = append(writes.StaticOn, g.Name)
		}
	}
	if err := editor.Write(ctx, writes); err != nil {
		return err
	}
	return adminclient.UntilFailure(ctx, p.deletions, func(ctx context.Context, key adminclient.Key) error {
		if err := p.delete(ctx, editor, key); err != nil {
			return fmt.Errorf("delete the %s: %w", key, err)
		}
		return nil
	})
}

// delete removes a topic, a consumer group or a user from the cluster.
func (p *plan) delete(ctx context.Context, editor *change.Editor, key adminclient.Key) error {
	switch key.Kind {
	case adminclient.KindTopic:
		return editor.DeleteTopic(ctx, key.Name)
	case adminclient.KindGroup:
		exists := func(group string) bool { return p.first(groupKey(group)) != nil }
		_, err := editor.DeleteGroup(ctx, change.GroupDeletion{Name: key.Name, Exists: exists})
		return err
	}
	return editor.DeleteUser(ctx, key.Name)
}
