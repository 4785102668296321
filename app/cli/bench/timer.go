package bench

import (
	"context"
	"errors"
	"flag"
	"math/bits"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/message"
)

func timerFlags(f *flag.FlagSet, o *options) {
	warmupFlag(f, o)
	f.DurationVar(&o.delay, "delay", time.Hour, "`time` after which each message is due")
	f.IntVar(&o.inFlight, "inflight", 64, "requests in flight")
	f.BoolVar(&o.coalesce, "coalesce", false, "one write for all requests that may be sent, instead of one each")
	f.Int64Var(&o.messages, "messages", 0, "stop after `count` messages")
}

func latenessFlags(f *flag.FlagSet, o *options) {
	latencyFlags(f, o)
	f.DurationVar(&o.delay, "delay", 2*time.Second, "`time` after which each message is due")
}

// timed adapts a load to timer messages. It uses one queue, because the acknowledged offsets are
// those of the broker's single timer queue.
func timed(run runFunc) runFunc {
	return func(ctx context.Context, t *target, o *options) (outcome, error) {
		if o.delay < time.Millisecond {
			return nil, errors.New("--delay is at least 1ms")
		}
		return run(ctx, t, o)
	}
}

// timerProps returns the encoded property that delays the load's messages, if they are delayed.
func (l *sendLoad) timerProps() []byte {
	if l.Delay == 0 {
		return nil
	}
	return message.AppendProp(nil, message.PropTimerDelayMs, strconv.FormatInt(l.Delay.Milliseconds(), 10))
}

// awaitTimers waits until the queue has grown from start by all acknowledged timer messages.
func awaitTimers(ctx context.Context, t *target, l *sendLoad, start int64, conns []*sendConn) error {
	if !clock.Pause(ctx, l.Delay) {
		return ctx.Err()
	}
	first, _, err := t.bounds(ctx, l.Topic, 0)
	if err != nil {
		return err
	}
	want := start - first
	for _, c := range conns {
		for _, page := range c.seen[0].pages {
			for _, word := range page {
				want += int64(bits.OnesCount64(word))
			}
		}
	}
	_, err = t.waitReadable(ctx, l.Topic, 1, want)
	return err
}
