package repair

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/parttest"
)

// newRepairer returns the repairer of a synced log of several segments.
func newRepairer(t *testing.T) *Repairer {
	d := parttest.New(t)
	parttest.Fill(t, d, 5*parttest.SegmentSize)
	check.NoError(t, d.Log.Flush())
	return &Repairer{Dir: d.Dir, Log: d.Log, Mark: &d.Checkpoint.Damaged}
}

// damage changes a byte in the body of the third record of the second segment, and returns its offset.
func damage(r *Repairer) int64 {
	const at = 2500
	check.Must(check.Must(r.FS.Open(r.Log.Segments()[1].Path)).WriteAt([]byte{1}, at))
	return parttest.SegmentSize + at
}

func TestRepairLeavesAReplacedLogAlone(t *testing.T) {
	for _, replaced := range []bool{false, true} {
		r, peer := newRepairer(t), newRepairer(t)
		damage(r)
		_ = r.Verify(t.Context(), 0, r.Log.End())
		err := r.Repair(t.Context(), func(_ context.Context, offset int64, limit int) ([]byte, error) {
			if replaced {
				r.Log.Resets.Add(1)
			}
			return peer.ReadIntact(nil, offset, limit)
		})
		_, unreadable := r.ReadIntact(nil, parttest.SegmentSize+2000, 1)
		if (err != nil) != replaced || (unreadable != nil) != replaced || r.Damaged() != replaced {
			t.Errorf("replaced %t: the repair returns %v, and a read %v", replaced, err, unreadable)
		}
	}
}

func TestScrub(t *testing.T) {
	clk := clock.NewManual(time.UnixMilli(1_700_000_000_000))
	s := newRepairer(t)
	end := s.Log.End()
	c := scrubber{Repairer: s, failedAt: -1}
	const rate = 100_000
	pass := func() (took time.Duration, pieces int) {
		t.Helper()
		for ; pieces < 100; pieces++ {
			d := c.step(clk.Now(), rate)
			if d == scrubLook {
				return took, pieces
			}
			clk.Advance(d)
			took += d
		}
		t.Fatal("a pass has no end")
		return 0, 0
	}
	whole := time.Duration(float64(end) / rate * float64(time.Second))
	if took, _ := pass(); (took-whole).Abs() > time.Millisecond || s.Damaged() || c.at != end {
		t.Fatal(took, whole, s.Damaged(), c.at, end)
	}
	if took, pieces := pass(); pieces != 0 {
		t.Fatal("a second pass on the same day", took, pieces)
	}

	at := damage(s)
	clk.Advance(scrubPeriod)
	if d := c.step(clk.Now(), 0); d != scrubLook || c.at != end {
		t.Fatal("a pass without a pace", d, c.at)
	}
	for c.failedAt < 0 {
		clk.Advance(c.step(clk.Now(), rate))
	}
	if s.Damaged() || c.failedAt > at {
		t.Fatal("what may be going away counts", c.failedAt, at)
	}
	pass()
	if !s.Damaged() || c.at != end {
		t.Fatal("no damage found", s.Damaged(), c.at, end)
	}
	if s.Unreadable(at, errors.New("once more")) {
		t.Fatal("the same damage is news again")
	}
	s.Forget(func(int64) bool { return true })
	if s.Unreadable(s.Log.Min()-1, errors.New("expired")) || s.Damaged() {
		t.Fatal("what has expired is damage")
	}

	clk.Advance(scrubPeriod)
	c.step(clk.Now(), rate)
	c.at, c.to = end+100, end+200 // as when the log has been fetched anew meanwhile
	if d := c.step(clk.Now(), rate); d != scrubLook || s.Damaged() {
		t.Fatal("it reads above the end", d, s.Damaged())
	}
}
