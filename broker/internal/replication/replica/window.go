package replica

import (
	"math"
	"sync/atomic"
	"time"
)

// A master admits only as many unconfirmed bytes as its followers have lately copied in a small part of their
// timeout. So a record waits briefly for its confirmation, however much the producers have to send. A follower
// forwards by the same rule. Nothing here decides what is confirmed.

const (
	windowPeriod = blocked / 4
	// minWindow keeps a sick follower from slowing the group until it no longer seems sick. It also
	// lets the window grow from an idle group's.
	minWindow = 1 << 20
	// MaxWindow fills a fast link. More would only lengthen the wait of a light producer.
	MaxWindow = 8 << 20
)

// window measures how far the confirm offset moves in a windowPeriod. It is pure.
type window struct {
	began time.Time // of the present period
	from  int64     // the offset then
	last  int64     // the bytes of the last period
}

// advance takes the offset that the followers have reached, and returns the size of the window. That
// grows at once, and shrinks at the end of a period.
func (w *window) advance(offset int64, now time.Time) int64 {
	if offset == Unknown || offset == math.MaxInt64 {
		*w = window{}
		return minWindow
	}
	if w.began.IsZero() || offset < w.from {
		*w = window{began: now, from: offset, last: w.last}
	}
	if elapsed := now.Sub(w.began); elapsed >= windowPeriod {
		copied := float64(offset-w.from) * float64(windowPeriod) / float64(elapsed)
		*w = window{began: now, from: offset, last: int64(copied)}
	}
	return min(max(w.last, offset-w.from, minWindow), MaxWindow)
}

// Window returns how many bytes of sends may be unconfirmed. It takes no lock.
func (n *Node) Window() int64 {
	if n.watermark.Load() == math.MaxInt64 { // No follower is waited for.
		return MaxWindow
	}
	return max(n.windowBytes.Load(), minWindow)
}

// receivingInterval is how often a follower says that a frame is still arriving.
const receivingInterval = blocked / 10

// receiving takes a follower's word that it is reading a large frame, which a slow link can take longer to
// carry than a member may hold up the confirm offset. The limits on lag and slowness still apply.
func (l *Leader) receiving(id int64, session uint64, now time.Time) {
	if p := l.peer(id); p.session == session {
		p.moved = now
	}
}

func (n *Node) noteReceiving(s *source) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.leader != nil && n.leader.Epoch == s.epoch {
		n.leader.receiving(s.id, s.session, time.Now())
	}
}

// writeWhileHeard waits for the connection until the replica falls silent, and for sharedLag at most.
// On a full link, the socket can take nothing for seconds although the replica is receiving.
func (s *source) writeWhileHeard(b []byte) error {
	var ended atomic.Bool
	var look func()
	look = func() {
		if left := silence - time.Duration(s.n.uptime()-s.heard.Load()); left > 0 && !ended.Load() {
			time.AfterFunc(left, look)
		} else if !ended.Swap(true) {
			s.feed.Close()
		}
	}
	defer time.AfterFunc(silence, look).Stop()
	err := s.feed.Write(b, time.Now().Add(sharedLag))
	if ended.Swap(true) {
		return errSilent
	}
	return err
}

// reportReceiving tells the master of a frame that has partly arrived. A follower that still owes an
// acknowledgement waits for its own disk, and says nothing. The caller holds mu.
func (l *link) reportReceiving() error {
	nowMs := l.read.Load()
	if len(l.in.part) == 0 || nowMs-l.sent.Load() < receivingInterval.Milliseconds() {
		return nil
	}
	if log := l.n.store.Log; l.n.cfg.SyncFlush() && log.Flushed() < log.End() {
		return nil
	}
	l.sent.Store(nowMs)
	return l.say(kindReceiving)
}

// say sends a frame that has only a kind. The caller holds mu.
func (l *link) say(kind byte) error {
	frame := []byte{0, 0, 0, 1, kind}
	n, err := l.feed.TryWrite(frame)
	if err == nil && n < len(frame) {
		return errDeaf
	}
	return err
}
