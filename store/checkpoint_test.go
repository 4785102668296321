package store

import (
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

// A replica drops its whole log if a suspect part that its state was made from differs from the master's.
func TestLogIsSoundUpToTheStateAfterAPowerLoss(t *testing.T) {
	w := newWorld(t, 1, false)
	s := &testStore{Store: check.Must(Open(w.cfg, w.fs, clock.Real{}, zap.NewNop())), t: t}
	s.put("A", 0, "a", 10)
	check.NoError(t, s.Propose(make(waitErr, 1), state.OffsetPut("G", "A", 0, 1)))
	s.Advance()
	check.NoError(t, s.derived.Save(false))
	end := s.Log.End()
	w.fs = w.fs.CrashClone(nil, vfs.CrashDrop)
	check.NoError(t, s.abandon())
	w.lives++
	w.newBoot()

	after := check.Must(Open(w.cfg, w.fs, clock.Real{}, zap.NewNop()))
	defer func() { check.NoError(t, after.Close()) }()
	if sound, dubious := after.Sound(); !dubious || sound != end {
		t.Fatalf("the log is sound up to %d (%t), and the state was made from it up to %d", sound, dubious, end)
	}
}
