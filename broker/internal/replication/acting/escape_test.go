package acting

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/castor-mq/castor/broker/internal/brokertest"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestFourTopicsEscapeAtATime(t *testing.T) {
	b := brokertest.New(t, map[string]string{"enableRemoteEscape": "false"})
	b.Start()
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int64
		finish := make(chan struct{})
		// The attempt for a topic reads the configuration first, so the test holds it there.
		s := New(Deps{Log: b.Log, Config: func() *conf.Broker {
			begun.Add(1)
			<-finish
			return b.Config()
		}})
		s.outbox = map[string][]int64{}
		for i := range int64(10) {
			s.outbox[fmt.Sprint("T", i)] = []int64{i}
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.Escape(ctx, b.Term) }()
		defer func() {
			cancel()
			close(finish)
			check.NoError(t, <-ended)
		}()

		synctest.Wait()
		check.Equal(t, "attempts at once", begun.Load(), 4)
		finish <- struct{}{}
		synctest.Wait()
		check.Equal(t, "attempts after one has ended", begun.Load(), 5)
	})
}
