package store

import (
	"testing"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/removal"
)

// doubtedClock is a clock.Guarded whose present and time of expiry are set apart.
type doubtedClock struct {
	clock.Real
	ahead, expiryAhead time.Duration
}

func (c *doubtedClock) NowMs() int64        { return time.Now().Add(c.ahead).UnixMilli() }
func (c *doubtedClock) StampMs(int64) int64 { return c.NowMs() }
func (c *doubtedClock) ExpiryMs() int64     { return time.Now().Add(c.expiryAhead).UnixMilli() }

// newDoubtingStore returns a store that keeps messages for an hour, and expires them at any hour.
func newDoubtingStore(t *testing.T) (*testStore, *doubtedClock) {
	cfg, clk := testConfig("/store", false), &doubtedClock{}
	cfg.StateFile, cfg.Retention.MaxUsed = t.TempDir()+"/state.db", -1
	s := &testStore{Store: check.Must(Open(cfg, vfs.NewMem(clock.Real{}), clk, zap.NewNop())), t: t}
	t.Cleanup(func() { _ = s.abandon() })
	return s, clk
}

func (s *testStore) fillSegments(n int64) {
	for end := s.tracked.SegmentBase(s.Log.End()) + n*s.Log.SegmentSize(); s.Log.End() <= end; {
		s.put("T", 0, "k", 8000)
	}
	check.NoError(s.t, s.Sync())
}

func TestSegmentsExpireByTheTimeOfExpiry(t *testing.T) {
	s, clk := newDoubtingStore(t)
	s.fillSegments(3)
	clk.ahead = 2 * time.Hour
	noErrors(t, s.Clean(false))
	check.Equal(t, "the start while the step is doubted", s.Log.Min(), 0)

	policy := *s.retention.Policy.Load()
	policy.Batch, policy.CleanForced = 1, -1
	s.retention.Policy.Store(&policy)
	noErrors(t, s.Clean(false))
	check.Equal(t, "the start on a disk that is short of space", s.Log.Min(), s.Log.SegmentSize())
	policy.CleanForced = 100
	noErrors(t, s.Clean(true))
	check.Equal(t, "the start after an operator's request", s.Log.Min(), 2*s.Log.SegmentSize())

	clk.expiryAhead = clk.ahead
	noErrors(t, s.Clean(false))
	check.Equal(t, "the start when expiry has caught up", s.Log.Min(), 3*s.Log.SegmentSize())
	want := removal.Count{What: "segments", Reason: removal.Expiry, N: 3}
	check.Equal(t, "the removals", s.Removals.Counts()[0], want)
}

func TestStoreTimeInTheFutureDoesNotKeepTheLog(t *testing.T) {
	s, clk := newDoubtingStore(t)
	clk.ahead = 1000 * time.Hour
	s.fillSegments(1)
	clk.ahead = 0
	s.fillSegments(1)
	noErrors(t, s.Clean(false))
	check.Equal(t, "the start", s.Log.Min(), 0)
	clk.ahead, clk.expiryAhead = 2*time.Hour, 2*time.Hour
	noErrors(t, s.Clean(false))
	check.Equal(t, "the start two hours later", s.Log.Min(), 2*s.Log.SegmentSize())
}
