package backup

import (
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestABackupPausesOnlyForClients(t *testing.T) {
	var p pace
	now := time.Unix(1000, 0)
	for _, c := range []struct {
		what       string
		step, want time.Duration
		grown      int64
	}{
		{"an idle broker", time.Millisecond, 0, 0},
		{"a send", time.Millisecond, time.Millisecond, 100},
		{"between two sends", 2 * time.Millisecond, 2 * time.Millisecond, 0},
		{"a stalled disk", time.Minute, longestPause, 100},
		{"producers as fast as the backup", time.Millisecond, 0, stepSize},
		{"idle again", 2 * busyTime, 0, 0},
	} {
		began := now
		now = now.Add(c.step)
		check.Equal(t, c.what, p.pauseAfter(began, now, p.logEnd+c.grown), c.want)
	}
}
