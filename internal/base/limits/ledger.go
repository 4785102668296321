package limits

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
)

// Kind is a sort of thing that clients make a server keep.
type Kind struct {
	// Name is the limit under which refusals and usage are reported. Several kinds can share one.
	Name Name
	// Cost is the memory of one thing, in bytes.
	Cost int64
	// reserve is the part of the ledger that no other kind can take, in units of 1/reserveUnits.
	reserve int64
}

// These divisors give the policies of a Ledger, whose comment has their reasons.
const (
	// reserveUnits is the number of units into which the ledger is divided for Kind.reserve.
	reserveUnits = 128
	// headroomDivisor gives the part of its reserve that stays free for a kind above what it uses.
	headroomDivisor = 5
	// maxCountedDivisor gives the largest part of the ledger for which a kind counts against others.
	maxCountedDivisor = 2
	// lastPartDivisor gives the part of the ledger that only light owners can take.
	lastPartDivisor = 16
)

// The costs were measured with names of about 30 bytes, and are rounded up. A kind whose cost is 1 counts bytes.
// Longer names are charged by Excess.
var (
	ConnectionKind    = Kind{Connections, 1, 8}
	RequestKind       = Kind{RequestBytes, 1, 8}
	LaneKind          = Kind{Lanes, 1, 2}
	ThrottledKind     = Kind{Throttled, 1, 1}
	HeldPullKind      = Kind{HeldPulls, 1280, 1}
	HeldPopKind       = Kind{HeldPops, 1536, 1}
	ForwardedPollKind = Kind{ForwardedPolls, 12 << 10, 1}
	ForwardedTaskKind = Kind{ForwardedPolls, 1, 1}
	MembershipKind    = Kind{Memberships, 1, 1}
	EntryKind         = Kind{Metadata, 6 << 10, 1}
	ReadingKind       = Kind{Readings, 256, 2}
	TransactionKind   = Kind{Transactions, 512, 1}
	LeaseKind         = Kind{Leases, 200, 1}
	LMQKind           = Kind{LMQs, 168, 1}
	// SampleKind counts the consumer groups whose last hour is kept. It has no reserve, because no client needs it.
	SampleKind = Kind{Samples, 704, 0}

	CallKind    = Kind{Calls, 16 << 10, 8}
	UnreadKind  = Kind{UnreadBytes, 1, 8}
	RenewalKind = Kind{Renewals, 512, 2}
	ClientKind  = Kind{Clients, 1 << 10, 2}
	// ClientNameKind counts the names that a proxy keeps for its clients, beyond those of ClientKind.
	ClientNameKind = Kind{Clients, 1, 1}
	// ClientLinkKind counts the connections that a proxy opens to brokers for single clients. With TLS, one
	// takes 36 KiB.
	ClientLinkKind = Kind{Clients, 40 << 10, 4}
)

// Weight is the part of a host's memory that a server takes beside others.
type Weight int64

// The weights of the servers that have a ledger.
const (
	BrokerWeight Weight = 3
	ProxyWeight  Weight = 1
)

// joined is the sum of the weights of the servers that run in this process.
var joined atomic.Int64

// Ledger divides the memory of a server among the kinds of things that it keeps for clients.
//
// Fixed parts would be simpler, but most servers need much of one kind and little of the others. So a
// kind may use what the others leave. Each of those withholds its reserve, or what it uses and some
// headroom if that is more. One owner takes at most four fifths of what a kind may use (see Fits), so
// an owner that has exhausted every kind leaves room in each.
//
// Kinds that fill at the same moment can overdraw the ledger a little, and would then shut out all
// owners. Its last sixteenth is therefore kept for light owners, which have few things of a kind.
//
// No kind counts against the others for more than half of the ledger. A store from a larger machine, or
// what an administrator has created, would otherwise leave a healthy broker only its reserves. With that,
// the sum stays below five fourths of the ledger, which is Go's soft limit.
//
// It is safe for concurrent use. A nil Ledger limits nothing.
type Ledger struct {
	weight Weight // It gives the server's part of the memory of the process.
	log    *zap.Logger
	size   atomic.Int64 // It is 0 unless Resize has been called.

	mu       sync.Mutex
	accounts atomic.Pointer[[]*Account] // The list is replaced under mu, and never changed.
}

// NewLedger returns a ledger without accounts.
func NewLedger(weight Weight, log *zap.Logger) *Ledger {
	l := &Ledger{weight: weight, log: log}
	l.accounts.Store(new([]*Account))
	return l
}

// Join makes the ledger share the memory of the process with the others that have joined.
func (l *Ledger) Join() (leave func()) {
	joined.Add(int64(l.weight))
	return func() { joined.Add(-int64(l.weight)) }
}

// Size returns the bytes that all accounts together may use. That is three fifths of the server's memory. The
// rest is for the store's buffers, for garbage and for the page cache.
func (l *Ledger) Size() int64 {
	if size := l.size.Load(); size > 0 {
		return size
	}
	return ownMemory.Load() / 5 * 3 * int64(l.weight) / max(joined.Load(), int64(l.weight))
}

