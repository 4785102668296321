package auth

import (
	"strings"
	"sync"

	"go.uber.org/zap"
)

// maxGrants bounds the memory of a Watch.
const maxGrants = 1 << 14

// Watches ends the connections that lose a permission on which a held poll or the membership of a
// group rests. The zero value is ready for use.
type Watches struct {
	open sync.Map // The keys are of type *Watch.
}

// Watch holds the lasting permissions of one connection or stream.
type Watch struct {
	end func()

	mu       sync.Mutex
	grants   map[grant]Caller
	overflow bool // Some grants are not recorded, so every change ends the connection.
}

type grant struct {
	user      string
	operation operation
	resource  Resource
	actions   Action
}

// Open starts a watch. end closes the connection, and may be called more than once.
func (ws *Watches) Open(end func()) *Watch {
	w := &Watch{end: end, grants: map[grant]Caller{}}
	ws.open.Store(w, nil)
	return w
}

// Close forgets a watch.
func (ws *Watches) Close(w *Watch) { ws.open.Delete(w) }

// Recheck must be called after users or rules have changed.
func (ws *Watches) Recheck(c *Checker) {
	for key := range ws.open.Range {
		if w := key.(*Watch); !w.valid(c) {
			w.end()
		}
	}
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
	default:
		g.resource.Name = strings.Clone(res.Name)
		w.grants[g] = *caller
	}
	w.mu.Unlock()
	if !known && !g.holds(c, *caller) { // A Recheck may have run since the request was authorized.
		w.end()
	}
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
