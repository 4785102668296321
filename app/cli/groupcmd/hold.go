package groupcmd

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/app/admin/change"
	"github.com/castor-mq/castor/app/admin/handover"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/app/cli"
)

// holdOptions are the flags of the commands that add or retire a broker group.
type holdOptions struct {
	handover.Options
	release bool
}

func (o *holdOptions) define(flags *flag.FlagSet) {
	flags.BoolVar(&o.release, "release", false, "only undo the hold that an interrupted run has left")
	defineWaits(flags, &o.Options, time.Minute)
}

func defineWaits(flags *flag.FlagSet, o *handover.Options, routeWait time.Duration) {
	flags.BoolVar(&o.Yes, "yes", false, "do not ask, and hold the sends of ordered topics")
	listFlag(flags, &o.Ordered, "ordered", "treat these `topics` as ordered too")
	flags.BoolVar(&o.NoHold, "no-hold", false, "let the sharding keys of ordered topics move at once")
	listFlag(flags, &o.Ignore, "ignore", "consumer `groups` that a hold does not wait for")
	flags.DurationVar(&o.RouteWait, "route-wait", routeWait, "the `time` in which all producers learn a route")
	flags.DurationVar(&o.Timeout, "timeout", 5*time.Minute, "undo a hold if consumers need more than this `time`")
}

func (t *tool) printOrdered(ordered map[string]planner.Order) {
	var lines []string
	for _, topic := range slices.Sorted(maps.Keys(ordered)) {
		lines = append(lines, fmt.Sprintf("%q: %s", topic, ordered[topic].Reason))
	}
	t.section("Ordered topics whose keys move to other queues", lines)
}

// agree fails unless the operator agrees to a command. It also offers the hold of h.Topics.
func (t *tool) agree(question string, terms change.Terms, h handover.Hold, o *holdOptions) error {
	if o.Yes {
		return nil
	}
	terms.State(h.Topics)
	err := t.dialog.Confirm(question, terms, func(question string) error {
		agreed, err := cli.Ask(t.ctx, t.stdin, t.stdout, question)
		if agreed && len(h.Topics) > 0 && !o.NoHold {
			var hold bool
			hold, err = cli.Ask(t.ctx, t.stdin, t.stdout, fmt.Sprintf(
				"Hold the sends of the ordered topics for %v and until their consumers have caught up?", o.RouteWait))
			t.refusesHold = !hold
		}
		if err != nil || !agreed {
			return errors.Join(cli.ErrDeclined, err)
		}
		return nil
	})
	o.NoHold = o.NoHold || t.refusesHold
	return err
}
