package lifecycle

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), 35*ms)
		defer cancel()
		wake, start := NewSignal(), time.Now()
		time.AfterFunc(15*ms, wake.Send)
		wake.Send()
		wake.Send()
		var times []time.Duration
		for now := range Ticks(ctx, clock.Real{}, 10*ms, wake) {
			times = append(times, now.Sub(start))
		}
		check.Equal(t, "passes", fmt.Sprint(times), "[0s 10ms 15ms 20ms 30ms]")
		check.Equal(t, "a wait after the end", wake.Wait(ctx), false)
		wake.Send()
		check.Equal(t, "a wait for a signal", wake.Wait(t.Context()), true)
		for range Ticks(t.Context(), clock.Real{}, ms, nil) {
			break
		}
		check.Equal(t, "time of a loop that breaks", time.Since(start), 36*ms)
	})
}
