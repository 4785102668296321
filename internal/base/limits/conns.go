package limits

import (
	"container/list"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// OpenFiles returns the number of descriptors that the process may open.
func OpenFiles() int {
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) != nil {
		return math.MaxInt32
	}
	return int(min(files.Cur, math.MaxInt32))
}

// MaxInlineBody is the largest body that a server decodes on a connection's reader.
const MaxInlineBody = 64 << 10

// Conns divides a limit on connections, which cannot be exceeded because descriptors would run out.
//
// A connection is pending until a request shows whose it is. It is always accepted, if need be in
// place of the oldest pending one of the address that has the most. At the limit, a connection can
// be identified only in place of the oldest one of an owner that has more.
//
// Conns is safe for concurrent use.
type Conns struct {
	// At most Limit connections are identified, and at most Limit+Spare are open.
	Limit, Spare int
	Refusals     *Refusals

	// buffered counts the connections of MarkBuffered a second time, with a lower limit. It may be nil.
	buffered *Conns

	mu                  sync.Mutex
	pending, identified connSet
}

// NewConns returns a table whose spare is a twelfth of its limit.
func NewConns(limit int, refusals *Refusals) *Conns {
	return &Conns{Limit: limit, Spare: min(max(limit/12, 8), 1024), Refusals: refusals}
}

// NewConnsInMemory is NewConns with limits that also fit the memory.
func NewConnsInMemory(ceiling int, refusals *Refusals) *Conns {
	t := NewConns(int(PolledConnCost.Limit(int64(ceiling))), refusals)
	if limit := int(BufferedConnCost.Limit(int64(ceiling))); limit < t.Limit {
		t.buffered = NewConns(limit, refusals)
	}
	return t
}

// Conn is the entry of one connection. Its methods accept a nil receiver, which has no limit.
type Conn struct {
	table *Conns
	// user is nil while the connection is pending. It is written under table.mu.
	user atomic.Pointer[string]
	// buffered is the entry in table.buffered, or nil.
	buffered *Conn

	// These fields are guarded by table.mu.
	evict   func()
	owner   Owner
	set     *connSet // It is nil once the connection has been removed.
	element *list.Element
}

// severalUsers is the Conn.user of a connection that a proxy or a replica shares among clients.
var severalUsers = new(string)

// ErrQuota means that a user has as many connections as its quota allows.
var ErrQuota = errors.New("the user's quota of connections is used up")

// Open adds a pending connection. evict closes it, and must not block.
func (t *Conns) Open(addr netip.Addr, evict func()) *Conn {
	c := &Conn{table: t, evict: evict}
	t.mu.Lock()
	var victim *Conn
	if t.pending.count+t.identified.count >= t.Limit+t.Spare {
		victim = t.pending.oldestOfLargest()
	}
	t.pending.add(c, OwnerOf("", addr))
	t.unlockAndEvict(victim)
	return c
}

// unlockAndEvict releases mu, and closes victim unless that is nil.
func (t *Conns) unlockAndEvict(victim *Conn) {
	if victim == nil {
		t.mu.Unlock()
		return
	}
	victim.removeLocked()
	owner := victim.owner
	evict := victim.evict
	t.mu.Unlock()
	t.Refusals.Add(Connections, owner)
	evict()
}

// Held returns the number of an owner's identified connections.
func (t *Conns) Held(o Owner) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.identified.held(o)
}

// MarkBuffered counts a connection that has its own goroutine and buffers, as one with TLS does. It
// may be called once, before the other methods of the entry.
func (c *Conn) MarkBuffered() {
	if c != nil && c.table.buffered != nil {
		c.buffered = c.table.buffered.Open(c.owner.Addr, c.evict)
	}
}

// SetEvict replaces the function that closes the connection. It returns false if the connection has
// been evicted already.
func (c *Conn) SetEvict(evict func()) bool {
	if c == nil {
		return true
	}
	if !c.buffered.SetEvict(evict) {
		return false
	}
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.evict = evict
	return c.set != nil
}

// Identified reports whether Identify would change nothing. It takes no lock.
func (c *Conn) Identified(user string) bool {
	if c == nil {
		return true
	}
	known := c.user.Load()
	if known == nil {
		return false
	}
	return user == "" || known == severalUsers || *known == user
}

// Identify gives the connection to the sender of a request, or to addr if user is empty or is not the
// first user on it. A privileged sender always gets in. A quota of 0 is no limit. After an error
// the request must be refused, and the connection stays as it was.
func (c *Conn) Identify(user string, addr netip.Addr, privileged bool, quota int) error {
	if c.Identified(user) {
		return nil
	}
	t := c.table
	if c.buffered != nil {
		// A connection that its quota refuses must not take the place of another.
		if quota > 0 && c.user.Load() == nil && t.Held(OwnerOf(user, addr)) >= quota {
			return ErrQuota
		}
		if err := c.buffered.Identify(user, addr, privileged, 0); err != nil {
			return err
		}
	}
	known := new(user)
	t.mu.Lock()
	before := c.user.Load()
	sameUser := before != nil && *before == user
	if sameUser || c.set == nil {
		t.mu.Unlock()
		return nil
	}
	if before != nil && *before != "" {
		known = severalUsers
		quota = 0
	}
	owner := OwnerOf(*known, addr)
	held := t.identified.held(owner)
	if quota > 0 && held >= quota {
		t.mu.Unlock()
		return ErrQuota
	}
	var victim *Conn
	if c.set == &t.pending && t.identified.count >= t.Limit {
		victim = t.identified.oldestOfLargest()
		victimHoldsMore := victim != nil && t.identified.held(victim.owner) > held+1
		mayEvict := privileged || victimHoldsMore
		if victim == nil || !mayEvict {
			t.mu.Unlock()
			t.Refusals.Add(Connections, owner)
			return fmt.Errorf("%s already has its share of the server's limit of %d connections; "+
				"raise its ulimit -n or memory", owner, t.Limit)
		}
	}
	c.removeLocked()
	t.identified.add(c, owner)
	c.user.Store(known)
	t.unlockAndEvict(victim)
	return nil
}

// Owner returns the owner for which the connection is counted.
func (c *Conn) Owner() Owner {
	if c == nil {
		return Owner{}
	}
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	return c.owner
}

// Close removes the entry. It may be called more than once.
func (c *Conn) Close() {
	if c == nil {
		return
	}
	c.buffered.Close()
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.removeLocked()
}

func (c *Conn) removeLocked() {
	if c.set == nil {
		return
	}
	own := c.set.byOwner[c.owner]
	own.Remove(c.element)
	if own.Len() == 0 {
		delete(c.set.byOwner, c.owner)
	}
	c.set.count--
	c.set = nil
}

// connSet holds connections by owner, oldest first.
type connSet struct {
	count   int
	byOwner map[Owner]*list.List // It has no empty list.
}

func (s *connSet) add(c *Conn, o Owner) {
	if s.byOwner == nil {
		s.byOwner = map[Owner]*list.List{}
	}
	if s.byOwner[o] == nil {
		s.byOwner[o] = list.New()
	}
	c.owner = o
	c.set = s
	c.element = s.byOwner[o].PushBack(c)
	s.count++
}

func (s *connSet) held(o Owner) int {
	if own := s.byOwner[o]; own != nil {
		return own.Len()
	}
	return 0
}

// oldestOfLargest returns the oldest connection of the owner that has the most, or nil.
func (s *connSet) oldestOfLargest() (oldest *Conn) {
	most := 0
	for _, own := range s.byOwner {
		if own.Len() > most {
			most = own.Len()
			oldest = own.Front().Value.(*Conn)
		}
	}
	return oldest
}
