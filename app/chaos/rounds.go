package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/clock"
)

// recoveryAcks is the number of acknowledgements after which a load counts as recovered.
const recoveryAcks = 100

// runner runs the rounds of one cluster.
type runner struct {
	plan
	out             io.Writer
	cluster         *cluster
	load            *load
	external        *externalLoad // Nil without -load.
	meter           meter         // That of measured.
	meters          []*meter      // Those of measured and external.
	measured, kinds *clients

	readings, externalReadings map[string][]reading // By the name of the fault.
	verdicts                   verdicts
}

func runCluster(ctx context.Context, p plan, o clusterOptions, out io.Writer) (err error) {
	r := &runner{plan: p, out: out, readings: map[string][]reading{}, externalReadings: map[string][]reading{}}
	r.verdicts = verdicts{}
	r.cluster, err = startCluster(ctx, o)
	defer func() { err = errors.Join(err, r.cluster.close()) }()
	if err != nil {
		return err
	}
	r.load = newLoad(ctx, r.cluster)
	r.meters = []*meter{&r.meter}
	r.kinds, err = r.load.create(ctx, o.kindsConfig())
	if err != nil {
		return err
	}
	defer r.kinds.close()
	r.measured, err = r.load.create(ctx, r.measuredConfig())
	if err != nil {
		return err
	}
	defer r.measured.close()
	r.kinds.Start()
	r.measured.Start()
	routeChanges := r.cluster.watchRoute(ctx, keyedFlow)
	defer routeChanges()
	if p.externalCommand != "" && o.kind != keptTopics { // Its audit needs the whole log.
		r.external, err = startExternalLoad(ctx, r.load, p.externalCommand)
		if err != nil {
			return err
		}
		defer r.external.stop()
		r.meters = append(r.meters, &r.external.meter)
	}
	swept := time.Now()
	for i := range p.rounds {
		f := p.faults[i%len(p.faults)]
		if p.pairs && len(p.secondFaults) > 0 {
			f = f.followedBy(p.secondFaults[rand.IntN(len(p.secondFaults))])
		}
		clock.Pause(ctx, p.between)
		if err := r.round(ctx, i+1, f); err != nil {
			return fmt.Errorf("round %d, fault %s (%s): %w", i+1, f.name, f.description, err)
		}
		if time.Since(swept) > roundsLag {
			if err := errors.Join(r.measured.Sweep(2*roundsLag).Err(), r.kinds.Sweep(2*roundsLag).Err()); err != nil {
				return fmt.Errorf("check the messages after round %d: %w", i+1, err)
			}
			swept = time.Now()
		}
	}
	return r.report(ctx, routeChanges())
}

// round takes a healthy cluster through one fault, with a consumer that has just started.
func (r *runner) round(ctx context.Context, number int, f fault) error {
	fresh, err := r.load.startNewConsumer(ctx, fmt.Sprint(roundPrefix, number))
	if err != nil {
		return err
	}
	defer fresh.close()
	if r.cluster.kind == keptTopics {
		if err := r.slipInTurn(ctx); err != nil {
			return err
		}
	}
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
	fresh.Stop()
	var report *workload.Report
	_ = retry(ctx, func() error { // Unlike Finish, this takes no time if the consumer has kept up.
		fresh.Inspect(func(h *workload.History) { report = h.Check(time.Now(), r.cluster.timeline.excuse) })
		return report.Err()
	})
	return r.verdicts.add(fresh, report)
}

// injectAndRecover injects a fault, waits until sends succeed and returns the outstanding repair.
func (r *runner) injectAndRecover(ctx context.Context, f fault) (repairFunc, error) {
	begin := time.Now()
	repair, err := f.inject(ctx, r.cluster)
	if err != nil {
		return repair, err
	}
	if f.halts {
		clock.Pause(ctx, r.down)
		if err := repair(); err != nil {
			return noRepair, err
		}
		begin = time.Now()
		repair = noRepair
		for _, m := range r.meters {
			m.restartGap()
		}
	}
	for _, m := range r.meters {
		if err := m.waitAcks(ctx, recoveryAcks); err != nil {
			return repair, err
		}
	}
	clock.Pause(ctx, r.down-time.Since(begin))
	return repair, r.cluster.checkNeighbours(ctx)
}
