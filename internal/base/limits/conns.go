package limits

import (
	"container/list"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"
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

// These are the bytes of a connection that a poller reads, and of one with its own goroutine and buffers.
// One with TLS takes 22 KiB while it is idle.
const (
	PolledConnCost   = 8 << 10
	BufferedConnCost = 56 << 10
)

// Conns divides the descriptors and the memory for connections.
//
// A connection is pending until a request shows whose it is. It is always accepted, if need be in
// place of the oldest pending one of the address that has the most. At the limit, a connection can
// be identified only in place of the oldest ones of an owner that has more.
//
// Conns is safe for concurrent use.
type Conns struct {
	// At most Limit connections are identified, and at most Limit+Spare are open.
	Limit, Spare int
	Refusals     *Refusals
	// Memory, which may be nil, bounds the bytes of the identified connections. The pending ones get a
	// quarter as much, and what those leave.
	Memory *Account

	mu                  sync.Mutex
	pending, identified connSet
}

// NewConns returns a table whose spare is a twelfth of its limit, and that is charged to the server's ledger.
func NewConns(limit int, refusals *Refusals) *Conns {
	return &Conns{
		Limit: limit, Spare: min(max(limit/12, 8), 1024), Refusals: refusals, Memory: refusals.Open(ConnectionKind),
	}
}

// Allow makes n the limit, unless it is 0. So many connections are then admitted whatever their memory, but
// no more than the descriptors allow. It must be called before the first use.
func (t *Conns) Allow(setting string, n int32) {
	if n == 0 {
		return
	}
	if int(n) > t.Limit {
		t.Refusals.log.Warn("a setting allows more connections than the limit of open files does; raise ulimit -n",
			zap.String("setting", setting), zap.Int("connections", t.Limit))
	}
	t.Limit = min(t.Limit, int(n))
	t.Memory.Promise(setting, int64(t.Limit)*BufferedConnCost)
}

// Conn is the entry of one connection. Its methods accept a nil receiver, which has no limit.
type Conn struct {
	table *Conns
	// user is nil while the connection is pending. It is written under table.mu.
	user atomic.Pointer[string]

	// These fields are guarded by table.mu.
	evict   func()
	cost    int64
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
	c := &Conn{table: t, evict: evict, cost: PolledConnCost}
	t.mu.Lock()
	t.addPendingAndUnlock(c, OwnerOf("", addr))
	return c
}

func (t *Conns) addPendingAndUnlock(c *Conn, o Owner) {
	limit := t.Memory.Limit(NoCeiling)
	lacksDescriptor := t.pending.count+t.identified.count >= t.Limit+t.Spare
	lacksMemory := t.pending.bytes+c.cost > limit/4+max(0, limit-t.identified.bytes)
	var victims []victim
	if lacksMemory {
		victims = t.pending.evict(c.cost)
	} else if lacksDescriptor {
		victims = t.pending.evict(1)
	}
	t.pending.add(c, o)
	t.unlockAndClose(victims)
}

// victim is a connection that has been removed, and must be closed.
type victim struct {
	owner Owner
	close func()
}

func (t *Conns) unlockAndClose(victims []victim) {
	t.Memory.Set(t.pending.bytes + t.identified.bytes)
	t.mu.Unlock()
	for _, v := range victims {
		t.Refusals.Add(Connections, v.owner)
		v.close()
	}
}

// Held returns the number of an owner's identified connections.
func (t *Conns) Held(o Owner) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.identified.of(o).Len()
}

// MarkBuffered counts a connection that has its own goroutine and buffers, as one with TLS does. It
// may be called once, before the other methods of the entry.
func (c *Conn) MarkBuffered() {
	if c == nil {
		return
	}
	t := c.table
	t.mu.Lock()
	if c.set != &t.pending {
		t.mu.Unlock()
		return
	}
	c.removeLocked()
	c.cost = BufferedConnCost
	t.addPendingAndUnlock(c, c.owner)
}

// SetEvict replaces the function that closes the connection. It returns false if the connection has
// been evicted already.
func (c *Conn) SetEvict(evict func()) bool {
	if c == nil {
		return true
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
	own := t.identified.of(owner)
	if quota > 0 && own.Len() >= quota {
		t.mu.Unlock()
		return ErrQuota
	}
	needed := int64(0)
	if t.identified.bytes+c.cost > t.Memory.Limit(NoCeiling) {
		needed = c.cost
	} else if t.identified.count >= t.Limit {
		needed = 1
	}
	var victims []victim
	if c.set == &t.pending && needed > 0 {
		if !privileged && t.identified.largest().bytes <= own.bytes+c.cost {
			count := t.identified.count
			t.mu.Unlock()
			t.Refusals.Add(Connections, owner)
			return fmt.Errorf("%s already has its share of the server's limit of %d connections; "+
				"raise its ulimit -n or memory", owner, count)
		}
		victims = t.identified.evict(needed)
	}
	c.removeLocked()
	t.identified.add(c, owner)
	c.user.Store(known)
	t.unlockAndClose(victims)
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
	c.table.mu.Lock()
	c.removeLocked()
	c.table.unlockAndClose(nil)
}

func (c *Conn) removeLocked() {
	if c.set == nil {
		return
	}
	own := c.set.byOwner[c.owner]
	own.Remove(c.element)
	own.bytes -= c.cost
	if own.Len() == 0 {
		delete(c.set.byOwner, c.owner)
	}
	c.set.count--
	c.set.bytes -= c.cost
	c.set = nil
}

// connSet holds connections by owner.
type connSet struct {
	count   int
	bytes   int64
	byOwner map[Owner]*connList // It has no empty list.
}

// connList holds the connections of an owner, oldest first.
type connList struct {
	list.List
	bytes int64
}

func (s *connSet) add(c *Conn, o Owner) {
	if s.byOwner == nil {
		s.byOwner = map[Owner]*connList{}
	}
	own := s.of(o)
	s.byOwner[o] = own
	c.owner = o
	c.set = s
	c.element = own.PushBack(c)
	own.bytes += c.cost
	s.count++
	s.bytes += c.cost
}

// of returns the list of an owner, or an empty one.
func (s *connSet) of(o Owner) *connList {
	if own := s.byOwner[o]; own != nil {
		return own
	}
	return new(connList)
}

// largest returns the list that has the most bytes, or an empty one.
func (s *connSet) largest() *connList {
	most := new(connList)
	for _, own := range s.byOwner {
		if own.bytes > most.bytes {
			most = own
		}
	}
	return most
}

// evict removes the oldest connections of the owners that have the most, until so many bytes are free.
func (s *connSet) evict(bytes int64) (victims []victim) {
	for bytes > 0 && s.count > 0 {
		c := s.largest().Front().Value.(*Conn)
		c.removeLocked()
		bytes -= c.cost
		victims = append(victims, victim{c.owner, c.evict})
	}
	return victims
}
