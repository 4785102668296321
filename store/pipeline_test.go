package store

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/commitlog"
)

func TestPipelineWaitsOnlyForAStoreThatIsBehind(t *testing.T) {
	for name, test := range map[string]struct {
		bytes, maxWaiting, workers int
		waits                      bool
	}{
		"within the limits": {maxWaiting: 1, workers: 1},
		"many waiters":      {workers: 1, waits: true},
		"many bytes":        {bytes: maxUnwritten, maxWaiting: 1, workers: 1, waits: true},
		"no worker":         {maxWaiting: 1, waits: true},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t.TempDir(), false)
			cfg.SegmentSize, cfg.FlushInterval = 4*maxUnwritten, time.Hour
			opened := check.Must(Open(cfg, vfs.Unsynced{}, clock.Real{}, zap.NewNop()))
			opened.SetWorkers(test.workers, nil)
			s := &testStore{Store: opened, t: t, g: newGroup(opened)}
			defer s.stop()
			check.Eventually(t, "the workers run", func() bool { return int(s.workers.running.Load()) == test.workers })

			s.advancing.Lock() // This stands for a slow pass.
			d := &message.Draft{Topic: "T", Body: make([]byte, test.bytes), BornHost: testHost, StoreHost: testHost}
			confirmed, returned := make(waitErr, 1), make(chan struct{})
			noErrors(t, d.Prepare(), s.Append([]commitlog.Entry{{Draft: d}}, confirmed))
			go func() {
				NewPipeline(s.Store).Advance(test.maxWaiting)
				close(returned)
			}()
			timeout := check.Timeout
			if test.waits {
				timeout = 50 * time.Millisecond
			}
			select {
			case <-returned:
				check.Equal(t, "waits", false, test.waits)
			case <-time.After(timeout):
				check.Equal(t, "waits", true, test.waits)
			}
			s.advancing.Unlock()
			s.Advance() // Whoever holds the lock serves those who have found it taken.
			<-returned
			check.NoError(t, <-confirmed)
		})
	}
}
