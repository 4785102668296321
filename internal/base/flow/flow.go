// Package flow divides a number of bytes among connections, and makes those wait that find none.
//
// A budget has a main part, whose size is its limit, and a spare part of a quarter of that. A
// connection that holds little takes from the spare part when it would have to wait. The others
// queue for the main part, the lightest first. Each grant brings all waiting claims closer to their
// turn, so that connections take turns by bytes.
//
// An owner's slow connections can keep both parts for long. So the spare part has twice its size for
// the connections of an owner that holds little.
//
// Invariants:
//
//   - The bytes in use are the sum of what the accounts hold.
//   - A grant exceeds the limit only if half of the main part was free. So any claim can be granted,
//     also beside small ones that never all end.
//   - After each call, the first waiting claim does not fit.
//   - Only a bounded number of bytes of the main part can pass a waiting claim.
//
// The package does no I/O and reads no clock.
package flow

import (
	"context"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/castor-mq/castor/internal/base/invariant"
	"github.com/castor-mq/castor/internal/base/limits"
)

const (
	// The spare part is the limit divided by spareDivisor.
	spareDivisor = 4
	// An account is light while it holds no more than the free spare bytes divided by lightDivisor.
	// Claims of one size therefore always leave room for smaller ones.
	lightDivisor = 8
)

// Budget is safe for concurrent use.
type Budget struct {
	// Name is the limit under which refusals are counted.
	Name limits.Name
	// Limit returns the size of the main part. It is called for each claim and each release, under
	// the locks of the callers, so it must be cheap and take no lock. Its result may change.
	Limit func() int64
	// Memory, which may be nil, is told the bytes in use.
	Memory *limits.Account

	main    atomic.Int64 // It changes under mu, like waiting.
	waiting atomic.Int64

	mu       sync.Mutex
	spare    int64
	owned    map[limits.Owner]int64 // It has the bytes of the accounts of each owner, unless they are 0.
	queue    []*Claim               // It is sorted by turn.
	turn     int64                  // It grows with the bytes that are granted while claims wait.
	claimed  int64                  // It is the sum of the bytes of queue.
	waits    int64
	watchers []chan struct{}
}

// Account is what one connection holds of one budget. The zero value holds nothing.
type Account struct {
	main, spare, claimed int64
	owner                limits.Owner // It is zero until Assign is called.
}

// Claim is a request for bytes that has to wait.
type Claim struct {
	// Granted is closed when the bytes have been added to the account.
	Granted chan struct{}

	account     *Account
	bytes, turn int64
}

// NewRoom returns the budget for the frames that a server reads and the replies that it has not
// written. That is an eighth of the memory limit, but enough for two of the largest frames. It shrinks
// while other kinds fill the server's ledger.
func NewRoom(maxFrame func() int, refusals *limits.Refusals) *Budget {
	share := limits.Memory(8, 512<<20)
	memory := refusals.Open(limits.RequestKind)
	limit := func() int64 { return memory.Limit(max(share, 2*int64(maxFrame()))) }
	return &Budget{Name: limits.RequestBytes, Limit: limit, Memory: memory}
}

// Assign gives an account, with what it holds, to an owner.
func (b *Budget) Assign(a *Account, o limits.Owner) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addOwned(a.owner, -a.main-a.spare)
	a.owner = o
	b.addOwned(o, a.main+a.spare)
}

func (b *Budget) addOwned(o limits.Owner, n int64) {
	if o == (limits.Owner{}) || n == 0 {
		return
	}
	if b.owned == nil {
		b.owned = map[limits.Owner]int64{}
	}
	b.owned[o] += n
	if b.owned[o] == 0 {
		delete(b.owned, o)
	}
}

// add changes what an account holds of the two parts.
func (b *Budget) add(a *Account, main, spare int64) {
	a.main += main
	a.spare += spare
	b.spare += spare
	b.Memory.Set(b.main.Add(main) + b.spare)
	b.addOwned(a.owner, main+spare)
}

// hasLightOwner reports whether an account's owner holds less than a quarter of the spare bytes that are left for it.
func (b *Budget) hasLightOwner(a *Account, limit int64) bool {
	return a.owner != limits.Owner{} && 4*b.owned[a.owner] < 2*limit/spareDivisor-b.spare
}

