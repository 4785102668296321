package journal

import (
	"slices"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/longlock"
)

// Preface holds state records that precede whatever a request writes. They are appended only before the next record of
// their term, so a request that is refused, or that changes nothing, leaves the log of an idle broker as it is. They
// are left out while the disk is too full for sends, where they would take the room of a remedy.
type Preface struct {
	term   *Term
	bodies [][]byte
	// isInLog is set once one of them is appended. It is guarded by prefaces.mu.
	isInLog bool
}

// prefaces holds those of a term that wait for its next record.
type prefaces struct {
	// mayWait spares other appends the lock. Invariant: it is set while list is not empty.
	mayWait atomic.Bool

	mu   longlock.Mutex // It is held across their appends, so that no record overtakes them.
	list []*Preface
}

// AddPreface takes the bodies of state records. The caller must call Preface.End.
func (t *Term) AddPreface(bodies [][]byte) *Preface {
	p := &Preface{term: t, bodies: bodies}
	t.prefaces.mu.Lock()
	defer t.prefaces.mu.Unlock()
	t.prefaces.list = append(t.prefaces.list, p)
	t.prefaces.mayWait.Store(true)
	return p
}

// End withdraws a preface that still waits, and reports whether the log has got any of it.
func (p *Preface) End() (isInLog bool) {
	all := &p.term.prefaces
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = slices.DeleteFunc(all.list, func(other *Preface) bool { return other == p })
	all.mayWait.Store(len(all.list) > 0)
	return p.isInLog
}

// appendPrefaces precedes each append.
func (t *Term) appendPrefaces() {
	if !t.prefaces.mayWait.Load() {
		return
	}
	t.prefaces.mu.Lock()
	defer t.prefaces.mu.Unlock()
	store := t.journal.store
	for _, p := range t.prefaces.list {
		for _, body := range p.bodies {
			if store.Writeable() == nil && store.AppendChanges(t.fence, body, nil) == nil {
				p.isInLog = true
			}
		}
	}
	t.prefaces.list = nil
	t.prefaces.mayWait.Store(false)
}
