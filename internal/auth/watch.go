package auth

import (
	"cmp"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/base/limits"
)

const (
	// maxGrants bounds the grants of a Watch.
	maxGrants = 1 << 14
	// freeGrants is the number of grants that the cost of a connection includes.
	freeGrants = 8
	// grantBytes estimates the memory of a grant without its name.
	grantBytes = 256
)

// Watches ends the connections that lose a permission on which a held poll or the membership of a
// group rests. The zero value is ready for use.
type Watches struct {
	open sync.Map // The keys are of type *Watch.
	// bytes holds the memory of the grants beyond the free ones, by their users.
	bytes limits.Holdings
	// maxBytes bounds it. If it is 0, a sixteenth of the server's memory does.
	maxBytes int64
}

// Watch holds the lasting permissions of one connection or stream.
type Watch struct {
	all *Watches
	end func()

	mu       sync.Mutex
	grants   map[grant]Caller
	overflow bool // Some grants are not recorded, so every change ends the connection.
	// charges holds this watch's part of Watches.bytes.
	charges map[limits.Owner]int64
	closed  bool // Invariant: a closed watch has no charges.
}

type grant struct {
	user      string
	operation operation
	resource  Resource
	actions   Action
}

// Open starts a watch. end closes the connection, and may be called more than once.
func (ws *Watches) Open(end func()) *Watch {
	w := &Watch{all: ws, end: end, grants: map[grant]Caller{}}
	ws.open.Store(w, nil)
	return w
}

// Close forgets a watch.
func (ws *Watches) Close(w *Watch) {
	ws.open.Delete(w)
	w.mu.Lock()
	defer w.mu.Unlock()
	for owner, bytes := range w.charges {
		ws.bytes.Add(owner, -bytes)
	}
	w.charges = nil
	w.closed = true
}

// Recheck must be called after users or rules have changed.
func (ws *Watches) Recheck(c *Checker) {
	for key := range ws.open.Range {
		if w := key.(*Watch); !w.valid(c) {
			w.end()
		}
	}
}

// EndThoseOf ends the connections that have a lasting permission of a caller that matches.
func (ws *Watches) EndThoseOf(matches func(*Caller) bool) {
	for key := range ws.open.Range {
		if w := key.(*Watch); w.hasCaller(matches) {
			w.end()
		}
	}
}

func (w *Watch) hasCaller(matches func(*Caller) bool) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for g, caller := range w.grants {
		if g.actions != 0 && matches(&caller) {
			return true
		}
	}
	return w.overflow
}

// Add records that a request was authorized. Without actions, it records only the caller. It
// allocates only the first time, and does not retain the resource's name.
func (w *Watch) Add(c *Checker, caller *Caller, res Resource, actions Action) {
	g := grant{caller.Name(), caller.operation, res, actions}
	w.mu.Lock()
	_, known := w.grants[g]
	switch {
	case known:
	case len(w.grants) == maxGrants || len(res.Name) > maxNameLen:
		w.overflow = true
	case actions != 0 && !w.chargeLocked(caller.Owner(), res): // Allows needs those without actions.
		w.overflow = true
	default:
		g.resource.Name = strings.Clone(res.Name)
		w.grants[g] = *caller
	}
	w.mu.Unlock()
	if !known && !g.holds(c, *caller) { // A Recheck may have run since the request was authorized.
		w.end()
	}
}

// chargeLocked takes the memory for a new grant, and reports whether its owner had room for it.
func (w *Watch) chargeLocked(owner limits.Owner, res Resource) bool {
	if len(w.grants) < freeGrants {
		return true
	}
	bytes := int64(grantBytes + len(res.Name))
	total, own := w.all.bytes.Held(owner)
	if w.closed || !limits.Fits(cmp.Or(w.all.maxBytes, limits.MemoryShare(16)), total, own, bytes) {
		return false
	}
	if w.charges == nil {
		w.charges = map[limits.Owner]int64{}
	}
	w.charges[owner] += bytes
	w.all.bytes.Add(owner, bytes)
	return true
}

// Allows reports whether a caller that was recorded without actions has a permission now.
func (w *Watch) Allows(c *Checker, res Resource, actions Action) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for g, old := range w.grants {
		if g.actions != 0 {
			continue
		}
		if caller, ok := c.Refresh(&old); ok && c.Allows(&caller, res, actions) {
			return true
		}
	}
	return false
}

func (w *Watch) valid(c *Checker) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for g, caller := range w.grants {
		if !g.holds(c, caller) {
			return false
		}
	}
	return !w.overflow
}

// holds writes an audit record if the grant was revoked.
func (g grant) holds(c *Checker, old Caller) bool {
	if g.actions == 0 {
		return true
	}
	if caller, ok := c.Refresh(&old); ok && c.Allows(&caller, g.resource, g.actions) {
		return true
	}
	details := []zap.Field{zap.String("resource", g.resource.String())}
	c.Audit.log.Info("connection closed after a revocation of its user's permission", old.logFields(details)...)
	return false
}
