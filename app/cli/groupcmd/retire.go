package groupcmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
)

// retireOptions are the flags of `castor group retire`.
type retireOptions struct {
	holdOptions
	abandon        []string
	dryRun, cancel bool
}

func defineRetire(flags *flag.FlagSet) func(context.Context, *tool) error {
	var o retireOptions
	flags.BoolVar(&o.dryRun, "dry-run", false, "show the plan and what is left on the broker group, and change nothing")
	listFlag(flags, &o.abandon, "abandon", "do not wait for the messages of these `topics`")
	flags.BoolVar(&o.cancel, "cancel", false, "let a group that is being retired take sends again")
	o.define(flags)
	flags.Lookup("ignore").Usage = "consumer `groups` that are not waited for"
	return func(ctx context.Context, t *tool) error {
		if err := o.Check(); err != nil {
			return err
		}
		r := &retirement{tool: t, name: t.operands[0], retireOptions: o}
		if o.release {
			return t.runner().ReleaseHolds(ctx, r.command(), o.dryRun)
		}
		return t.converse(func() error {
			r.retireOptions = o
			return r.run(ctx)
		})
	}
}

// retirement is one run of the command.
type retirement struct {
	*tool
	retireOptions
	name string
	plan *retirePlan
}

func (r *retirement) command() string { return "retire " + r.name }

func (r *retirement) run(ctx context.Context) error {
	if over, err := r.resumeRemoval(ctx); over || err != nil {
		return err
	}
	var err error
	r.plan, err = r.makePlan(ctx)
	if err != nil {
		return err
	}
	r.printPlan()
	if err := r.plan.check(); err != nil {
		return err
	}
	question := "Retire " + r.name + ", and stop its brokers for good?"
	if r.cancel {
		question = "Let " + r.name + " take sends again?"
	}
	h := handover.NewHold(r.command(), r.plan.ordered)
	if !r.dryRun {
		if err := r.agree(question, r.plan.terms(), h, &r.holdOptions); err != nil {
			return err
		}
	}
	if _, _, err := r.runner().PlanHold(ctx, h.Command, h.Topics, r.Options); err != nil {
		return err
	} else if r.dryRun {
		r.printf("This was a dry run.\n")
		return nil
	}
	if r.cancel && !handover.IsWritable(r.plan.permission) {
		return r.moveKeys(ctx, adminext.Serving, r.name+" is no longer being retired, and stays read-only.")
	} else if r.cancel {
		return r.moveKeys(ctx, adminext.Serving, r.name+" takes sends again.")
	}
	if err := r.retire(ctx); err != nil {
		return fmt.Errorf("%w; run the command again to go on, or with -cancel", err)
	}
	return nil
}

func (r *retirement) makePlan(ctx context.Context) (*retirePlan, error) {
	s, err := r.survey(ctx)
	if err != nil {
		return nil, err
	}
	p, err := planRetirement(s, r.retireOptions)
	if err != nil || r.cancel {
		return p, err
	}
	proposal := p.want
	proposal.Stage = max(p.stage, adminext.Draining)
	report, err := r.client.PreviewRetirement(ctx, s.group.Addr, proposal)
	if err != nil {
		return nil, err
	}
	p.takeReport(s, report)
	return p, nil
}

// catchUp plans again once the broker group is closed, because sends may have created topics since
// the first plan. It gives the broker group the consumer groups and offsets that it must wait for.
func (r *retirement) catchUp(ctx context.Context) error {
	p, err := r.makePlan(ctx)
	if err != nil {
		return err
	}
	addr, err := r.runner().MasterOf(ctx, r.name)
	if err = cmp.Or(err, p.check()); err != nil {
		return err
	}
	if err := r.client.PutGroups(ctx, addr, slices.Collect(maps.Values(p.groups))); err != nil {
		return err
	}
	return r.client.CommitFirstOffsets(ctx, addr, p.offsets)
}

