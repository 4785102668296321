package shipment

import (
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestEachOutboxHasOneAttemptAtATimeAndRestsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewShipper(clock.Real{})
		var attempts atomic.Int64
		failTwice := func() error {
			time.Sleep(time.Second)
			if attempts.Add(1) <= 2 {
				return io.EOF
			}
			return nil
		}
		s.Start(t.Context(), "down", failTwice)
		s.Start(t.Context(), "down", failTwice)
		time.Sleep(time.Second + retryInterval/2)
		check.Equal(t, "while it rests", fmt.Sprint(s.Try("down", failTwice), attempts.Load()), "down: EOF 1")
		check.NoError(t, s.Try("up", func() error { return nil }))
		check.Equal(t, "failures", fmt.Sprint(s.Err()), "down: EOF")
		s.Wait()
		check.Equal(t, "in the end", fmt.Sprint(s.Err(), attempts.Load()), "<nil> 3")
	})
}
