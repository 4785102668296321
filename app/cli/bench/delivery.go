package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
)

// deliveryStats holds the measurements of a long-polling consumer.
type deliveryStats struct {
	latency tally
	count   atomic.Int64
}

// runLatency sends to one queue at a low rate and measures the time from each scheduled send to its
// delivery by a long poll.
func runLatency(ctx context.Context, t *target, l *sendLoad) (*Result, error) {
	conns, err := openSend(ctx, t, l)
	defer closeSend(conns)
	if err != nil {
		return nil, err
	}
	_, next, err := t.bounds(ctx, l.Topic, 0)
	if err != nil {
		return nil, err
	}
	d := deliveryStats{latency: newTally()}
	sending := newTimetable(l.Warmup, l.Duration)
	pull := &pullLoad{
		Topic: l.Topic, Queues: []queueBounds{{next, next}}, Conns: 1, Batch: 32, Suspend: true,
		OnRecord: func(v *message.View, now time.Time) {
			if due := sending.start.Add(stampOf(v)); sending.covers(due) {
				d.latency.count(now.Sub(due)-l.Delay, now)
			}
			d.count.Add(1)
		},
	}
	p, err := startPull(ctx, t, pull, newTimetable(0, l.Warmup+l.Duration+l.Delay+2*drainTime))
	if err != nil {
		return nil, err
	}
	r, err := driveSend(ctx, conns, l, sending)
	if err == nil && l.Delay > 0 {
		err = awaitTimers(ctx, t, l, next, conns)
	}
	if err == nil {
		err = awaitDelivery(ctx, t, next, l, &d)
	}
	total, _, connErr := p.finish()
	if err := errors.Join(connErr, err); err != nil {
		return nil, err
	}
	d.latency.violations, d.latency.first = total.violations+r.Violations, cmp.Or(total.first, r.FirstViolation)
	out := d.latency.result(time.Duration(r.Seconds*float64(time.Second)), cpuTimes{})
	out.BrokerCPU, out.ClientCPU, out.Errors = r.BrokerCPU, r.ClientCPU, r.Errors
	return out, nil
}

// awaitDelivery waits until all messages from offset start on have been delivered.
func awaitDelivery(ctx context.Context, t *target, start int64, l *sendLoad, d *deliveryStats) error {
	ctx, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	for {
		_, next, err := t.bounds(ctx, l.Topic, 0)
		if err != nil {
			return err
		}
		if d.count.Load() >= next-start {
			return nil
		}
		if !clock.Pause(ctx, 10*time.Millisecond) {
			return fmt.Errorf("%d of %d messages were delivered: %w", d.count.Load(), next-start, ctx.Err())
		}
	}
}

// CatchupResult is the outcome of the catchup load.
type CatchupResult struct {
	Alone    *Result `json:"alone"`    // the producer by itself
	Together *Result `json:"together"` // the producer while the consumer reads
	Consumer *Result `json:"consumer"`
	// ConsumerBytes is the total size of the consumed records.
	ConsumerBytes int64 `json:"consumer_bytes"`
}

func (r *CatchupResult) failed() bool {
	return r.Alone.failed() || r.Together.failed() || r.Consumer.failed()
}

// runCatchup runs a producer alone, and again while a consumer reads backlogTopic from its start.
func runCatchup(
	ctx context.Context, t *target, l *sendLoad, backlogTopic string, queues int32, conns int,
) (*CatchupResult, error) {
	bounds, err := t.waitReadable(ctx, backlogTopic, queues, 1)
	if err != nil {
		return nil, err
	}
	out := &CatchupResult{}
	if out.Alone, err = runSend(ctx, t, l); err != nil {
		return nil, err
	}
	times := newTimetable(0, l.Warmup+l.Duration)
	p, err := startPull(ctx, t, &pullLoad{Topic: backlogTopic, Queues: bounds, Conns: conns, Batch: 32}, times)
	if err != nil {
		return nil, err
	}
	concurrent := *l
	concurrent.Warmup, concurrent.Stop = 0, p.ended // Measure only while the consumer reads.
	together, err := runSend(ctx, t, &concurrent)
	total, bytes, connErr := p.finish()
	if err := errors.Join(connErr, err); err != nil {
		return nil, err
	}
	took := total.last.Sub(times.start)
	out.Together, out.Consumer, out.ConsumerBytes = together, total.result(took, cpuTimes{}), bytes
	return out, nil
}
