package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/castor-mq/castor/internal/base/clock"
)

// drainTime bounds the wait for replies after the last send.
const drainTime = 10 * time.Second

// sendLoad describes a load of sends.
type sendLoad struct {
	Topic    string
	Queues   int32
	Size     int // of a body, bytes
	Conns    int
	InFlight int // requests of one connection that wait for their replies
	// Batch is the number of messages in a SEND_BATCH_MESSAGE. 0 selects single sends.
	Batch int
	// Bare means that a reply has only a code and an opaque, as those of tests/bench/bareloop do.
	Bare bool
	// Coalesce sends all ready requests in one write.
	Coalesce bool
	// Rate is the total number of messages per second of an open loop. 0 selects a closed loop.
	Rate float64
	// Messages limits the number of sends. 0 means no limit.
	Messages int64
	Warmup   time.Duration // unmeasured time at the start
	Duration time.Duration // maximum length of the measurement period
	Pids     []int         // processes whose processor time is measured
	Delay    time.Duration // makes them timer messages, unless 0
	// LiteTopics, unless 0, is the number of lite topics over which the messages are spread.
	LiteTopics int64
	// Stop, if set, ends the load early when it is closed.
	Stop <-chan struct{}
	// OnAck, if set, is called on the connection's goroutine for each acknowledged request.
	OnAck func(due, now time.Time)
}

// timetable holds the start of a load and its measurement period [from, end). Setting stop ends the
// load early.
type timetable struct {
	start, from, end time.Time
	stop             atomic.Bool
}

func newTimetable(warmup, duration time.Duration) *timetable {
	start := time.Now()
	return &timetable{start: start, from: start.Add(warmup), end: start.Add(warmup + duration)}
}

// over reports whether sending has ended.
func (t *timetable) over(now time.Time) bool { return !now.Before(t.end) || t.stop.Load() }

// covers reports whether now is in the measurement period.
func (t *timetable) covers(now time.Time) bool { return !now.Before(t.from) && now.Before(t.end) }

// measures reports whether a reply that arrives now is counted.
func (t *timetable) measures(now time.Time) bool { return t.covers(now) && !t.stop.Load() }

// meter waits for the measurement period to begin. The returned function reports the elapsed time
// and the CPU time used since then.
func (t *timetable) meter(ctx context.Context, pids []int) (func() (time.Duration, cpuTimes, error), error) {
	if !clock.Pause(ctx, time.Until(t.from)) {
		return nil, ctx.Err()
	}
	before, err := readCPU(pids)
	if err != nil {
		return nil, err
	}
	return func() (time.Duration, cpuTimes, error) {
		took := time.Since(t.from)
		after, err := readCPU(pids)
		return min(took, t.end.Sub(t.from)), after.since(before), err
	}, nil
}

// runSend runs a load against a topic that exists.
func runSend(ctx context.Context, t *target, l *sendLoad) (*Result, error) {
	conns, err := openSend(ctx, t, l)
	defer closeSend(conns)
	if err != nil {
		return nil, err
	}
	return driveSend(ctx, conns, l, newTimetable(l.Warmup, l.Duration))
}

// openSend opens the load's connections. The caller closes them, even after an error.
func openSend(ctx context.Context, t *target, l *sendLoad) ([]*sendConn, error) {
	props := append(l.timerProps(), l.liteProps()...)
	f, err := newFrameEncoder(l.Topic, t.name, l.Queues, l.Size, l.Batch, props...)
	if err != nil {
		return nil, err
	}
	f.liteTopics = l.LiteTopics
	f.addCredentials(t.Credentials)
	var conns []*sendConn
	for i := range l.Conns {
		nc, err := t.Dial(ctx, t.addr)
		if err != nil {
			return conns, err
		}
		conns = append(conns, newSendConn(l, i, nc, f))
	}
	return conns, nil
}

func closeSend(conns []*sendConn) {
	for _, c := range conns {
		_ = c.nc.Close() // All replies have been read or counted as lost.
	}
}

