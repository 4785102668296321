package bench

import (
	"context"
	"flag"
)

func readFlags(f *flag.FlagSet, o *options) {
	f.IntVar(&o.queues, "queues", 8, "queues of the topic, each with one request in flight")
	f.IntVar(&o.conns, "conns", 1, "connections")
}

// benchRead pulls the messages that a topic already has, once, from the oldest.
func benchRead(ctx context.Context, t *target, o *options) (outcome, error) {
	bounds, err := t.waitReadable(ctx, o.topic, int32(o.queues), 1)
	if err != nil {
		return nil, err
	}
	l := &pullLoad{Topic: o.topic, Queues: bounds, Conns: o.conns, Batch: int32(o.batch)}
	return runPull(ctx, t, l, 0, duration(o.seconds), o.pids)
}
