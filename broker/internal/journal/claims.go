package journal

import "sync"

// Claims orders the changes that concern the same key, and lets all others wait for the log
// together.
//
// A service claims the keys on which a decision rests, reads the applied state, appends, and
// releases the claim when it knows the outcome. So the decision sees every earlier change of those
// keys, although nothing unconfirmed is kept in memory, where it could be shown or outlive its
// term.
//
// Claims are granted in the order of the calls. A holder must not take another. The zero value is
// ready.
type Claims[K comparable] struct {
	mu sync.Mutex
	// Each channel is closed when its claim is released.
	last map[K]chan struct{} // It has the newest claim on each key, unless that precedes all.
	all  chan struct{}       // It is the newest claim on all keys, or nil.
}

// Take waits for the earlier claims on some keys. It keeps the keys until release is called.
func (c *Claims[K]) Take(keys ...K) (release func()) {
	own := make(chan struct{})
	c.mu.Lock()
	if c.last == nil {
		c.last = map[K]chan struct{}{}
	}
	earlier := []chan struct{}{c.all}
	for _, k := range keys {
		if other := c.last[k]; other != nil && other != own {
			earlier = append(earlier, other)
		}
		c.last[k] = own
	}
	c.mu.Unlock()
	awaitClaims(earlier)
	return func() { c.release(own, keys) }
}

// TakeAll is Take for every key. It is for a change that cannot name what it depends on.
func (c *Claims[K]) TakeAll() (release func()) {
	own := make(chan struct{})
	c.mu.Lock()
	earlier := []chan struct{}{c.all}
	for _, other := range c.last {
		earlier = append(earlier, other)
	}
	c.last = nil
	c.all = own
	c.mu.Unlock()
	awaitClaims(earlier)
	return func() { c.release(own, nil) }
}

func (c *Claims[K]) release(own chan struct{}, keys []K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range keys {
		if c.last[k] == own {
			delete(c.last, k)
		}
	}
	if c.all == own {
		c.all = nil
	}
	close(own)
}

func awaitClaims(list []chan struct{}) {
	for _, released := range list {
		if released != nil {
			<-released
		}
	}
}