// driveSend runs a load on open connections.
func driveSend(ctx context.Context, conns []*sendConn, l *sendLoad, times *timetable) (*Result, error) {
	g, gctx := errgroup.WithContext(ctx)
	for _, c := range conns {
		g.Go(func() error { return c.run(gctx, times) })
	}
	took, spent, err := measureSend(gctx, times, l, g)
	if err != nil {
		return nil, err
	}
	total := newTally()
	for _, c := range conns {
		total.add(&c.tally)
	}
	checkOffsets(&total, conns)
	return total.result(took, spent), nil
}

// measureSend waits for the senders in g and returns the measured duration and CPU times.
func measureSend(
	ctx context.Context, times *timetable, l *sendLoad, g *errgroup.Group,
) (time.Duration, cpuTimes, error) {
	done := make(chan error, 1)
	read, err := times.meter(ctx, l.Pids)
	if err != nil {
		times.stop.Store(true)
		if connErr := g.Wait(); connErr != nil {
			err = connErr // This error canceled ctx.
		}
		return 0, cpuTimes{}, err
	}
	go func() { done <- g.Wait() }()

	var sendErr error
	finished := false
	select {
	case <-time.After(time.Until(times.end)):
	case <-l.Stop:
	case sendErr = <-done:
		finished = true
	}
	times.stop.Store(true)
	took, spent, err := read()
	if !finished {
		sendErr = <-done
	}
	return took, spent, errors.Join(sendErr, err)
}

// checkOffsets checks the acknowledged offsets of all connections together.
func checkOffsets(total *tally, conns []*sendConn) {
	for q := range conns[0].seen {
		var all offsetSet
		for _, c := range conns {
			if duplicates := all.merge(&c.seen[q]); duplicates > 0 {
				total.violate("%d offsets of queue %d were acknowledged on two connections", duplicates, q)
			}
		}
		if gaps := all.gaps(); gaps > 0 && len(total.errors) == 0 {
			total.violate("queue %d has %d gaps between acknowledged offsets although no send failed", q, gaps)
		}
	}
}

// isTimeout reports whether a read ended by its deadline.
func isTimeout(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }

// sharePerConn returns the messages that connection i of n sends.
func sharePerConn(messages int64, i, n int) int64 {
	share := messages / int64(n)
	if int64(i) < messages%int64(n) {
		share++
	}
	return share
}

// perRequest returns the number of messages in a request.
func (l *sendLoad) perRequest() int64 { return int64(max(l.Batch, 1)) }

// itemSize returns the bytes that a message takes in a batch.
func (l *sendLoad) itemSize() int { return len(batchItem(nil)) + max(l.Size, 0) }

func (l *sendLoad) check() error {
	for _, c := range []struct {
		bad  bool
		text string
	}{
		{l.Topic == "", "a topic is needed: -t TOPIC"},
		{l.Queues < 1 || l.Queues >= maxQueues, fmt.Sprintf("--queues is from 1 to %d", maxQueues-1)},
		{l.Size < minBody || l.Size > maxBody, fmt.Sprintf("--size is from %d to %d", minBody, maxBody)},
		{l.Conns < 1 || l.Conns > 10_000, "--conns is from 1 to 10000"},
		{l.InFlight < 1 || l.InFlight > 65_536, "--inflight is from 1 to 65536"},
		{l.Batch < 0 || l.Batch > maxBody/l.itemSize(), "--batch is not negative, and a batch has at most 4 MiB"},
		{l.Batch > 0 && l.Rate > 0, "--batch needs a closed loop: leave out --rate"},
		{l.Rate < 0, "--rate is not negative"},
		{l.Messages < 0, "--messages is not negative"},
		{l.Messages > 0 && l.Warmup > 0, "--messages are all measured: leave out --warmup"},
		{l.Duration <= 0 || l.Warmup < 0, "--seconds is positive and --warmup is not negative"},
	} {
		if c.bad {
			return errors.New(c.text)
		}
	}
	return nil
}
