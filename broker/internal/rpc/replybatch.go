package rpc

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	// soleClientBatches is the number of consecutive batches that must answer only one connection
	// before it counts as the sole client.
	soleClientBatches = 16
	// flushStep is the number of connections that Flush takes at a time. It is small, so that
	// concurrent calls share the writes.
	flushStep = 8
)

// ReplyBatch collects the connections that an advance of the confirm offset answers, so that their
// replies are written together and outside the store's lock. It is safe for concurrent use.
type ReplyBatch struct {
	streak atomic.Int64 // consecutive batches that answered only last

	mu      sync.Mutex
	pending []*remoting.Conn
	taken   int            // leading elements of pending that a Flush has taken
	last    *remoting.Conn // added most recently
}

// Add schedules a write to a connection after Ticket.Put. Call it from a store.Waiter, a store.Task
// or a handler: only these are followed by Flush.
func (b *ReplyBatch) Add(c *remoting.Conn) {
	b.mu.Lock()
	if c != b.last || len(b.pending) == 0 {
		b.pending = append(b.pending, c)
	}
	if c != b.last {
		b.last = c
		b.streak.Store(0)
	}
	b.mu.Unlock()
}

// succeed answers SUCCESS, under the rules of Add.
func (b *ReplyBatch) succeed(t remoting.Ticket, remark string, h header.Appender, body remoting.Body) {
	t.Put(code.Success, remark, h, body)
	b.Add(t.Conn)
}

// Flush writes the replies that were added before the call, unless a concurrent call does.
func (b *ReplyBatch) Flush() {
	var conns [flushStep]*remoting.Conn
	n, left := b.take(conns[:])
	if n > 0 {
		b.streak.Add(1)
	}
	for ; n > 0; left -= n {
		for _, c := range conns[:n] {
			c.Flush()
		}
		if left <= 0 {
			return
		}
		n, _ = b.take(conns[:])
	}
}

// take moves the n oldest pending connections to dst, and also returns how many are left.
func (b *ReplyBatch) take(dst []*remoting.Conn) (n, left int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n = copy(dst, b.pending[b.taken:])
	b.taken += n
	if left = len(b.pending) - b.taken; left < b.taken {
		b.pending = slices.Delete(b.pending, 0, b.taken)
		b.taken = 0
	}
	return n, left
}

// SoleClient reports whether recent batches all answered one connection.
func (b *ReplyBatch) SoleClient() bool { return b.streak.Load() > soleClientBatches }
