package tenants

import (
	"slices"
	"sync"
	"sync/atomic"
)

// The package's comment says what each judge requires.
const (
	secrecy   = "secrecy"
	integrity = "integrity"
	survival  = "survival"
	memory    = "memory"
	doors     = "doors"
)

// finding is a broken promise.
type finding struct {
	judge string
	// what is the same for all findings of one cause, as far as the judge can tell.
	what, detail string
	after        int64 // It is the number of requests that had been drawn.

	// request is the cause, if the judge knows it. Otherwise the cause may have sent the message with this body, or
	// have one of these names.
	request *request
	body    string
	names   []string
	// recurs sends a request and reports whether the finding appears again. It is nil if that cannot be seen.
	recurs func(*request) bool
}

// findings keeps the first finding of each cause.
type findings struct {
	drawn *atomic.Int64

	mu       sync.Mutex
	all, new []*finding
}

func (all *findings) add(f *finding) {
	all.mu.Lock()
	defer all.mu.Unlock()
	isSame := func(old *finding) bool { return old.what == f.what }
	if !slices.ContainsFunc(all.all, isSame) && !slices.ContainsFunc(all.new, isSame) {
		f.after = all.drawn.Load()
		all.new = append(all.new, f)
	}
}

// takeNew returns what has not been reported. After the end of a process, it drops the findings that may only
// follow from that.
func (all *findings) takeNew(isBroken bool) []*finding {
	all.mu.Lock()
	defer all.mu.Unlock()
	taken := slices.DeleteFunc(all.new, func(f *finding) bool { return isBroken && f.judge == integrity })
	all.all, all.new = append(all.all, taken...), nil
	return taken
}
