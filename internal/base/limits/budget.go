// Package limits derives the limits of a server from its memory, and divides them among its users.
//
// One rule, Fits, decides every limit. A lone owner can use all of a limit. An owner among others
// is refused once it holds four times what is left of 1.25 times the limit. A newcomer therefore
// finds a fifth of the limit beside an owner that has exhausted it, owners that keep asking converge
// to equal shares, and together they stay below 1.25 times the limit. Switches divide their buffers
// in this way (Choudhury and Hahne, "Dynamic queue length thresholds", 1998).
//
// The limits that bound memory come from one Ledger.
//
// # Prices
//
// ledger.go has the price of each kind, which includes names of ordinary length. Each further byte
// of a name, a client id or a stored filter costs four (Excess). These are charged too:
//
//   - Metadata takes 512 bytes for each queue in use, and 768 for each consumer offset, lock,
//     request mode or read ban. A subscription takes 2 KiB, and 256 bytes for each queue of its
//     topic. A configured consumer group counts once more for each 256 bytes of its JSON.
//   - 256 bytes of a filter count as one held pull.
//   - A proxy opens a link (ClientLinkKind) to every broker group for a remoting client, and for a
//     gRPC consumer without a telemetry stream. Other gRPC clients need one to each group of their
//     topics.
//   - Without users, the parent topics divide LMQs, and all plain LMQs count as one of them. The
//     name of an LMQ with pending timers takes 128 bytes of a thirty-second of the memory. A popped
//     one takes up to 500, and one is allowed for each 2 KiB of memory.
//   - Outboxes count as delayed messages. What an earlier master has stored counts for every user.
//   - A JSON body above 4 KiB reserves what it may decode to, out of a sixteenth of the memory and
//     at least 40 MiB. A name server decodes one registration at a time, to at most an eighth of
//     its memory, between 96 and 512 MiB. A topic takes 300 bytes of that, or 600 with attributes.
//
// docs/operate/limits.md lists the limits.
package limits

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"strings"
	"sync"
)

// Owner is a user, or the address of clients that have not authenticated.
type Owner struct {
	User string
	Addr netip.Addr // It is invalid if User is set.
}

// OwnerOf returns the owner of a request. user may be empty.
func OwnerOf(user string, addr netip.Addr) Owner {
	if user != "" {
		return Owner{User: user}
	}
	return Owner{Addr: addr.Unmap()}
}

// String returns User:name or the address.
func (o Owner) String() string {
	if o.User != "" {
		return "User:" + o.User
	}
	return o.Addr.String()
}

// ParseOwner reads the result of String. It returns the zero owner for any other text.
func ParseOwner(text string) Owner {
	if user, ok := strings.CutPrefix(text, "User:"); ok {
		return Owner{User: user}
	}
	addr, _ := netip.ParseAddr(text)
	return Owner{Addr: addr}
}

// AppendKey appends the text by which records name the owner. It is a digest for a user, because
// other users can read those records.
func (o Owner) AppendKey(dst []byte) []byte {
	if o.User == "" {
		return o.Addr.AppendTo(dst)
	}
	sum := sha256.Sum256([]byte(o.User))
	return hex.AppendEncode(dst, sum[:8])
}

// Key returns the result of AppendKey.
func (o Owner) Key() string { return string(o.AppendKey(nil)) }

// Pressure returns the amount that counts against a limit for an owner that holds own of total.
func Pressure(total, own int64) int64 { return (own + 4*total) / 5 }

// Fits reports whether an owner that holds own of total may take n more.
func Fits(limit, total, own, n int64) bool { return Pressure(total, own)+n <= limit }

// Ceiling returns the most that all owners together can hold of a limit.
func Ceiling(limit int) int { return limit + (limit+3)/4 }

// Holdings counts what each owner holds. The zero value is empty. It is safe for concurrent use.
type Holdings struct {
	// Memory, which may be nil, is told the total. It must be set before the first use.
	Memory *Account

	mu    sync.Mutex
	total int64
	held  map[Owner]int64 // It has no entry of 0.
}

// Add changes what an owner holds. n may be negative.
func (l *Holdings) Add(o Owner, n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addLocked(o, n)
}

func (l *Holdings) addLocked(o Owner, n int64) {
	if l.held == nil {
		l.held = map[Owner]int64{}
	}
	l.total += n
	l.Memory.Set(l.total)
	n += l.held[o]
	if n == 0 {
		delete(l.held, o)
	} else {
		l.held[o] = n
	}
}

// Held returns what all owners hold, and what one of them holds.
func (l *Holdings) Held(o Owner) (total, own int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total, l.held[o]
}

// Budget is a limit with its holdings. It is safe for concurrent use.
type Budget struct {
	Name Name
	// Limit holds unless the memory of the holdings allows less.
	Limit    int64
	Refusals *Refusals

	Holdings
}

// NewBudget returns a budget that is charged to the ledger of a server.
func NewBudget(k Kind, limit int64, r *Refusals) Budget {
	return Budget{Name: k.Name, Limit: limit, Refusals: r, Holdings: Holdings{Memory: r.Open(k)}}
}

// Take reserves n units, or records a refusal. An unused budget grants a request of any size.
func (b *Budget) Take(o Owner, n int) bool {
	l := &b.Holdings
	l.mu.Lock()
	granted := l.total == 0 || Fits(l.Memory.Limit(b.Limit), l.total, l.held[o], int64(n))
	if granted {
		l.addLocked(o, int64(n))
	}
	l.mu.Unlock()
	if !granted {
		b.Refusals.Add(b.Name, o)
	}
	return granted
}

// Release returns n units.
func (b *Budget) Release(o Owner, n int) { b.Add(o, -int64(n)) }

// Used returns the number of reserved units.
func (b *Budget) Used() int64 {
	total, _ := b.Held(Owner{})
	return total
}
