package retention

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/parttest"
	"github.com/castor-mq/castor/store/removal"
	"github.com/castor-mq/castor/store/state"
)

// shiftedClock is a clock that has stepped, or whose time of expiry lags.
type shiftedClock struct {
	clock.Guarded
	nowMs, expiryMs int64
}

func (c shiftedClock) NowMs() int64    { return c.nowMs }
func (c shiftedClock) ExpiryMs() int64 { return c.expiryMs }

// newAgedCleaner returns six segments that began 5, 4, ... 0 hours ago, with a retention of two
// hours. So the first three have just expired. It needs virtual time.
func newAgedCleaner(t *testing.T) *Cleaner {
	c, _ := newCleaner(t, 16_000)
	for n := range int64(5) {
		time.Sleep(time.Hour)
		parttest.Fill(t, c.Derived, (n+1)*segment+16_000)
	}
	c.Cold.Pins = c.Pins
	c.Policy.Load().Keep = 2 * time.Hour
	return c
}

func TestWhichSegmentsAreDue(t *testing.T) {
	shift := func(now, expiry time.Duration) func(*Cleaner) {
		return func(c *Cleaner) {
			c.Clock = shiftedClock{nowMs: time.Now().Add(now).UnixMilli(), expiryMs: time.Now().Add(expiry).UnixMilli()}
		}
	}
	keep := func(d time.Duration) func(*Cleaner) { return func(c *Cleaner) { c.Policy.Load().Keep = d } }
	held := func(c *Cleaner) { c.Held = func() int64 { return 0 } }
	grouped := func(c *Cleaner) { logExpiry(c, segment) }
	usual, stepped := keep(2*time.Hour), shift(0, -9*time.Hour)
	remove, force, low := Decision{Remove: true}, Decision{Force: true}, Decision{Remove: true, lowOnSpace: true}
	for name, test := range map[string]struct {
		prepare  func(*Cleaner)
		decision Decision
		want     int64
	}{
		"outside the hour":             {usual, Decision{}, 0},
		"in the hour":                  {usual, remove, 3},
		"just before the age":          {keep(2*time.Hour + time.Millisecond), remove, 2},
		"never the last":               {keep(0), remove, 5},
		"one batch":                    {func(c *Cleaner) { c.Policy.Load().Batch = 2 }, remove, 2},
		"a request":                    {usual, Decision{requested: 5 * segment}, 3},
		"up to its bound":              {usual, Decision{requested: 2 * segment}, 2},
		"by force, the old ones":       {usual, force, 3},
		"by force, one young one":      {keep(9 * time.Hour), force, 1},
		"during a backup":              {held, remove, 0},
		"by force, during a backup":    {held, force, 1},
		"after a doubtful step":        {stepped, remove, 0},
		"the same, when low on space":  {stepped, low, 1},
		"stored in the future":         {shift(-9*time.Hour, -9*time.Hour), remove, 0},
		"as the master has logged":     {grouped, remove, 1},
		"in a group, but low on space": {grouped, low, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newAgedCleaner(t)
			test.prepare(c)
			check.Equal(t, name, c.dueBelow(test.decision, c.Policy.Load()), test.want*segment)
		})
	}
	c, _ := newCleaner(t, 1000)
	check.Equal(t, "by force, the only segment", c.dueBelow(force, c.Policy.Load()), 0)
}

func logExpiry(c *Cleaner, below int64) {
	c.Cold.State.ApplyUnlogged(0, state.LogExpiredPut(below))
}

func TestOnlyAMasterProposesAnExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAgedCleaner(t)
		logExpiry(c, 0)
		for master, want := range map[bool]int64{true: 3 * segment, false: 0} {
			c.Log.Master = master
			c.postExpiry(Decision{Remove: true}, c.Policy.Load())
			check.Equal(t, "aged", c.Pins.Aged.Load(), want)
			check.Equal(t, "it is awaited", c.awaitsExpiry(), master)
		}
	})
}

func TestLackingSegmentsExpireByTheirOwnTimes(t *testing.T) {
	c, _ := newCleaner(t, 4*segment)
	for range 3 {
		check.Must(c.DeleteOld(Decision{Force: true}, c.Policy.Load()))
	}
	c.lackingTimes.Store(&map[int64]int64{segment: 10, 2 * segment: 20, 3 * segment: 30})
	check.Equal(t, "by time", c.storedBefore(20, 3*segment), 2*segment)
	check.Equal(t, "by the bound", c.storedBefore(30, segment), segment)
}

