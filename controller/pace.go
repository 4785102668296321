package controller

import (
	"context"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
)

// A controller of many groups pauses between operations that can serve many events at once. The
// pauses grow with the number of groups, so that the cost of a scan does not multiply with the
// number of events. A small cluster has none.
const (
	pacedGroups = 100
	maxPause    = 50 * time.Millisecond
	// scanPause is the pause per group between two scans of all groups or brokers.
	scanPause = 30 * time.Microsecond
	// readPause is the pause per group between two ReadIndex rounds.
	readPause = 20 * time.Microsecond
	// expiryPeriod replaces tickPeriod while a broker is about to time out, or to be relieved.
	expiryPeriod = 50 * time.Millisecond
)

func (s *State) pause(perGroup time.Duration) time.Duration {
	if len(s.groups) < pacedGroups {
		return 0
	}
	return min(time.Duration(len(s.groups))*perGroup, maxPause)
}

// pauseScans lets further events gather before the overseer's next pass.
func (s *Server) pauseScans(ctx context.Context) {
	var pause time.Duration
	s.node.view(func(st *State) { pause = st.pause(scanPause) })
	if pause > 0 {
		clock.Sleep(ctx, s.clock, pause)
	}
}
