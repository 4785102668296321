// Package blockcache is a least-recently-used cache of immutable blocks, bounded in bytes.
// Concurrent requests for a missing block share one load.
package blockcache

import (
	"container/list"
	"context"
	"sync"
)

// Stats describes a cache. Hits, Misses, Loads, Errors and Evictions only increase.
type Stats struct {
	Hits      int64 // Calls of Get and Peek that found the block.
	Misses    int64 // Calls of Get that waited for a load.
	Loads     int64
	Errors    int64 // Failed loads.
	Evictions int64
	Blocks    int64
	Bytes     int64
}

// Cache is safe for concurrent use. Callers must not modify a block, and may keep it after its
// eviction.
type Cache[K comparable] struct {
	maxBytes int64

	mu      sync.Mutex
	blocks  map[K]*list.Element
	lru     list.List // Holds *block[K], the most recently used first.
	flights map[K]*flight
	stats   Stats
}

type block[K comparable] struct {
	key  K
	data []byte
}

// flight is a running load. Its data and err are set before done is closed.
type flight struct {
	waiters int // Guarded by Cache.mu.
	cancel  context.CancelFunc
	done    chan struct{}
	data    []byte
	err     error
}

// New returns a cache in which the capacities of the blocks total at most maxBytes.
func New[K comparable](maxBytes int64) *Cache[K] {
	return &Cache[K]{maxBytes: maxBytes, blocks: map[K]*list.Element{}, flights: map[K]*flight{}}
}

// Peek returns a cached block without waiting or allocating.
func (c *Cache[K]) Peek(key K) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lookupLocked(key)
}

// Get returns a block, and calls load if it is neither cached nor being loaded. Errors are not
// cached. The load runs in its own goroutine, so Get returns when ctx ends even if the load is
// blocked in a system call. The load's context is cancelled once no caller waits for it.
func (c *Cache[K]) Get(ctx context.Context, key K, load func(context.Context) ([]byte, error)) ([]byte, error) {
	for {
		c.mu.Lock()
		if data, ok := c.lookupLocked(key); ok {
			c.mu.Unlock()
			return data, nil
		}
		if err := ctx.Err(); err != nil {
			c.mu.Unlock()
			return nil, err
		}
		f := c.flights[key]
		if f != nil && f.waiters == 0 {
			// Wait for the cancelled load, so that a hung disk blocks only one thread per key.
			c.mu.Unlock()
			select {
			case <-f.done:
			case <-ctx.Done():
			}
			continue
		}
		if f == nil {
			f = c.startLocked(ctx, key, load)
		}
		f.waiters++
		c.stats.Misses++
		c.mu.Unlock()
		return c.wait(ctx, f)
	}
}

// Stats returns the current statistics.
func (c *Cache[K]) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats
	s.Blocks = int64(len(c.blocks))
	return s
}

func (c *Cache[K]) startLocked(ctx context.Context, key K, load func(context.Context) ([]byte, error)) *flight {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	f := &flight{cancel: cancel, done: make(chan struct{})}
	c.flights[key] = f
	c.stats.Loads++
	go func() {
		defer close(f.done)
		defer cancel()
		f.data, f.err = load(ctx)
		c.mu.Lock()
		defer c.mu.Unlock()
		if f.err != nil {
			f.data = nil
			c.stats.Errors++
		}
		delete(c.flights, key)
		c.insertLocked(key, f.data)
	}()
	return f
}

func (c *Cache[K]) wait(ctx context.Context, f *flight) ([]byte, error) {
	select {
	case <-f.done:
		return f.data, f.err
	case <-ctx.Done():
		c.mu.Lock()
		defer c.mu.Unlock()
		f.waiters--
		if f.waiters == 0 {
			f.cancel()
		}
		return nil, ctx.Err()
	}
}

func (c *Cache[K]) lookupLocked(key K) ([]byte, bool) {
	e, ok := c.blocks[key]
	if !ok {
		return nil, false
	}
	c.stats.Hits++
	c.lru.MoveToFront(e)
	return e.Value.(*block[K]).data, true
}

// insertLocked caches data, unless it is empty or larger than the cache.
func (c *Cache[K]) insertLocked(key K, data []byte) {
	size := int64(cap(data))
	if size == 0 || size > c.maxBytes {
		return
	}
	for c.stats.Bytes+size > c.maxBytes {
		c.removeLocked(c.lru.Back())
		c.stats.Evictions++
	}
	c.blocks[key] = c.lru.PushFront(&block[K]{key, data})
	c.stats.Bytes += size
}

func (c *Cache[K]) removeLocked(e *list.Element) {
	b := c.lru.Remove(e).(*block[K])
	delete(c.blocks, b.key)
	c.stats.Bytes -= int64(cap(b.data))
}
