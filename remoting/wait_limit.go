package remoting

import (
	"math"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
)

const (
	// producerTimeout is the time that Java's producer has for all three attempts of a send.
	producerTimeout = 3 * time.Second
	// waitLimit is how long a request usually waits before it is refused. Three attempts that each
	// wait so long still fit into producerTimeout.
	waitLimit = 800 * time.Millisecond
	// maxSendAge is the time after its writing at which a send is refused at the latest. It leaves
	// its producer enough for one attempt at another broker group.
	maxSendAge = producerTimeout - waitLimit
	// sharedWaitSpan is the time after a refusal in which the next requests of the connection count
	// as having waited behind the refused one.
	sharedWaitSpan = waitLimit / 3
	// forever is the timeout of a request that nobody would repeat.
	forever time.Duration = math.MaxInt64
	// A server is flooded while more bytes of sends than this wait for its window.
	floodBytes = 16 << 20
)

// timeoutFor returns how long a request may wait for its turn. It is refused at once unless the
// result is positive. hasOneClock says that all requests of the connection come from one client.
//
// One fixed timeout would be simpler. But the requests of a connection wait one after another, so
// their waits would add up beyond producerTimeout, and no client could try another broker group.
func (c *Conn) timeoutFor(r *Request, hasOneClock bool) time.Duration {
	now := time.Now()
	isSend := rocketmq.IsSend(widenedCode(r))
	hasNoOtherGroup := isSend && c.isOnlyGroup != nil && c.isOnlyGroup()
	hasSharedWait := now.Sub(c.overdue) < c.scaled(sharedWaitSpan)
	born, hasBornTime := bornTime(r)
	hasKnownAge := isSend && hasBornTime && hasOneClock
	switch {
	case hasKnownAge && !hasNoOtherGroup:
		return c.timeoutByAge(c.measureAge(born, now), hasSharedWait)
	case hasSharedWait: // It has waited behind a request that was refused, and does not wait again.
		return 0
	case hasNoOtherGroup && c.window != nil && c.window.Claimed() > 0:
		// An early refusal gains nothing, because the client can only come back. On a slow link its
		// repeated frames would delay the followers' acknowledgements, and so cause more refusals.
		return c.scaled(producerTimeout)
	}
	return c.waitLimit
}

// timeoutByAge returns how long a send may wait that has already spent some time in the sockets.
func (c *Conn) timeoutByAge(age time.Duration, hasSharedWait bool) time.Duration {
	untilTooOld := c.scaled(maxSendAge) - age
	isFlooded := c.window != nil && c.window.Claimed() > floodBytes
	switch {
	case isFlooded:
		// A refused frame must still be read, and its sender brings the next one at once. So early
		// refusals would only add to the flood.
		return untilTooOld
	case hasSharedWait:
		// Its time behind the refused send counts as its own wait. Java 4 needs the rest of its
		// timeout, because it logs the whole body of a refused send before it tries again.
		return c.waitLimit - age
	}
	return min(c.waitLimit, untilTooOld)
}

// measureAge estimates for how long a send that is about to wait has lain in the sockets.
//
// The time since its bornTimestamp would include the difference between the client's clock and
// ours. So the send that has arrived soonest counts as new, and the others are measured against it.
// After a time without waits the comparison begins afresh, because a clock may have been set.
func (c *Conn) measureAge(born, now time.Time) time.Duration {
	lag := now.Sub(born)
	if lag < c.leastLag || now.Sub(c.lastWait) > c.scaled(maxSendAge) {
		c.leastLag = lag
	}
	c.lastWait = now
	return lag - c.leastLag
}

// scaled returns d, except in tests that change the connection's timeout. The other times of this
// file then change in proportion.
func (c *Conn) scaled(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (float64(c.waitLimit) / float64(waitLimit)))
}

// bornTime returns the bornTimestamp of a send, which the compact header of SendMessageV2 calls "g".
// The values 0 and 1 are placeholders, and tell no time.
func bornTime(r *Request) (time.Time, bool) {
	text, ok := r.Ext("bornTimestamp")
	if !ok {
		text, _ = r.Ext("g")
	}
	ms, err := strconv.ParseInt(text, 10, 64)
	return time.UnixMilli(ms), err == nil && ms > 1
}
