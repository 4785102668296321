package rpc

import (
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
)

const (
	// DuplicatePause is how long a replica waits before it forwards a query by key. Clients send
	// that query to all broker names at once, and the master must see the direct one first.
	DuplicatePause = 100 * time.Millisecond
	// duplicateWindow is how long a master remembers a query.
	duplicateWindow = time.Second
)

// DuplicateFilter recognizes queries that reach a master twice because of the standby route.
// Clients and tools ask every broker name of a route and add up the answers, so the forwarded copy
// must get an empty one. A nil filter recognizes nothing.
type DuplicateFilter struct {
	adapter *Adapter
	seed    maphash.Seed

	mu     sync.Mutex
	recent [1024]recentQuery // A ring.
	next   int
}

// queryKey identifies a query. Its arguments must be comparable.
type queryKey struct {
	client    netip.Addr
	arguments any
}

// recentQuery records a query that was answered.
type recentQuery struct {
	hash uint64
	from netip.AddrPort // The client, or the replica that forwarded the query.
	at   time.Time
}

// NewDuplicateFilter returns an empty filter.
func NewDuplicateFilter(a *Adapter) *DuplicateFilter {
	return &DuplicateFilter{adapter: a, seed: maphash.MakeSeed()}
}

// IsDuplicate reports whether r is the forwarded copy of a query that has just been answered.
// The arguments, at most six comparable values, distinguish queries with the same request code.
func (f *DuplicateFilter) IsDuplicate(r *remoting.Request, arguments ...any) bool {
	if f == nil {
		return false
	}
	all := [7]any{r.Code}
	copy(all[1:], arguments)
	_, forwarded := r.Ext(rocketmq.HopField)
	return f.observe(queryKey{f.adapter.clientAddr(r).Addr(), all}, peerAddr(r), forwarded, time.Now())
}

// observe records a query, or reports that it is a duplicate. A query has at most one duplicate.
func (f *DuplicateFilter) observe(key queryKey, from netip.AddrPort, forwarded bool, now time.Time) bool {
	hash := maphash.Comparable(f.seed, key)
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.recent {
		if q := &f.recent[i]; forwarded && q.hash == hash && q.from != from && now.Sub(q.at) < duplicateWindow {
			*q = recentQuery{}
			return true
		}
	}
	f.recent[f.next] = recentQuery{hash, from, now}
	f.next = (f.next + 1) % len(f.recent)
	return false
}