// Take adds n bytes to an account and returns nil, or else queues a claim for them. The account
// gets the turns of the given number of clients.
func (b *Budget) Take(a *Account, n, clients int64) *Claim {
	limit := b.Limit()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.grantWaiting(limit)
	weight := a.main + a.spare + a.claimed + n
	turn := b.turn + weight/clients
	isFirst := len(b.queue) == 0 || turn < b.queue[0].turn
	switch {
	case isFirst && b.fits(n, limit):
		b.grant(a, n)
		return nil
	case weight <= (limit/spareDivisor-b.spare)/lightDivisor, b.hasLightOwner(a, limit):
		b.add(a, 0, n)
		return nil
	}
	c := &Claim{Granted: make(chan struct{}), account: a, bytes: n, turn: turn}
	at := sort.Search(len(b.queue), func(i int) bool { return b.queue[i].turn > turn })
	b.queue = slices.Insert(b.queue, at, c)
	b.waiting.Add(1)
	a.claimed += n
	b.claimed += n
	b.waits++
	b.tellWatchers()
	return c
}

// Await is Take for a caller that may block. It reports false if ctx ends before the grant.
func (b *Budget) Await(ctx context.Context, a *Account, n int64) bool {
	c := b.Take(a, n, 1)
	if c == nil {
		return true
	}
	select {
	case <-c.Granted:
		return true
	case <-ctx.Done():
		return !b.Cancel(c)
	}
}

// Cancel withdraws a claim. It reports false if the claim has been granted.
func (b *Budget) Cancel(c *Claim) bool {
	limit := b.Limit()
	b.mu.Lock()
	defer b.mu.Unlock()
	at := slices.Index(b.queue, c)
	if at < 0 {
		return false
	}
	b.queue = slices.Delete(b.queue, at, at+1)
	c.account.claimed -= c.bytes
	b.claimed -= c.bytes
	b.waiting.Add(-1)
	b.grantWaiting(limit)
	return true
}

// Force adds n bytes that cannot wait to an account.
func (b *Budget) Force(a *Account, n int64) {
	limit := b.Limit()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.add(a, n, 0)
	if b.main.Load() > limit {
		b.tellWatchers()
	}
}

// Release returns n bytes of an account, but no more than it holds.
func (b *Budget) Release(a *Account, n int64) {
	if n == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	spare := min(n, a.spare)
	main := min(n-spare, a.main)
	b.add(a, -main, -spare)
	invariant.Check(b.main.Load() >= a.main && b.spare >= a.spare, "an account holds more than its budget has given")
	if len(b.queue) > 0 {
		b.grantWaiting(b.Limit())
	}
}

func (b *Budget) fits(n, limit int64) bool {
	used := b.main.Load()
	return used <= limit/2 || used+n <= limit
}

// grant advances the turn by half of each waiting claim's share of n. With the whole share, the
// first of many heavy claims would always be due, and a light one could not pass it.
func (b *Budget) grant(a *Account, n int64) {
	b.add(a, n, 0)
	if waiting := int64(len(b.queue)); waiting > 0 {
		b.turn += 1 + n/(2*waiting)
	}
}

func (b *Budget) grantWaiting(limit int64) {
	for len(b.queue) > 0 && b.fits(b.queue[0].bytes, limit) {
		c := b.queue[0]
		b.grant(c.account, c.bytes)
		c.account.claimed -= c.bytes
		b.claimed -= c.bytes
		b.queue[0] = nil
		b.queue = b.queue[1:]
		b.waiting.Add(-1)
		close(c.Granted)
	}
}

// Claimed returns the bytes of the claims that wait.
func (b *Budget) Claimed() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.claimed
}

// Short reports whether claims wait or the limit is exceeded.
func (b *Budget) Short() bool {
	used := b.main.Load()
	if used == 0 {
		return false
	}
	return b.waiting.Load() > 0 || used > b.Limit()
}

// Overdrawn reports whether the limit is exceeded by more than half, or for a light owner by more than all of it.
func (b *Budget) Overdrawn(a *Account) bool {
	limit := b.Limit()
	if used := b.main.Load(); used <= limit/2*3 || used > 2*limit {
		return used > 2*limit
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.hasLightOwner(a, limit)
}

// Watch returns a channel that receives a value when the budget becomes short.
func (b *Budget) Watch() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	watcher := make(chan struct{}, 1)
	b.watchers = append(b.watchers, watcher)
	return watcher
}

func (b *Budget) tellWatchers() {
	for _, watcher := range b.watchers {
		select {
		case watcher <- struct{}{}:
		default:
		}
	}
}

// Usage describes a budget at one moment.
type Usage struct {
	Bytes   int64 // These are in use.
	Waiting int64 // So many claims wait now.
	Waits   int64 // So many claims have had to wait.
}

// Usage returns the present figures.
func (b *Budget) Usage() Usage {
	b.mu.Lock()
	defer b.mu.Unlock()
	return Usage{Bytes: b.main.Load() + b.spare, Waiting: int64(len(b.queue)), Waits: b.waits}
}
