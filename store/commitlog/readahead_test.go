package commitlog

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	expect "github.com/castor-mq/castor/internal/testkit/check"
)

func TestReadersGiveWayOnlyToMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := open(t, vfs.NewMem(clock.Real{}), "/log", Recovery{})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = l.RunReadAhead(ctx) }()
		time.Sleep(demandPeriod / 2)
		growsWith := func(queue *int64) bool {
			fill(t, l, 50, queue)
			time.Sleep(demandPeriod)
			return l.ahead.isGrowing.Load()
		}
		expect.Equal(t, "growing with records outside the queues", growsWith(nil), false)
		expect.Equal(t, "growing with messages", growsWith(new(int64)), true)
	})
}
