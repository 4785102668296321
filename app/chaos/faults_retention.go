package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
)

// keptTopicKeys make a broker complete segments often, and delete them soon after a command.
var keptTopicKeys = map[string]string{"mappedFileSizeCommitLog": "65536", "cleanResourceInterval": "200"}

// slip makes a slip of an operator, and returns the repair that takes it back.
func (l *load) slip(ctx context.Context, c *clients, slip workload.Slip) (repairFunc, error) {
	give := func(what string, command workload.Command) error {
		if err := l.atMaster(ctx, func(addr string) error { return command(c.Workload, addr) }); err != nil {
			return fmt.Errorf("%s the slip %s: %w", what, slip.Name, err)
		}
		return nil
	}
	return func() error { return give("take back", slip.TakeBack) }, give("make", slip.Make)
}

// slipInTurn makes each slip, and has all brokers delete segments before it is taken back.
func (r *runner) slipInTurn(ctx context.Context) error {
	for _, slip := range workload.Slips() {
		takeBack, err := r.load.slip(ctx, r.kinds, slip)
		if err == nil {
			err = r.purge(ctx)
		}
		if err := errors.Join(err, takeBack()); err != nil {
			return err
		}
	}
	return nil
}

// purge returns when no broker has the segment that is being written now.
func (r *runner) purge(ctx context.Context) error {
	var end int64
	purge := workload.Slips("purge")[0]
	return r.load.atMaster(ctx, func(addr string) error {
		_, sent := r.kinds.SendTo(r.cluster.ask(requestTimeout).Client, addr, fillerFlow)
		if !sent.Succeeded() {
			return sent.Err
		}
		end = cmp.Or(end, sent.Position)
		err := purge.Make(r.kinds.Workload, addr)
		clock.Pause(ctx, retryPause)
		if slices.ContainsFunc(r.cluster.brokers, func(p *process) bool { return p.localStart() <= end }) {
			return errors.Join(fmt.Errorf("a broker has not deleted its log up to offset %d", end), err)
		}
		return purge.TakeBack(r.kinds.Workload, addr)
	})
}

// fillerFlow completes segments, however slow the other producers are. It has no consumer.
const fillerFlow = "filler"

// keptConfig takes the place of kindsConfig in a cluster that deletes its log.
func keptConfig() workload.Config {
	filler := workload.Flow{Name: fillerFlow, Size: 16 * kiB, Manual: true}
	return workload.Config{Flows: []workload.Flow{workload.KeptFlow(workload.UntilStop), filler}}
}
