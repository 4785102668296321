package panics

import (
	"sync"
	"sync/atomic"
)

// Group is a sync.WaitGroup for the parts of one request. A part's panic goes on in Wait, and so ends
// what it would have ended if the caller had run that part itself. The zero value is ready for use.
type Group struct {
	parts sync.WaitGroup
	first atomic.Pointer[caught]
}

// Go runs f on a goroutine of its own.
func (g *Group) Go(f func()) {
	g.parts.Go(func() {
		if p := catch(f); p != nil {
			g.first.CompareAndSwap(nil, p)
		}
	})
}

// Wait waits for all parts, and panics if one of them has.
func (g *Group) Wait() {
	g.parts.Wait()
	if p := g.first.Swap(nil); p != nil {
		panic(p)
	}
}
