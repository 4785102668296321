package upstream

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/base/lifecycle"
	"github.com/castor-mq/castor/internal/base/panics"
	"github.com/castor-mq/castor/remoting/code"
)

const (
	// A value is reloaded in the background when it is used after reloadAfter. If it is older than
	// staleAfter, the caller waits up to staleWait for the new one.
	reloadAfter = time.Second
	staleAfter  = 5 * time.Second
	staleWait   = 200 * time.Millisecond
	expireAfter = 5 * time.Minute
	loadTimeout = 10 * time.Second
	maxEntries  = 100_000

	// Clients poll their routes within outdatedAfter, and a hold of sends relies on that. If a value
	// is older, all callers wait for the first outdatedWait of its reload.
	outdatedAfter = 30 * time.Second
	outdatedWait  = 2 * time.Second
)

// cache holds metadata. It keeps a value while the servers are unreachable, and never records that
// something does not exist.
type cache[K comparable, V any] struct {
	tasks *lifecycle.Group
	load  func(context.Context, K) (V, error)

	mu      sync.Mutex
	entries map[K]*entry[V]
}

type entry[V any] struct {
	value     V
	err       error // Set if there is no value.
	checkedAt time.Time
	loading   chan struct{} // Non-nil during a load, and closed at its end.
	loadingAt time.Time     // The start of that load.
}

func (c *cache[K, V]) init(tasks *lifecycle.Group, load func(context.Context, K) (V, error)) {
	c.tasks = tasks
	c.load = load
	c.entries = map[K]*entry[V]{}
}

// get returns a value. With fresh set, it treats a cached one as stale.
func (c *cache[K, V]) get(ctx context.Context, key K, fresh bool) (value V, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[key]
	if e == nil {
		if len(c.entries) >= maxEntries {
			return value, code.New(code.SystemBusy, "the proxy already serves %d topics or groups", maxEntries)
		}
		e = &entry[V]{err: fmt.Errorf("looking up the topic or group %v: %w", key, context.DeadlineExceeded)}
		c.entries[key] = e
	}
	age := time.Since(e.checkedAt)
	wait := fresh || e.err != nil
	needsLoad := wait || age > reloadAfter
	if e.loading == nil && needsLoad {
		e.loading = make(chan struct{})
		e.loadingAt = time.Now()
		wait = wait || age > staleAfter
		c.tasks.Go("load metadata", func(ctx context.Context) error {
			c.reload(ctx, key, e)
			return nil
		})
	}
	timeout := staleWait
	if age > outdatedAfter && time.Since(e.loadingAt) < outdatedWait {
		wait = true
		timeout = outdatedWait - time.Since(e.loadingAt)
	}
	if wait {
		var limit <-chan time.Time
		if e.err == nil {
			limit = time.After(timeout)
		}
		loading := e.loading
		c.mu.Unlock()
		select {
		case <-loading:
		case <-limit:
		case <-ctx.Done():
		case <-c.tasks.Context().Done(): // The load may not have started.
		}
		c.mu.Lock()
	}
	return e.value, e.err
}

func (c *cache[K, V]) reload(ctx context.Context, key K, e *entry[V]) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	var value V
	var err error
	if broken := panics.Contain(nil, func() { value, err = c.load(ctx, key) }); broken != nil {
		err = broken
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || e.err != nil || HasCode(err, code.TopicNotExist, code.SubscriptionGroupNotExist) {
		e.value = value
		e.err = err
	}
	if e.err != nil {
		delete(c.entries, key)
	}
	close(e.loading)
	e.loading = nil
	e.checkedAt = time.Now()
}

// expire drops the values that are no longer used.
func (c *cache[K, V]) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	cutoff := time.Now().Add(-expireAfter)
	maps.DeleteFunc(c.entries, func(_ K, e *entry[V]) bool { return e.loading == nil && e.checkedAt.Before(cutoff) })
}
