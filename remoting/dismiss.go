package remoting

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// retireInterval is the time between two checks of a connection that must end.
	retireInterval = 50 * time.Millisecond
	// releaseInterval is the least time between two releases of the server's held polls. It is longer
	// than retireInterval, so that connections which retire together share one release.
	releaseInterval = 2 * retireInterval
	// movedQuiet is the silence after which such a connection is closed if its client got GO_AWAY. A
	// busy Java client goes on writing to it until it has handled that reply, and does not repeat a
	// request whose connection closes after that.
	movedQuiet = time.Second
)

// dismissal is the part of a Conn that Server.Dismiss and Server.retire need.
type dismissal struct {
	// byServer is set if a proxy or another server has dialed. It may give the language and the
	// version of a client, but does not follow GO_AWAY.
	byServer bool

	classified  bool         // A message request has arrived. Guarded by Conn.reading.
	clientSince atomic.Int64 // The Unix time of that request in ns, unless a server forwarded it.
	active      atomic.Bool  // The connection is dismissed.
	final       atomic.Bool  // The dismissal cannot be withdrawn.
	told        atomic.Bool  // The client got GO_AWAY.
	overlooks   atomic.Bool  // See overlooksClose.
	sealed      atomic.Bool  // It is being closed, so a request could not be answered.

	// These fields are guarded by Conn.mu.
	since time.Time // When the dismissal began.
	due   bool      // The connection is closed after the next reply that leaves no request outstanding.
}

// Dismiss makes the producers and consumers that arrived before a time connect again, so that a
// load balancer can lead them elsewhere. Each connection is closed between two requests; see
// handoff.DismissWait. Servers, tools and connections that carry only heartbeats are not affected.
//
// Dismiss does not block, and must be repeated until the connections have closed. It returns the
// number of connections that this call dismissed; the caller must then answer their held polls. The
// zero time lets the remaining clients stay.
func (s *Server) Dismiss(before time.Time) (dismissed int) {
	for _, c := range s.Conns() {
		since := c.dismissal.clientSince.Load()
		if c.setDismissed(since != 0 && time.Unix(0, since).Before(before)) {
			dismissed++
		}
	}
	return dismissed
}

// retire dismisses a TLS connection, which cannot move to another process, and returns when it has
// ended. If requests are still outstanding when ctx ends, it closes the connection nevertheless.
func (s *Server) retire(ctx context.Context, c *Conn) {
	c.dismissal.final.Store(true)
	for c.Alive() {
		c.setDismissed(true)
		if c.awaitsReply() {
			s.releasePolls()
		}
		if !clock.Pause(ctx, retireInterval) {
			c.Close()
			return
		}
	}
}

// retireRelayed retires the TLS connection that a port keeper relays for a client; see
// handoff.DismissTag. The keeper repeats its request, so the connection need not be known yet.
func (s *Server) retireRelayed(client string) {
	for _, c := range s.Conns() {
		if c.relayed && c.Secure && c.remote == client && !c.dismissal.final.Swap(true) {
			ctx, cancel := context.WithTimeout(context.Background(), handoff.DismissLimit)
			s.retire(ctx, c)
			cancel()
		}
	}
}

// releasePolls calls ServerConfig.ReleasePolls, but only once for connections that retire together.
func (s *Server) releasePolls() {
	last := s.pollsReleased.Load()
	now := nowMs()
	if s.cfg.ReleasePolls != nil && now-last >= releaseInterval.Milliseconds() &&
		s.pollsReleased.CompareAndSwap(last, now) {
		s.cfg.ReleasePolls()
	}
}

func (c *Conn) awaitsReply() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.replies < c.requests.Load()
}

// setDismissed begins, continues or ends a dismissal, and reports whether it began one.
//
// Closing at once would fail the requests that are under way. So the client first gets
// handoff.DismissWait to move by itself. After that, a quiet connection is closed here. A busy one
// is closed right after a reply, when its client is least likely to be writing.
func (c *Conn) setDismissed(on bool) (began bool) {
	d := &c.dismissal
	c.mu.Lock()
	on = on || d.final.Load()
	if began = !d.active.Swap(on) && on; began {
		d.since = time.Now()
	}
	d.due = on && time.Since(d.since) >= handoff.DismissWait
	quiet := nowMs()-c.active.Load() >= handoff.DismissQuiet.Milliseconds()
	sealed := quiet && c.sealDismissedLocked()
	c.mu.Unlock()
	if sealed {
		c.closeDismissed()
	}
	return began
}

// overlooksClose reports whether the sender of a request may wait for its timeouts after an orderly close.
func overlooksClose(r *Request) bool { return r.Language == code.Java && r.Version <= code.V5_3_1 }

// closeDismissed ends a sealed connection. A pull may be crossing the close, and a load balancer turns the
// resulting reset into an orderly end. An older Java client therefore gets an empty frame, on which it fails
// its requests at once if it is the first to close.
func (c *Conn) closeDismissed() {
	if c.Secure && c.dismissal.overlooks.Load() {
		_ = c.tr.send(make([]byte, 4), time.Now().Add(retireInterval)) // The close follows anyway.
		time.AfterFunc(movedQuiet, c.Close)
		return
	}
	c.Close()
}

// sealDismissedLocked reports whether the caller must close the connection, because its dismissal is
// due and every request is answered. It reports that only once.
func (c *Conn) sealDismissedLocked() bool {
	d := &c.dismissal
	if !d.due {
		return false
	}
	hasUnservedInput := c.burst || c.held || c.incomplete()
	hasUnsentOutput := c.sending || c.out != nil
	owesReply := c.replies < c.requests.Load()
	if hasUnservedInput || hasUnsentOutput || owesReply {
		return false
	}
	mayStillWrite := d.told.Load() && nowMs()-c.active.Load() < movedQuiet.Milliseconds()
	if d.final.Load() && mayStillWrite {
		return false
	}
	return !d.sealed.Swap(true)
}

// classify records the first message request of a connection. The caller holds c.reading.
func (d *dismissal) classify(r *Request) {
	switch rc := widenedCode(r); {
	case isPoll(rc), rocketmq.IsSend(rc):
		d.classified = true
		if _, forwarded := r.Ext(rocketmq.HopField); !forwarded {
			d.clientSince.Store(time.Now().UnixNano())
			d.overlooks.Store(overlooksClose(r) && !d.byServer)
		}
	}
}

// turnAway handles a request of a dismissed connection, and reports whether it must not be served.
// Only a request that its client repeats without harm is refused.
func (d *dismissal) turnAway(r *Request) bool {
	followsGoAway := r.Language == code.Java && r.Version > code.V5_3_1 && !d.byServer
	switch {
	case r.IsOneway(): // Nobody would repeat it.
		return false
	case d.sealed.Load(): // No reply can be sent. The client repeats it after the close.
		return true
	case followsGoAway: // The client connects again, and repeats it there.
		d.told.Store(true)
		r.Reply(code.GoAway, handoff.DismissRemark, nil, nil)
		return true
	case isPoll(widenedCode(r)): // A held poll would keep the connection open. Its client pauses instead.
		r.Reply(code.ServiceNotAvailable, handoff.DismissRemark, nil, nil)
		return true
	}
	return false
}

func widenedCode(r *Request) code.Request {
	if r.Enc == header.Binary {
		return code.FromBinary(int16(r.Code))
	}
	return code.Request(r.Code)
}

func isPoll(rc code.Request) bool {
	return rc == code.PullMessage || rc == code.LitePullMessage || rc == code.PopMessage ||
		rc == code.PopLiteMessage || rc == code.Notification
}