// Resize gives the ledger a size that does not follow the memory.
func (l *Ledger) Resize(bytes int64) { l.size.Store(bytes) }

// Open adds an account, which lasts as long as the ledger.
func (l *Ledger) Open(k Kind) *Account {
	if l == nil {
		return nil
	}
	a := &Account{kind: k, ledger: l}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.accounts.Store(new(append(slices.Clone(*l.accounts.Load()), a)))
	return a
}

// Used yields each limit with the bytes of its accounts.
func (l *Ledger) Used(yield func(Name, int64) bool) {
	used := map[Name]int64{}
	var names []Name
	for _, a := range *l.accounts.Load() {
		if _, seen := used[a.kind.Name]; !seen {
			names = append(names, a.kind.Name)
		}
		used[a.kind.Name] += a.Held() * a.kind.Cost
	}
	for _, name := range names {
		if !yield(name, used[name]) {
			return
		}
	}
}

// Account counts the things of one kind. Its methods take no lock, and accept a nil receiver, which has no limit.
type Account struct {
	kind   Kind
	ledger *Ledger
	// count is the number of things that the server keeps.
	count atomic.Int64
	// promised is the lowest result of Limit, or 0. See Promise.
	promised atomic.Int64
}

// NoCeiling is the argument of Limit for a kind that only the memory bounds. It is far above any
// real count, and far enough below math.MaxInt64 that sums with it do not overflow.
const NoCeiling = math.MaxInt64 / 8

// Set records how many things the server keeps.
func (a *Account) Set(n int64) {
	if a != nil && a.count.Load() != n {
		a.count.Store(n)
	}
}

// Add changes that number.
func (a *Account) Add(n int64) {
	if a != nil {
		a.count.Add(n)
	}
}

// Held returns that number.
func (a *Account) Held() int64 {
	if a == nil {
		return 0
	}
	return a.count.Load()
}

// Limit returns how many things one owner may have now, but at most ceiling. It is an argument for Fits.
func (a *Account) Limit(ceiling int64) int64 {
	if a == nil {
		return ceiling
	}
	return min(ceiling, max(a.promised.Load(), a.fitting((*Account).Held)))
}

// fitting returns the limit of one owner if each account had so many things as count says.
func (a *Account) fitting(count func(*Account) int64) int64 {
	size := a.ledger.Size()
	left := size
	for _, other := range *a.ledger.accounts.Load() {
		if other != a {
			left -= other.kind.withheld(size, count(other))
		}
	}
	available := a.kind.available(size, count(a), left)
	forOneOwner := available / 5 * 4 // By Pressure, many light owners together still get all of it.
	return forOneOwner / a.kind.Cost
}

// reserveBytes returns the kind's reserve in a ledger of some size.
func (k *Kind) reserveBytes(size int64) int64 { return size / reserveUnits * k.reserve }

// withheld returns the bytes of a ledger that a kind with n things keeps from the other kinds.
func (k *Kind) withheld(size, n int64) int64 {
	reserve := k.reserveBytes(size)
	counted := min(n*k.Cost, size/maxCountedDivisor)
	return max(reserve, counted+reserve/headroomDivisor)
}

// available returns the bytes of a ledger that a kind with n things may use, if the others leave so
// many bytes. It is never less than the kind's reserve.
func (k *Kind) available(size, n, left int64) int64 {
	reserve := k.reserveBytes(size)
	forAnyOwner := left - size/lastPartDivisor

	// In the last part, the limit stays just above what the kind uses. By Pressure, only light owners
	// pass such a limit. The bytes that do not count against the others do not count here either.
	used := n * k.Cost
	uncounted := max(0, used-size/maxCountedDivisor)
	forLightOwners := min(used+reserve/headroomDivisor, left+uncounted)

	return max(reserve, forAnyOwner, forLightOwners)
}

// Promise keeps the limit at n or above, whatever the other kinds use. It is for a setting that an operator
// has changed from its default, and warns if the memory could never take so much. An n of 0 ends the promise.
func (a *Account) Promise(setting string, n int64) {
	if a == nil || a.promised.Swap(n) == n {
		return
	}
	if most := a.fitting(func(*Account) int64 { return 0 }); n > most {
		a.ledger.log.Warn("a setting allows more than fits into the memory, so this server can run out of it",
			zap.String("setting", setting), zap.Int64("neededBytes", n*a.kind.Cost),
			zap.Int64("availableBytes", most*a.kind.Cost))
	}
}

// maxPromise bounds a promise, so that its product with the cost of any kind fits into an int64.
const maxPromise = math.MaxInt32 * 1024

// Changed returns the value of a setting, or 0 if that is its default. It is an argument for Promise.
func Changed[T int32 | int64](value, usual T) int64 {
	if value == usual {
		return 0
	}
	return min(int64(value), maxPromise)
}
