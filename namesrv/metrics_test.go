package namesrv

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
)

func TestReadyAfterWaitSecondsForService(t *testing.T) {
	cfg := conf.Default[conf.Namesrv]()
	cfg.NeedWaitForService, cfg.WaitSecondsForService = true, 3600
	for uptime, want := range map[time.Duration]bool{0: false, time.Hour: true} {
		s := &Server{clock: clock.Real{}, started: time.Now().Add(-uptime), roster: &roster{clock: clock.Real{}}}
		s.cfg.Store(cfg)
		if err := s.ready(); (err == nil) != want {
			t.Errorf("after %v: %v", uptime, err)
		}
	}
}
