package remoting

import (
	"math"
	"strconv"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
)

const (
	// waitLimit is how long a request waits before it is refused. Java's producer has 3 s for three attempts.
	waitLimit = 800 * time.Millisecond
	// forever is the timeout of a request that nobody would repeat.
	forever time.Duration = math.MaxInt64
	// A server is flooded while more bytes of sends than this wait for its window.
	floodBytes = 16 << 20
)

// timeoutFor returns how long a request may wait for its turn.
//
// A send may already have waited in the sockets, behind others. Its bornTimestamp shows for how long, if the
// connection has one client and so one clock. It is refused 2.2 s after its client has written it, which
// leaves time for another broker group.
//
// A refused frame must still be read, and its sender brings the next one at once. So in a flood a send waits
// for all of that time. If there is no other group to try, the age of a send does not matter. It then waits for
// the whole timeout of its client whenever the window is full. On a slow link, a few refused frames delay the
// followers' acknowledgements, which causes further refusals.
//
// Outside a flood, the requests behind one that has waited in vain have shared its wait, and do not repeat it.
// Java 4 needs the rest of its timeout, because it logs the whole body of a refused send before it tries again.
func (c *Conn) timeoutFor(r *Request, hasOneClock bool) time.Duration {
	now := time.Now()
	inAll := c.waitLimit / 4 * 11
	timeout := c.waitLimit / 4 * 15
	isSend := rocketmq.IsSend(widenedCode(r))
	hasNoChoice := isSend && c.isOnlyGroup != nil && c.isOnlyGroup()
	hasSharedWait := now.Sub(c.overdue) < c.waitLimit/3
	born, ok := bornTime(r)
	if !isSend || !ok || !hasOneClock || hasNoChoice {
		switch {
		case hasSharedWait:
			return 0
		case hasNoChoice && c.window != nil && c.window.Claimed() > 0:
			return timeout
		}
		return c.waitLimit
	}
	lag := now.Sub(born)
	if lag < c.leastLag || now.Sub(c.lastWait) > inAll {
		c.leastLag = lag
	}
	c.lastWait = now
	age := lag - c.leastLag
	switch {
	case c.window != nil && c.window.Claimed() > floodBytes:
		return inAll - age
	case hasSharedWait:
		return c.waitLimit - age
	}
	return min(c.waitLimit, inAll-age)
}

// bornTime returns the bornTimestamp of a send in either form.
func bornTime(r *Request) (time.Time, bool) {
	text, ok := r.Ext("bornTimestamp")
	if !ok {
		text, _ = r.Ext("g")
	}
	ms, err := strconv.ParseInt(text, 10, 64)
	return time.UnixMilli(ms), err == nil && ms > 1
}
