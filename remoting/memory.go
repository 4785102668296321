package remoting

import (
	"cmp"
	"slices"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/limits"
)

// maxKept bounds what all peers of a server together make it keep: frames that have not ended, requests behind answers that are not
// read, and such answers above highWater. Each peer has a bound of its own; this one is for many peers at once. It is what a thousand
// of them keep in the middle of half a megabyte each.
// Under a memory limit each port gets an eighth of it, but room for two frames in any case.
var maxKept = max(2*MaxFrame, limits.Memory(8, 512<<20))

// keptLimit is maxKept with room for two of the frames that occur.
func (o *owner) keptLimit() int64 {
	if frame := max(int64(o.maxFrameIn()), o.largest.Load()); frame > MaxFrame {
		return max(o.maxKept, 2*frame)
	}
	return o.maxKept
}

// keepIn accounts for incomplete frames and held requests. The caller holds reading.
func (c *Conn) keepIn() {
	if n := int64(len(c.in)); n != c.keptIn.Load() {
		c.keep(n - c.keptIn.Swap(n))
	}
}

// keepOut accounts for delta bytes of output above highWater.
func (c *Conn) keepOut(delta int) {
	if delta == 0 {
		return
	}
	switch n := c.keptOut.Add(int64(delta)); {
	case n == 0:
		c.unread.Store(0)
	case delta < 0 || n == int64(delta):
		c.unread.Store(nowMs())
	}
	c.keep(int64(delta))
}

// over is the part of n bytes of output that counts.
func over(n int) int { return max(0, n-highWater) }

// keep accounts for delta bytes. If all peers keep too much the connections go that have kept something longest: whoever sends and
// reads at all keeps nothing for long.
func (c *Conn) keep(delta int64) {
	all := c.kept.Add(delta)
	if delta > 0 && all > c.maxKept && c.shed != nil && all > c.keptLimit() {
		c.shed()
	}
}

// keepsSince is since when the connection has kept something without any progress, in nowMs.
func (c *Conn) keepsSince() int64 {
	partial, unread := c.partial.Load(), c.unread.Load()
	if partial == 0 || unread != 0 && unread < partial {
		return unread
	}
	return partial
}

// shed closes connections until the others keep three quarters of what they may. It begins with the
// owner that keeps most, and with its connections that have kept something longest. The memory is free
// when their readers have seen the end.
//
// A call during a pass causes another pass, because the peers may send nothing more that would.
func (s *Server) shed() {
	if s.shedsWanted.Add(1) > 1 {
		return
	}
	s.senders.Add(1)
	go func() { // the end of an encrypted connection may take its time
		defer s.senders.Done()
		for wanted := s.shedsWanted.Load(); wanted > 0; wanted = s.shedsWanted.Add(-wanted) {
			s.shedOldest()
		}
	}()
}

func (s *Server) shedOldest() {
	type keeper struct {
		c            *Conn
		owner        limits.Owner
		since, bytes int64
	}
	var list []keeper
	total, byOwner := int64(0), map[limits.Owner]int64{}
	for _, c := range s.Conns() {
		if n := c.keptIn.Load() + c.keptOut.Load(); n > 0 && !c.doomed.Load() {
			owner := c.entry.Owner()
			list = append(list, keeper{c, owner, c.keepsSince(), n})
			byOwner[owner] += n
			total += n
		}
	}
	limit := s.keptLimit()
	if total <= limit {
		return
	}
	slices.SortFunc(list, func(a, b keeper) int {
		return cmp.Or(cmp.Compare(byOwner[b.owner], byOwner[a.owner]), cmp.Compare(a.since, b.since))
	})
	closed, before := 0, total
	for _, k := range list {
		if total <= limit/4*3 {
			break
		}
		k.c.doomed.Store(true)
		k.c.tr.abort()
		closed++
		total -= k.bytes
	}
	s.log.Warn("incomplete requests and unread replies use too much memory; "+
		"closed the stalled connections of the clients that hold the most",
		zap.Int("connections", closed), zap.Int64("bytes", before-total), zap.Int64("limit", limit))
}
