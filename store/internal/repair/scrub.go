package repair

import (
	"context"
	"time"

	"go.uber.org/zap"
)

const (
	scrubPeriod = 24 * time.Hour // The time between the starts of two passes.
	scrubLook   = time.Minute    // The pause of an idle scrubber.
	scrubPiece  = 1 << 20        // The bytes that are read at once, unless a record is longer.
	scrubAgain  = time.Second    // The wait before a failed read is repeated. Its segment may be expiring.
)

const (
	// LeastScrubRate and mostScrubRate bound the automatic rate, in bytes per second. The upper bound is a third
	// of what a hard disk reads in sequence, and covers 5.2 TiB in a period.
	LeastScrubRate = 4 << 20
	mostScrubRate  = 64 << 20
	// scrubAim is the time in which the automatic rate reads the log. The rest of the period is left for
	// compacted topics and delays.
	scrubAim = 20 * time.Hour
)

// automaticRate returns the rate that reads the rest of a pass in the time that is left.
func automaticRate(bytes int64, left time.Duration) int64 {
	return min(max(bytes/max(int64(left.Seconds()), 1), LeastScrubRate), mostScrubRate)
}

// ScrubSeconds returns how long the scrub of the log is expected to take, or has taken if no pass is running.
// It is 0 before the first pass, and while the scrub is off.
func (r *Repairer) ScrubSeconds() int64 { return r.scrubSeconds.Load() }

// scrubber reads the confirmed log once a day, slowly. Damage is then known before this replica is
// elected, and while others still have the records.
type scrubber struct {
	*Repairer
	at, to   int64     // The part of the log that this pass has yet to read.
	next     time.Time // The start of the next pass.
	resumeAt int64     // Where the first pass begins, and 0 afterwards.
	failedAt int64     // The offset of the last failed read. A second failure there is damage.
	buf      []byte
	rate     int64 // The automatic rate of the last piece of the log.
	warned   bool  // The log has said that this pass takes too long.

	survivors    ScrubFunc // It may be nil.
	survivorsDue bool      // They follow the log in each pass.
}

// ScrubFunc checks about limit further bytes of a file, and reports whether any are left.
type ScrubFunc func(limit int) (read int, more bool)

// Scrub looks for damage in records that nobody reads, at a rate in bytes per second, until ctx
// ends. A negative rate follows the size of the log. survivors does the same for the messages that
// compacted topics keep outside the log.
func (r *Repairer) Scrub(ctx context.Context, rate func() int64, survivors ScrubFunc) error {
	timer := r.Clock.NewTimer(scrubLook)
	defer timer.Stop()
	c := scrubber{Repairer: r, failedAt: -1, survivors: survivors}
	r.Bookmark(func(b *Bookmark) { c.resumeAt = b.Segment })
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			timer.Reset(c.step(r.Clock.Now(), rate()))
			r.Bookmark(func(b *Bookmark) {
				b.Segment = c.resumeAt
				if c.at < c.to {
					b.Segment = r.Log.SegmentBase(c.at)
				}
			})
		}
	}
}

// step reads a piece, and returns when the next one is due at a rate in bytes per second; 0 is for
// none.
func (c *scrubber) step(now time.Time, rate int64) time.Duration {
	log := c.Log
	end := min(log.Confirmed.Load(), log.Flushed()) // Later records may be truncated.
	switch {
	case rate == 0:
		c.scrubSeconds.Store(0)
		return scrubLook
	case c.at < min(c.to, end):
	case c.survivorsDue:
		rate = c.pace(now, rate)
		read, more := c.survivors(int(min(rate, scrubPiece)))
		c.to = c.at
		c.survivorsDue = more
		return time.Duration(float64(read) / float64(rate) * float64(time.Second))
	case now.Before(c.next):
		c.to = c.at
		return scrubLook
	default:
		c.at = log.Min()
		c.to = end
		c.next = now.Add(scrubPeriod)
		if c.at < c.resumeAt && c.resumeAt < end { // The part that is done has had its share of the day.
			c.next = c.next.Add(-time.Duration(float64(c.resumeAt-c.at) / float64(end-c.at) * float64(scrubAim)))
			c.at = log.SegmentBase(c.resumeAt)
		}
		c.resumeAt = 0
		c.survivorsDue = c.survivors != nil
		c.warned = false
	}
	c.at = max(c.at, log.Min())
	rate = c.pace(now, rate)
	buf, to, err := c.verified(c.buf, c.at, int(min(c.to-c.at, rate, scrubPiece)))
	if err != nil && c.failedAt != c.at {
		c.failedAt = c.at
		return scrubAgain
	}
	if err != nil {
		c.Unreadable(c.at, err)
		to = log.SegmentBase(c.at) + log.SegmentSize() // The next known start of a record.
	}
	c.buf = buf
	if cap(buf) > 2*scrubPiece {
		c.buf = nil
	}
	read := to - c.at
	c.at = to
	return time.Duration(float64(read) / float64(rate) * float64(time.Second))
}

// pace returns the rate of the next piece, and reports how long the pass takes at that rate. The automatic
// rate rises if slow reads have put the pass behind.
func (c *scrubber) pace(now time.Time, rate int64) int64 {
	spent := scrubPeriod - c.next.Sub(now)
	rest := max(c.to-c.at, 0)
	if rest > 0 {
		c.rate = automaticRate(rest, scrubAim-spent)
	}
	if rate < 0 {
		rate = max(c.rate, LeastScrubRate)
	}
	seconds := int64(spent.Seconds()) + rest/rate
	c.scrubSeconds.Store(seconds)
	if seconds > int64(scrubPeriod.Seconds()) && !c.warned {
		c.warned = true
		c.Logger.Warn("the daily check of the commit log for damage takes more than a day; "+
			"raise scrubBytesPerSecond if the disk has time to spare",
			zap.Int64("hours", seconds/3600), zap.Int64("bytesPerSecond", rate), zap.Int64("bytesLeft", rest))
	}
	return rate
}
