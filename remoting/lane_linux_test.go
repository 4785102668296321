package remoting

import (
	"runtime/pprof"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestOnlyWorkersWithWorkGetThreadsOfLowPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 200
		threads := pprof.Lookup("threadcreate")
		before := threads.Count()
		l, g := NewLane("test", workers, 1, 0), lifecycle.New(t.Context())
		l.GiveWay()
		l.Run(g)
		nice := 0
		c, _ := userConn(l, func(*Request) { nice = 20 - check.Must(unix.Getpriority(unix.PRIO_PROCESS, 0)) })
		ask(t, c, 1, "a")
		synctest.Wait()
		if added := threads.Count() - before; added >= workers || nice < backgroundNice {
			t.Errorf("%d threads were added, and the request ran with a niceness of %d", added, nice)
		}
		check.NoError(t, g.Stop())
	})
}
