package limits

import (
	"sync"
	"time"

	"go.uber.org/zap"
)

// Name identifies a limit in logs, metrics and the manual.
type Name string

// The limits.
const (
	Connections    Name = "connections"
	Lanes          Name = "lanes"
	SendQueue      Name = "send_queue"
	HeldPulls      Name = "held_pulls"
	HeldPops       Name = "held_pops"
	ForwardedPolls Name = "forwarded_polls"
	Memberships    Name = "memberships"
	Metadata       Name = "topics_and_groups"
	Transactions   Name = "transactions"
	Timers         Name = "timers"
	Delayed        Name = "delayed"
	Kept           Name = "kept_messages"
	Throttled      Name = "throttled_requests"
	Calls          Name = "calls"
	UnsignedCalls  Name = "unauthenticated_calls"
	RequestBytes   Name = "request_bytes"
	UnreadBytes    Name = "unread_bytes"
	Renewals       Name = "renewals"
	Clients        Name = "clients"
	Leases         Name = "leases"
	LMQs           Name = "light_queues"
	Readings       Name = "readings"
	Samples        Name = "samples"
)

// The limits of each kind of server.
var (
	OfBroker = []Name{
		Connections, Lanes, SendQueue, HeldPulls, HeldPops, ForwardedPolls, Memberships, Metadata, Transactions,
		Timers, Delayed, Kept, Throttled, RequestBytes, Leases,
	}
	OfProxy = []Name{Connections, Calls, UnsignedCalls, RequestBytes, UnreadBytes, Renewals, Clients}
)

// logInterval is the least time between two log lines about one limit.
const logInterval = time.Second

// Refusals counts and logs what a server refuses for a limit. It is safe for concurrent use, and a
// nil Refusals records nothing.
type Refusals struct {
	// Memory is the ledger of the server, or nil. It must be set before the first use.
	Memory *Ledger

	log *zap.Logger

	mu     sync.Mutex
	counts map[Name]int64
	logged map[Name]time.Time
}

// NewRefusals returns a record without refusals.
func NewRefusals(log *zap.Logger) *Refusals {
	return &Refusals{log: log, counts: map[Name]int64{}, logged: map[Name]time.Time{}}
}

// Open adds an account to the ledger of the server. Without a ledger it returns nil.
func (r *Refusals) Open(k Kind) *Account {
	if r == nil {
		return nil
	}
	return r.Memory.Open(k)
}

// Add records that an owner was refused, or lost something that it held.
func (r *Refusals) Add(name Name, o Owner) {
	if r == nil {
		return
	}
	r.mu.Lock()
	r.counts[name]++
	count := r.counts[name]
	due := time.Since(r.logged[name]) >= logInterval
	if due {
		r.logged[name] = time.Now()
	}
	r.mu.Unlock()
	if due {
		r.log.Warn("a client has used up its share of a limit; its requests are refused or its connections closed",
			zap.String("limit", string(name)), zap.Stringer("owner", o), zap.Int64("refusals", count))
	}
}

// Count returns the number of refusals for a limit.
func (r *Refusals) Count(name Name) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counts[name]
}
