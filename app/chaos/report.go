package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/printable"
)

// printf writes to the report. A failed write does not end the run.
func printf(out io.Writer, format string, args ...any) { _, _ = fmt.Fprintf(out, format, args...) }

// recordRound stores and prints the readings of a round.
func (r *runner) recordRound(number int, f fault) {
	own := r.meter.read()
	r.readings[f.name] = append(r.readings[f.name], own)
	printf(r.out, "%4d  %-19s %6d ms without an acknowledgement, %d failed sends",
		number, f.name, own.gap.Milliseconds(), len(own.failures))
	if r.external != nil {
		external := r.external.meter.read()
		r.externalReadings[f.name] = append(r.externalReadings[f.name], external)
		printf(r.out, "; -load: %d ms, %d", external.gap.Milliseconds(), len(external.failures))
		for _, reason := range external.failures[:min(len(external.failures), 3)] {
			printf(r.out, "\n      %.300s", reason)
		}
	}
	printf(r.out, "\n")
}

// The report has a line for each of these groups of flows.
const (
	storedQueues    = "stored queues"
	orderingKeys    = "ordering keys"
	newConsumers    = "new consumers"
	delayedMessages = "delayed messages"
	otherKinds      = "other kinds"
)

func lineOf(f *workload.Flow) string {
	switch {
	case strings.HasPrefix(f.Name, loadPrefix):
		return storedQueues
	case strings.HasPrefix(f.Name, roundPrefix):
		return newConsumers
	case f.Name == keyedFlow:
		return orderingKeys
	case f.Kind == workload.DelayLevel:
		return delayedMessages
	}
	return otherKinds
}

type verdict struct {
	acked, repeated int
	broken          map[workload.Promise]int // It counts messages, however many consumers are affected.
}

// verdicts holds the counts of each line.
type verdicts map[string]*verdict

func (v verdicts) of(line string) *verdict {
	if v[line] == nil {
		v[line] = &verdict{broken: map[workload.Promise]int{}}
	}
	return v[line]
}

// add counts the outcome of a workload, and returns its breaches.
func (v verdicts) add(c *clients, report *workload.Report) (err error) {
	c.Inspect(func(h *workload.History) {
		err = h.Unserved()
		for _, l := range h.FlowLogs {
			line := v.of(lineOf(&l.Flow))
			line.acked += l.Totals.Acknowledged
			line.repeated += l.Totals.Repeated
		}
	})
	counted := map[string]bool{}
	for _, b := range report.Breaches {
		if m := b.Message; m != nil && !counted[m.Name()+string(b.Promise)] {
			counted[m.Name()+string(b.Promise)] = true
			v.of(lineOf(m.Flow)).broken[b.Promise]++
		}
	}
	return errors.Join(report.Err(), err)
}

// report stops all loads, prints the results and returns an error if a check has failed.
func (r *runner) report(ctx context.Context, routeChanges int) error {
	r.kinds.Stop()
	r.measured.Stop()
	r.cluster.timeline.end(time.Now())
	replicas := addrsOf(r.cluster.brokers)
	err := errors.Join(r.verdicts.add(r.kinds, r.kinds.Finish(settleTimeout, replicas...)),
		r.verdicts.add(r.measured, r.measured.Finish(settleTimeout)))
	r.printTable("fault", r.readings)
	moved := map[string]int{orderingKeys: routeChanges}
	for _, line := range []string{storedQueues, orderingKeys, newConsumers, delayedMessages, otherKinds} {
		v := r.verdicts.of(line)
		printf(r.out, "%d messages acknowledged, %d lost, %d out of order, %d repeated, %d keys moved, %d early (%s)\n",
			v.acked, v.broken[workload.Delivered], v.broken[workload.InOrder], v.repeated, moved[line],
			v.broken[workload.NotEarly], line)
	}
	if routeChanges > 0 {
		err = errors.Join(err, fmt.Errorf("the number of queues in a route has changed %d times, "+
			"which moves ordering keys to other queues", routeChanges))
	}
	if r.external != nil {
		err = errors.Join(err, r.reportExternal(ctx))
	}
	return err
}

func (r *runner) reportExternal(ctx context.Context) error {
	r.external.stop()
	r.printTable("fault, as "+r.externalCommand+" sees it", r.externalReadings)
	acked, lost, err := r.external.audit(ctx, r.load)
	if err != nil {
		return err
	}
	printf(r.out, "%d messages acknowledged, %d lost\n", acked, lost)
	if lost > 0 {
		return fmt.Errorf("%d acknowledged messages of %s are lost", lost, r.externalCommand)
	}
	return nil
}

func (r *runner) printTable(title string, readings map[string][]reading) {
	table := printable.Table{{title, "rounds", "ms without ack p50/p99/max", "failed"}}
	for _, f := range r.faults {
		var gaps []int64
		failed := 0
		for _, round := range readings[f.name] {
			gaps = append(gaps, round.gap.Milliseconds())
			failed += len(round.failures)
		}
		if n := len(gaps); n > 0 {
			slices.Sort(gaps)
			percentiles := fmt.Sprintf("%d / %d / %d", gaps[n/2], gaps[n*99/100], gaps[n-1])
			table.Add(f.description, strconv.Itoa(n), percentiles, strconv.Itoa(failed))
		}
	}
	printf(r.out, "\n%v\n", table)
}
