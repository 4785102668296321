package repair

import (
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/internal/layout"
	"github.com/castor-mq/castor/store/internal/parttest"
)

func TestScrubKeepsItsPeriodOrSaysSo(t *testing.T) {
	const mib, gib, automatic = 1 << 20, 1 << 30, -1
	f := func(name string, size, setting, diskRate, wantPeakMiB int64, wantHours float64) {
		core, warnings := observer.New(zap.WarnLevel)
		began := time.UnixMilli(1_700_000_000_000)
		now, peak := began, int64(0)
		r := &Repairer{Dir: &layout.Dir{Logger: zap.New(core)}}
		c := scrubber{Repairer: r, to: size, next: now.Add(scrubPeriod)}
		for ; c.at < c.to; c.at += gib / 4 {
			rate := c.pace(now, setting)
			peak = max(peak, rate)
			now = now.Add(time.Duration(gib/4*int64(time.Second)/rate + gib/4*int64(time.Second)/diskRate))
		}
		hours := now.Sub(began).Round(time.Hour).Hours()
		check.Equal(t, name+": hours", hours, wantHours)
		reported := time.Duration(c.ScrubSeconds()) * time.Second
		check.Equal(t, name+": the metric", reported.Round(time.Hour).Hours(), hours)
		check.Equal(t, name+": it warns once", warnings.Len() == 1, hours > 24)
		check.Equal(t, name+": it keeps to its bound", peak/mib <= wantPeakMiB, true)
	}
	f("a small log", 100*gib, automatic, 1000*gib, 4, 7)
	f("a terabyte", 1086*gib, automatic, 1000*gib, 16, 20)
	f("a slow disk", 1086*gib, automatic, 100*mib, 64, 20)
	f("beyond the bound", 10_000*gib, automatic, 1000*gib, 64, 44)
	f("a fixed rate", 1086*gib, 4*mib, 1000*gib, 4, 77)
}

func TestAutomaticScrubFindsDamage(t *testing.T) {
	c := scrubber{Repairer: newRepairer(t), failedAt: -1}
	damage(c.Repairer)
	for now, steps := time.UnixMilli(1_700_000_000_000), 0; steps < 20; steps++ {
		pause := c.step(now, -1)
		check.Equal(t, "it pauses", pause > 0, true)
		now = now.Add(pause)
	}
	check.Equal(t, "damaged", c.Damaged(), true)
}

func TestScrubGoesOnAfterARestart(t *testing.T) {
	r := newRepairer(t)
	clk := clock.NewManual(time.UnixMilli(1_700_000_000_000))
	r.Clock = clk
	restart := func() (saved Bookmark) {
		r.bookmarks = bookmarks{}
		r.Bookmark(func(b *Bookmark) { saved = *b })
		return saved
	}
	want := Bookmark{Segment: 2 * parttest.SegmentSize, Topic: "T", IndexPhy: 7}
	r.Bookmark(func(b *Bookmark) { *b = want })
	check.Equal(t, "after a short check", restart(), Bookmark{})
	clk.Advance(bookmarkInterval)
	r.Bookmark(func(b *Bookmark) { *b = want })
	check.Equal(t, "after a long one", restart(), want)
	check.NoError(t, r.FS.WriteFileAtomic(r.Path(bookmarkFile), []byte(`{"segment":1,"topic":2}`)))
	check.Equal(t, "with a damaged file", restart(), Bookmark{})

	damage(r) // It lies before the bookmark.
	c := scrubber{Repairer: r, failedAt: -1, resumeAt: want.Segment + 1}
	for _, isFound := range []bool{false, true} {
		for range 20 {
			c.step(clk.Now(), -1)
		}
		check.Equal(t, "the damage is found", r.Damaged(), isFound)
		clk.Advance(scrubPeriod)
	}
}
