package groupcmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// maxObstacles bounds the groups whose reasons for staying are printed.
const maxObstacles = 20

func defineRebalance(flags *flag.FlagSet) func(context.Context, *tool) error {
	dryRun := flags.Bool("dry-run", false, "print the switches, and make none")
	pause := flags.Duration("pause", time.Second, "time between two switches")
	return func(ctx context.Context, t *tool) error {
		if *pause < 0 {
			return errors.New("-pause is negative")
		}
		report, err := status.Read(ctx, t.client, status.Options{WithoutAlerts: true})
		if err != nil {
			return err
		}
		if len(report.Quorums) == 0 {
			return errors.New("the name servers know no broker with controllers, so no master can be moved")
		}
		for _, q := range report.Quorums {
			controllers := q.Addrs()
			if err := t.rebalance(ctx, controllers, *dryRun, *pause); err != nil {
				return fmt.Errorf("rebalance the masters of the controllers %v: %w", controllers, err)
			}
		}
		return nil
	}
}

// rebalance has the controllers plan each switch anew, because groups can change in the meantime.
func (t *tool) rebalance(ctx context.Context, controllers []string, dryRun bool, pause time.Duration) error {
	plan, err := t.client.MasterPlan(ctx, controllers, false)
	if err != nil {
		return err
	}
	if dryRun {
		t.printMasters(plan)
		for _, s := range plan.Switches {
			t.printf("would move the master of %s from %s to %s\n", s.Group, s.From, s.To)
		}
		return nil
	}
	for left := 2 * len(plan.Switches); len(plan.Switches) > 0; left-- {
		if left == 0 {
			return errors.New("masters keep moving; see castor status, and run this command again")
		}
		if plan, err = t.client.MasterPlan(ctx, controllers, true); err != nil {
			return err
		}
		if len(plan.Switches) == 0 {
			break
		}
		s := plan.Switches[0]
		t.printf("moved the master of %s from %s to %s\n", s.Group, s.From, s.To)
		if !clock.Sleep(ctx, t.client.Clock, pause) {
			return ctx.Err()
		}
		if plan, err = t.client.MasterPlan(ctx, controllers, false); err != nil {
			return err
		}
	}
	t.printMasters(plan)
	return nil
}

// printMasters also names the groups that keep the hosts from being even.
func (t *tool) printMasters(plan *adminext.MasterPlan) {
	for _, host := range slices.Sorted(maps.Keys(plan.Masters)) {
		t.printf("masters on %s: %d\n", host, plan.Masters[host])
	}
	counts := slices.Collect(maps.Values(plan.Masters))
	if len(counts) == 0 || slices.Max(counts)-slices.Min(counts) < 2 {
		return
	}
	names := slices.Sorted(maps.Keys(plan.Fixed))
	for _, name := range names[:min(len(names), maxObstacles)] {
		t.printf("%s cannot move: %s\n", name, plan.Fixed[name])
	}
	if len(names) > maxObstacles {
		t.printf("%d more broker groups cannot move their master\n", len(names)-maxObstacles)
	}
	if len(names)+len(plan.Switches) == 0 {
		t.printf("the hosts with fewer masters have no replica that could take over\n")
	}
}
