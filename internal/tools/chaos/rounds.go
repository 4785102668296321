package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/castor-mq/castor/internal/clock"
)

const (
	// recoveryAcks is the number of acknowledgements after which a load counts as recovered.
	recoveryAcks = 100
	keyedQueues  = 4
	orderingKeys = 16
)

// runner runs the rounds of one cluster.
type runner struct {
	plan
	out            io.Writer
	cluster        *cluster
	load           *load
	external       *externalLoad // Nil without -load.
	meters         []*meter      // Those of load and external.
	keyed, delayed *stream

	readings, externalReadings map[string][]reading // By the name of the fault.
	newConsumers               verdict
}

func runCluster(ctx context.Context, p plan, o clusterOptions, out io.Writer) (err error) {
	r := &runner{plan: p, out: out, readings: map[string][]reading{}, externalReadings: map[string][]reading{}}
	r.cluster, err = startCluster(ctx, o)
	defer func() { err = errors.Join(err, r.cluster.close()) }()
	if err != nil {
		return err
	}
	if r.load, err = startLoad(ctx, r.cluster, p.producers, p.pause); err != nil {
		return err
	}
	defer r.load.stop()
	r.meters = []*meter{&r.load.meter}
	if r.keyed, err = startStream(ctx, r.load, "ChaosKeyed", keyedQueues, ledger{keys: orderingKeys}); err != nil {
		return err
	}
	defer r.keyed.stop()
	if r.delayed, err = startStream(ctx, r.load, "ChaosDelayed", 1, ledger{delay: o.firstDelay()}); err != nil {
		return err
	}
	defer r.delayed.stop()
	if p.externalCommand != "" {
		if r.external, err = startExternalLoad(ctx, r.load, p.externalCommand); err != nil {
			return err
		}
		defer r.external.stop()
		r.meters = append(r.meters, &r.external.meter)
	}
	for i := range p.rounds {
		f := p.faults[i%len(p.faults)]
		if p.pairs && len(p.secondFaults) > 0 {
			f = f.followedBy(p.secondFaults[rand.IntN(len(p.secondFaults))])
		}
		clock.Sleep(ctx, clock.Real{}, p.between)
		if err := r.round(ctx, i+1, f); err != nil {
			return fmt.Errorf("round %d, %s (%s): %w", i+1, f.name, f.description, err)
		}
	}
	return r.report(ctx)
}

// firstDelay returns the duration of delay level 1, or zero if it is too long to wait for.
func (o clusterOptions) firstDelay() time.Duration {
	levels := strings.Fields(o.brokerKeys["messageDelayLevel"])
	if len(levels) == 0 {
		return time.Second
	}
	if delay, err := time.ParseDuration(levels[0]); err == nil && delay < settleTimeout/2 {
		return delay
	}
	return 0
}

// round takes a healthy cluster through one fault, with a consumer that has just started.
func (r *runner) round(ctx context.Context, number int, f fault) error {
	fresh, err := startStream(ctx, r.load, fmt.Sprint("ChaosRound", number), 1, ledger{keys: 1})
	if err != nil {
		return err
	}
	defer fresh.stop()
	for _, m := range r.meters {
		if err := m.waitAcks(ctx, 1); err != nil {
			return err
		}
		m.reset()
	}
	repair, err := r.injectAndRecover(ctx, f)
	r.recordRound(number, f)
	if err := errors.Join(err, repair()); err != nil {
		return err
	}
	if err := r.cluster.waitHealthy(ctx); err != nil {
		return err
	}
	// Relayed requests succeed at a former master's address, so no error would lead to the new one.
	r.load.findMaster(ctx)
	return fresh.finish(ctx, &r.newConsumers)
}

// injectAndRecover injects a fault, waits until sends succeed and returns the outstanding repair.
func (r *runner) injectAndRecover(ctx context.Context, f fault) (repairFunc, error) {
	begin := time.Now()
	repair, err := f.inject(ctx, r.cluster)
	if err != nil {
		return repair, err
	}
	if f.halts {
		clock.Sleep(ctx, clock.Real{}, r.down)
		if err := repair(); err != nil {
			return noRepair, err
		}
		begin, repair = time.Now(), noRepair
		for _, m := range r.meters {
			m.restartGap()
		}
	}
	for _, m := range r.meters {
		if err := m.waitAcks(ctx, recoveryAcks); err != nil {
			return repair, err
		}
	}
	clock.Sleep(ctx, clock.Real{}, r.down-time.Since(begin))
	return repair, r.cluster.checkNeighbours(ctx)
}
