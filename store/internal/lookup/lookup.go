// Package lookup lets reports use figures that are on the disk without waiting for it.
//
// A report on all consumer groups needs a figure for each of many thousand queues, such as the time of a
// message. Such a figure never changes, so a Cache reads it once. It reads the first few at once, which
// keeps the reports of a small store complete. The others are unknown until Run has read them.
package lookup

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/limits"
)

const (
	// allowance is the time for which all callers of Get together may read in a period. A read counts with at
	// most mostCost, so that one pause of the process does not use it up.
	allowance, leastCost, mostCost = 48 * time.Millisecond, allowance / 256, allowance / 4
	period                         = time.Second
	// A figure is no longer read after timeout without a request for it, and is forgotten after lifetime.
	timeout, lifetime = time.Minute, 10 * time.Minute
	// entryBytes estimates the memory of a figure.
	entryBytes = 192
)

// Cache remembers figures. It is safe for concurrent use.
type Cache[K comparable] struct {
	Pacer *Pacer
	// Read returns a figure from the disk, or a negative number if that fails.
	Read func(K) int64

	mu      sync.Mutex
	entries map[K]*entry
	// Invariant: pending has the key of each entry that is not known, apart from one that Run is reading.
	pending []K
	// spent is the used part of the allowance. Run renews it only while nothing is pending.
	spent time.Duration
}

type entry struct {
	value   int64
	isKnown bool
	asked   time.Time
}

// Recall returns a figure if it is known. isListed is also true while it is pending.
func (c *Cache[K]) Recall(k K) (value int64, isKnown, isListed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[k]
	if e == nil {
		return 0, false, false
	}
	e.asked = c.Pacer.Clock.Now()
	return e.value, e.isKnown, true
}

// Put remembers a figure, unless its read has failed.
func (c *Cache[K]) Put(k K, value int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if value >= 0 {
		c.setLocked(k, entry{value: value, isKnown: true})
	}
}

// setLocked reports whether there was room.
func (c *Cache[K]) setLocked(k K, e entry) bool {
	if c.entries == nil {
		c.entries = map[K]*entry{}
	}
	if c.entries[k] == nil && c.isFullLocked() {
		return false
	}
	e.asked = c.Pacer.Clock.Now()
	c.entries[k] = &e
	return true
}

func (c *Cache[K]) isFullLocked() bool {
	return int64(len(c.entries))*entryBytes >= limits.MemoryShare(16)
}

// Get returns a figure, or has Run read it for a later call.
func (c *Cache[K]) Get(k K) (value int64, isKnown bool) {
	if value, isKnown, isListed := c.Recall(k); isListed {
		return value, isKnown
	}
	c.mu.Lock()
	mayRead := c.spent < allowance
	if !mayRead && c.setLocked(k, entry{}) {
		c.pending = append(c.pending, k)
	}
	c.mu.Unlock()
	if !mayRead {
		return 0, false
	}
	began := c.Pacer.Clock.Now()
	value = c.Read(k)
	c.Put(k, value)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spent += min(max(c.Pacer.Clock.Now().Sub(began), leastCost), mostCost)
	return value, true
}

// Await returns a figure for a caller that needs only a few. It may wait for the disk and for the Pacer.
func (c *Cache[K]) Await(k K) int64 {
	value, isKnown, _ := c.Recall(k)
	if !isKnown || value < 0 {
		c.Pacer.DoAwaited(func() { value = c.Read(k) })
		c.Put(k, value)
	}
	return value
}

// Run reads the pending figures until ctx ends.
func (c *Cache[K]) Run(ctx context.Context) error {
	clk := c.Pacer.Clock
	swept := clk.Now()
	for range lifecycle.Ticks(ctx, clk, period, nil) {
		for more := true; more && ctx.Err() == nil; {
			if now := clk.Now(); now.Sub(swept) >= timeout {
				swept = now
				c.sweep(now)
			}
			c.Pacer.Do(ctx, func() { more = c.readNext() })
		}
	}
	return nil
}

// readNext reports whether a figure was pending.
func (c *Cache[K]) readNext() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.pending) == 0 {
		c.pending = nil
		c.spent = 0
		return false
	}
	k := c.pending[0]
	c.pending = c.pending[1:]
	if e := c.entries[k]; e != nil && !e.isKnown {
		c.mu.Unlock()
		value := c.Read(k)
		c.mu.Lock()
		e.value = value
		e.isKnown = true
	}
	return true
}

// sweep drops the figures that no report asks for any more, and the failures, which are then tried again.
func (c *Cache[K]) sweep(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	isFull := c.isFullLocked()
	maps.DeleteFunc(c.entries, func(_ K, e *entry) bool {
		limit := lifetime
		if isFull || !e.isKnown {
			limit = timeout
		}
		return e.value < 0 || now.Sub(e.asked) > limit
	})
}
