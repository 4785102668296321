package member

import (
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

func TestHeartbeatsDoNotWaitForLateAnswers(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		var heard atomic.Int64
		var silent atomic.Bool
		serve := func(r *remoting.Request) error {
			heard.Add(1)
			if silent.Load() {
				r.Hold()
				return nil
			}
			return r.OK(nil, nil)
		}
		controller := newServer(t, []remoting.Route{{Code: code.BrokerHeartbeat, Serve: serve}})
		served, client := lifecycle.New(t.Context()), transportOf(t).NewClient(nil)
		served.Go("controller", controller.Run)
		m := New(Config{
			Controllers: func() []string { return []string{controller.Addr().String()} },
			Priority:    func() int32 { return 1 },
		}, client, &peer{}, vfs.NewMem(clock.Real{}), clock.Real{}, zap.NewNop())
		m.registered.Store(true)
		m.work.Go("heartbeats", m.beat)
		beatsIn := func(d time.Duration) int64 {
			heard.Store(0)
			time.Sleep(d)
			return heard.Load()
		}

		time.Sleep(time.Second + defaultHeartbeat/2)
		silent.Store(true)
		check.Equal(t, "heartbeats without answers", beatsIn(5*time.Second), int64(5*time.Second/defaultHeartbeat))
		time.Sleep(maxDeafness)
		check.Equal(t, "a broker that stays deaf sends one for each timeout", beatsIn(5*callTimeout) <= 5, true)

		check.NoError(t, m.work.Stop())
		client.Close()
		check.NoError(t, served.Stop())
	})
}

func TestACrowdedBrokerAsksForALongerTimeout(t *testing.T) {
	s, crowded := newScripted(t), false
	s.cfg.Crowded = func() bool { return crowded }
	for _, c := range []struct {
		crowded    bool
		configured time.Duration
		wantMs     int64
	}{{false, time.Second, 1000}, {true, time.Second, 5000}, {true, time.Minute, 60_000}} {
		crowded, s.cfg.HeartbeatTimeout = c.crowded, c.configured
		check.Equal(t, "the timeout in the heartbeat", s.heartbeat().HeartbeatTimeoutMillis.V, c.wantMs)
	}
}
