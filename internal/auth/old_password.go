package auth

import (
	"sync"
	"sync/atomic"
	"time"
)

// A user can have an old password beside its present one, while its applications change over. This file remembers
// when a request was last signed with it. Each process knows only the requests that it has seen since its start.

// oldUses holds the last use of each user's old password.
type oldUses struct {
	mu     sync.RWMutex
	byUser map[string]*oldUse
}

type oldUse struct {
	password string
	// at is the time from the start of the Checker. A step of the wall clock does not change it.
	at atomic.Int64
	// isNews is set from a use until TakeOldUses.
	isNews atomic.Bool
}

// of returns the record of a user's old password, or nil if that has not been used.
func (o *oldUses) of(u *User) *oldUse {
	o.mu.RLock()
	defer o.mu.RUnlock()
	if use := o.byUser[u.Name]; use != nil && use.password == u.Old.Reveal() {
		return use
	}
	return nil
}

// Uptime returns for how long the checker has seen requests.
func (c *Checker) Uptime() time.Duration { return c.opts.Clock.Now().Sub(c.started) }

// NoteOldUse records that a request was just signed with a user's old password. It allocates only the first time.
func (c *Checker) NoteOldUse(u *User) {
	use := c.oldUses.of(u)
	isFirst := use == nil
	if isFirst {
		use = &oldUse{password: u.Old.Reveal()}
	}
	use.at.Store(int64(c.Uptime()))
	use.isNews.Store(true)
	if isFirst {
		c.oldUses.mu.Lock()
		defer c.oldUses.mu.Unlock()
		c.oldUses.byUser[u.Name] = use
	}
}

// SinceOldUse returns the time since the last use of a user's old password, if there was one.
func (c *Checker) SinceOldUse(u *User) (_ time.Duration, wasUsed bool) {
	use := c.oldUses.of(u)
	if use == nil {
		return 0, false
	}
	return c.Uptime() - time.Duration(use.at.Load()), true
}

// TakeOldUses returns up to limit users whose old passwords were used since they were last returned.
func (c *Checker) TakeOldUses(limit int) (names []string) {
	c.oldUses.mu.RLock()
	defer c.oldUses.mu.RUnlock()
	for name, use := range c.oldUses.byUser {
		if len(names) < limit && use.isNews.Swap(false) {
			names = append(names, name)
		}
	}
	return names
}
