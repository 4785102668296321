package replica

import (
	"net/netip"
	"time"
)

// Status is a snapshot of a Node, for tools and metrics.
type Status struct {
	Role   Role
	Master bool
	Epochs Epochs

	// These fields are set on a master. The maps cover connected replicas, by broker id.
	Acked  map[int64]int64
	Addrs  map[int64]string
	Behind map[int64]time.Duration // Time since the replica last had the whole log.
	Enough bool                    // The SyncStateSet is large enough to acknowledge sends.
	// ZonesBehind has the least such time of each other zone, whether or not it is connected.
	ZonesBehind map[string]time.Duration
	// Slow are the replicas that stay out of the SyncStateSet while it is large enough without them.
	Slow []int64
	// SlowDisks has the time of the last sync on each disk that is far slower than the others, also the master's.
	SlowDisks map[int64]time.Duration
	// CatchingUp has the replicas that are far behind.
	CatchingUp map[int64]CatchUp
	// Gaining has those that get nearer to the SyncStateSet, with the time since they began to try.
	Gaining map[int64]time.Duration

	// These fields are set on a connected replica: the master's replication address, and the Unix
	// times in milliseconds of the last frame in each direction.
	From               string
	ReadTime, SentTime int64
}

// Status returns the current state.
func (n *Node) Status() Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := Status{Role: n.role, Master: n.leader != nil, Epochs: n.epochs}
	if l := n.link.Load(); l != nil && !s.Master {
		s.From = l.addr
		s.ReadTime = l.read.Load()
		s.SentTime = l.sent.Load()
	}
	if s.Master {
		s.Acked = map[int64]int64{}
		s.Enough = n.leader.Enough()
		s.Role.Rule = n.leader.rule
		s.Role.SyncStateSet, s.Role.SetEpoch = n.leader.Set()
		for id, p := range n.leader.peers {
			if p.acked != Unknown {
				s.Acked[id] = p.acked
			}
		}
		s.Addrs = map[int64]string{}
		s.Behind = n.leader.Behind(n.store.Log.End(), time.Now())
		s.ZonesBehind = n.leader.zonesBehind(n.store.Log.End(), time.Now())
		s.Slow = n.leader.slowReplicas()
		s.SlowDisks = n.leader.slowDisks()
		s.CatchingUp = map[int64]CatchUp{}
		for _, c := range *n.sources.Load() {
			s.Addrs[c.id] = c.addr
			if progress := c.progress.Load(); progress != nil {
				s.CatchingUp[c.id] = *progress
			}
		}
		s.Gaining = n.leader.gaining(s.CatchingUp, time.Now())
	}
	return s
}

// Sent returns the number of log bytes sent to replicas.
func (n *Node) Sent() int64 { return n.sent.Load() }

// Received returns the number of log bytes received from masters.
func (n *Node) Received() int64 { return n.received.Load() }

// HasReplicaAt reports whether a replica is connected from addr.
func (n *Node) HasReplicaAt(addr netip.Addr) bool {
	for _, s := range *n.sources.Load() {
		if s.from == addr {
			return true
		}
	}
	return false
}

// LastEpoch returns the newest epoch in the log.
func (n *Node) LastEpoch() int32 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.epochs.Last()
}

// Able reports whether a send can be expected to be acknowledged soon. It is false while a
// promotion is blocked. It takes no lock.
func (n *Node) Able() bool { return !n.unable.Load() && !n.promotionBlocked.Load() }

// Hears reports whether this replica has recently received a frame from its master. It reads none while it
// waits for its own disk, so that time does not count, for as long as the link survives it.
func (n *Node) Hears() bool {
	l := n.link.Load()
	patience := min(hearing+max(n.store.Log.Waits()), silence)
	return l != nil && time.Now().UnixMilli()-l.read.Load() < patience.Milliseconds()
}
