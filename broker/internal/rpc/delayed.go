package rpc

import (
	"sync"
	"time"

	"github.com/castor-mq/castor/remoting"
)

// replySlot is the time within which the delayed replies to one connection share a write.
const replySlot = 2 * time.Millisecond

// delayedReplies sends the replies that quotas hold back. The zero value is ready for use.
type delayedReplies struct {
	mu    sync.Mutex
	start time.Time
	slots map[time.Duration][]delayedReply // By their end, since start. Each has a running timer.
}

type delayedReply struct {
	conn *remoting.Conn
	put  func()
}

// add calls put after a delay, and then flushes the connection.
func (d *delayedReplies) add(delay time.Duration, conn *remoting.Conn, put func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.slots == nil {
		d.start = time.Now()
		d.slots = map[time.Duration][]delayedReply{}
	}
	now := time.Since(d.start)
	end := (now + delay + replySlot).Truncate(replySlot)
	if d.slots[end] == nil {
		time.AfterFunc(end-now, func() { d.send(end) })
	}
	d.slots[end] = append(d.slots[end], delayedReply{conn, put})
}

func (d *delayedReplies) send(end time.Duration) {
	d.mu.Lock()
	replies := d.slots[end]
	delete(d.slots, end)
	d.mu.Unlock()
	for _, r := range replies {
		r.put()
	}
	for _, r := range replies {
		r.conn.Flush()
	}
}