func TestOnlyAFollowerThatIsBehindGivesUpAPinnedSegment(t *testing.T) {
	for _, test := range []struct{ behind, due, want int64 }{
		{0, 2 * segment, 0}, {1, 0, 0}, {1, 2 * segment, segment},
	} {
		c, _ := newCleaner(t, 3*segment, pinAll{})
		c.Log.Master = false
		c.Pins.Waiver.Store(c.Log.End() + test.behind)
		check.Equal(t, fmt.Sprint(test), check.Must(c.limitByPins(test.due, true)), test.want)
		check.Equal(t, "it is barred from elections", c.Pins.Incomplete.Load(), test.want > 0)
		check.Equal(t, "also after a restart", c.HasFile(incompleteFile), test.want > 0)
	}
}

func TestReplicaIsIncompleteWhileItLacksAPinnedSegment(t *testing.T) {
	for _, lacks := range []bool{false, true} {
		c, _ := newCleaner(t, 3*segment, pinAll{})
		c.Log.Master = false
		c.Pins.Waiver.Store(c.Log.End() + 1)
		check.NoError(t, c.setIncomplete(true))
		check.Equal(t, "deleted", check.Must(c.DeleteOld(Decision{Force: lacks}, c.Policy.Load())), lacks)
		c.Pins.Floor.Store(2 * segment)
		check.NoError(t, c.refreshPins())
		check.Equal(t, "incomplete", c.Pins.Incomplete.Load(), lacks)
		check.Equal(t, "the floor after a pin below it", c.Pins.Floor.Load(), 0)
	}
}

// useDisk makes the disk just under this many percent full.
func useDisk(c *Cleaner, percent int64) {
	_, root := c.DiskUsage()
	c.FS.(*vfs.Mem).SetFree((root.Total - root.Free) * (201 - 2*percent) / (2*percent - 1))
}

func TestDecisionFollowsTheDisk(t *testing.T) {
	c, _ := newCleaner(t, 3*segment, pinAll{})
	r := &Policy{MaxUsed: 75, CleanForced: 85, WarningLevel: 95}
	for _, step := range []struct {
		used                   int64
		remove, low, isRefused bool
	}{
		{75, false, false, false}, {85, true, false, false}, {93, true, true, false}, {96, true, true, true},
		{93, true, true, true}, {50, false, false, false},
	} {
		useDisk(c, step.used)
		d := c.decideNow(r, 0)
		check.Equal(t, fmt.Sprint("at ", step.used),
			fmt.Sprint(d.Force, d.Remove, d.lowOnSpace, c.FullSince.Load() > 0),
			fmt.Sprint(false, step.remove, step.low, step.isRefused))
	}
}

func TestPassRecordsWhatItDeletesAndWhy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAgedCleaner(t)
		c.Removals = removal.NewLedger(c.Logger)
		r := c.Policy.Load()
		r.Hours = []int{c.hour()}
		r.Batch = 2
		expect := func(start int64, removals string) {
			t.Helper()
			check.Equal(t, "the start", c.Log.Min(), start*segment)
			check.Equal(t, "the start that a restart expects", c.Derived.Saved().Start, start*segment)
			check.Equal(t, "removals", fmt.Sprint(c.Removals.Counts()), removals)
		}
		check.NoError(t, c.Clean(false))
		expect(2, "[{segments expiry 1}]")
		check.NoError(t, c.Clean(false))
		check.Must(c.DeleteOld(Decision{Force: true}, r))
		expect(4, "[{segments expiry 2} {segments space 1}]")
		logExpiry(c, 3*segment)
		c.postLacking()
		check.Equal(t, "lacking", c.Pins.Lacking.Load(), segment)
	})
}

func TestCopiesAreAskedForOnlyWhenAPinnedSegmentIsDue(t *testing.T) {
	c, _ := newCleaner(t, 3*segment, pinAll{})
	for force, want := range map[bool]int64{false: 0, true: segment} {
		c.postRoom(Decision{Force: force}, c.Policy.Load(), false)
		check.Equal(t, "copies below", c.Pins.Local().Below, want)
	}
}
