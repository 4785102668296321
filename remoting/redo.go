package remoting

import (
	"time"

	"github.com/castor-mq/castor/internal/base/panics"
)

// redo is what an inline handler returns to be run again in a lane, where it may block.
type redo struct {
	lane *Lane
	// If waited is set, the request joins the lane after the delay.
	delay  time.Duration
	waited func(*Request) time.Duration
}

func (redo) Error() string { return "the request is to be served in a lane" }

// Redo makes the router run the handler of the present request again, in this lane. Return it from a handler that has found out
// that it must block, before anything has been answered; Request.OnLane then tells the second run from the first.
func (l *Lane) Redo() error { return redo{lane: l} }

// RedoAfter is Redo after a delay, during which the request takes no place in the lane. The caller
// must bound the number of such requests: waited is called when the delay ends, and returns a further
// delay or 0. If it answers the request, that is not repeated.
func (l *Lane) RedoAfter(delay time.Duration, waited func(*Request) time.Duration) error {
	return redo{l, delay, waited}
}

func (d redo) submit(rt *Router, route *Route, r *Request) {
	own := d.lane.adopt(r)
	if d.waited == nil {
		d.lane.enqueue(rt, route, own)
		return
	}
	own.uncharge() // The caller bounds these requests, and their delay must not slow others.
	d.wait(rt, route, own)
}

func (d redo) wait(rt *Router, route *Route, own *Request) {
	time.AfterFunc(d.delay, func() {
		var more time.Duration
		if err := panics.Contain(rt.log, func() { more = d.waited(own) }); err != nil {
			own.failAfterPanic(err)
		}
		if more > 0 {
			redo{d.lane, more, d.waited}.wait(rt, route, own)
		} else if own.state == replied {
			own.Conn.Flush()
		} else {
			d.lane.enqueue(rt, route, own)
		}
	})
}

// Size returns the bytes of the request's frame.
func (r *Request) Size() int { return len(r.frame) }

// OnLane tells whether the handler runs in a lane and may block.
func (r *Request) OnLane() bool { return r.lane != nil }

// In tells whether the handler runs in that lane.
func (r *Request) In(l *Lane) bool { return r.lane == l }
