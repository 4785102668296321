package bench

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"time"
)

func loggedSendFlags(f *flag.FlagSet, o *options) {
	sendFlags(f, o)
	f.StringVar(&o.latencyLog, "latency-log", "",
		"write each message's due time (Unix µs) and latency (µs) to `file`; an interrupt then ends the load normally")
}

// runLoggedSend runs a send load until it ends or ctx is canceled, and then writes one line per
// acknowledged message to path. Samples stay in memory meanwhile, so the disk cannot delay the load.
func runLoggedSend(ctx context.Context, t *target, l *sendLoad, path string) (*Result, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	type sample struct{ due, latency int64 }
	var mu sync.Mutex
	var samples []sample
	l.Stop = ctx.Done()
	l.OnAck = func(due, now time.Time) {
		mu.Lock()
		defer mu.Unlock()
		samples = append(samples, sample{due.UnixMicro(), now.Sub(due).Microseconds()})
	}
	result, err := runSend(context.WithoutCancel(ctx), t, l)
	w := bufio.NewWriter(file)
	for _, s := range samples {
		_, _ = fmt.Fprintln(w, s.due, s.latency) // Flush reports a write error.
	}
	return result, errors.Join(err, w.Flush(), file.Close())
}