func (r *retirement) retire(ctx context.Context) error {
	if err := r.requireAllGroups(ctx, r.plan.cluster); err != nil { // One may have failed during the question.
		return err
	}
	if err := r.remapStatic(ctx, r.plan.remaps); err != nil {
		return err
	}
	stage := max(r.plan.stage, adminext.Draining)
	if err := r.moveKeys(ctx, stage, r.name+" has left the producers' routes."); err != nil {
		return err
	}
	if stage == adminext.Draining {
		r.pause(ctx, "producers")
	}
	for {
		if err := r.setStage(ctx, adminext.Closed); err != nil {
			return err
		}
		if err := r.await(ctx, func() error { return r.catchUp(ctx) }); err != nil {
			return err
		}
		if err := r.awaitNoDebts(ctx); err != nil {
			return err
		}
		if err := r.dropStaticItems(ctx); err != nil {
			return err
		}
		if err := r.setStage(ctx, adminext.Hidden); err != nil {
			return err
		}
		r.printf("%s has nothing left to deliver, and has left the consumers' routes.\n", r.name)
		r.pause(ctx, "consumers")
		// A consumer may have returned a message, or an operator reset an offset, in the meantime.
		switch group, err := r.awaitReplicas(ctx); {
		case err != nil:
			return err
		case group != nil:
			if err := r.noteTimers(ctx); err != nil {
				return err
			}
			return r.remove(ctx, group)
		}
	}
}

func (r *retirement) pause(ctx context.Context, who string) {
	r.printf("Waiting %v for the %s to learn that.\n", r.RouteWait, who)
	clock.Sleep(ctx, r.client.Clock, r.RouteWait)
}

// moveKeys changes the stage, and with it the writable queues, while the ordered topics are held.
func (r *retirement) moveKeys(ctx context.Context, stage adminext.Stage, done string) error {
	err := r.runner().WhileHeld(ctx, handover.NewHold(r.command(), r.plan.ordered), r.Options, func() error {
		if err := r.setStage(ctx, stage); adminclient.Code(err) == code.InvalidParameter {
			return handover.UnchangedError{Err: err} // The cluster has changed since the plan was made.
		} else if err != nil {
			return err
		}
		return r.runner().PutOrderLists(ctx, r.plan.orderLists)
	})
	if err == nil {
		r.printf("%s\n", done)
	}
	return err
}

// setStage returns once the name servers show the stage.
func (r *retirement) setStage(ctx context.Context, stage adminext.Stage) error {
	want := r.plan.want
	want.Stage = stage
	if err := r.await(ctx, func() error {
		addr, err := r.runner().MasterOf(ctx, r.name)
		if err != nil {
			return err
		}
		return r.client.SetRetirement(ctx, addr, want)
	}); err != nil {
		return err
	}
	return r.await(ctx, func() error { return r.checkRoutes(ctx, stage) })
}

// checkRoutes fails while a name server has not learned of the stage. A hold hides the permission of
// an ordered topic, so it looks at a topic that every broker has.
func (r *retirement) checkRoutes(ctx context.Context, stage adminext.Stage) error {
	routes, err := r.runner().Routes(ctx, rocketmq.SelfTestTopic)
	if err != nil {
		return err
	}
	// Only a group that returns must regain the permission to write: an operator may take it meanwhile.
	needed := r.plan.permission & rocketmq.PermRead
	withheld := stage.Withheld()
	if stage == adminext.Serving {
		needed = r.plan.permission & rocketmq.PermReadWrite
	}
	for i, route := range routes {
		at := slices.IndexFunc(route.QueueDatas, func(q body.QueueData) bool { return q.BrokerName == r.name })
		if at < 0 || route.QueueDatas[at].Perm&(needed|withheld) != needed&^withheld ||
			!slices.Contains(routes[0].QueueDatas, route.QueueDatas[at]) {
			return fmt.Errorf("the name server %s does not show that %s is %v", r.client.NameServers[i], r.name, stage)
		}
	}
	return nil
}

func (r *retirement) awaitNoDebts(ctx context.Context) error {
	return r.await(ctx, func() error {
		addr, err := r.runner().MasterOf(ctx, r.name)
		if err != nil {
			return err
		}
		report, err := r.client.Retirement(ctx, addr)
		switch {
		case err != nil:
			return err
		case report.Retirement.Stage != adminext.Closed:
			return handover.ErrChanged
		case len(report.Owed()) > 0 && report.Trouble != "":
			return fmt.Errorf("%s; the handover to other broker groups fails: %q",
				summarize(report.Owed()), report.Trouble)
		case len(report.Owed()) > 0:
			return errors.New(summarize(report.Owed()))
		case !report.Exact:
			return errors.New("the master's CommitLog still grows, so the count of what is left is not final")
		}
		return nil
	})
}

// await is retry without a timeout.
func (r *retirement) await(ctx context.Context, attempt func() error) error {
	return r.runner().Retry(ctx, handover.Options{RouteWait: r.RouteWait}, attempt)
}
