package ha

import (
	"context"
	"net/netip"
	"sync/atomic"
	"time"
)

// Peers asks the controllers for the addresses of the group's other replicas, those in sync first.
// It also records their hosts as sources of relayed connections.
func (c *Controlled) Peers(ctx context.Context) ([]string, error) {
	peers, err := c.listing.refresh(ctx, c.member.Peers)
	if err == nil {
		c.hosts.refresh(ctx, peers)
	}
	return peers, err
}

// listingTimeout is how long a repair waits for the controllers before it uses their last answer.
const listingTimeout = time.Second

// listing remembers the peers that the controllers have last listed. A repair must not depend on the
// controllers, because a message is given up if its repair takes too long.
type listing struct{ last atomic.Pointer[[]string] }

type askFunc func(context.Context) ([]string, error)

func (l *listing) refresh(ctx context.Context, ask askFunc) ([]string, error) {
	peers, err := ask(ctx)
	if err == nil {
		l.last.Store(&peers)
	}
	return peers, err
}

// orLast returns the answer of ask, or the last one if it fails or takes long.
func (l *listing) orLast(ctx context.Context, ask askFunc) ([]string, error) {
	last := l.last.Load()
	if last == nil {
		return ask(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	if peers, err := ask(ctx); err == nil {
		return peers, nil
	}
	return *last, nil
}

func (c *Controlled) repairPeers(ctx context.Context) ([]string, error) {
	return c.listing.orLast(ctx, c.Peers)
}

// HasPeerAt reports whether Peers has lately listed a replica at addr.
func (c *Controlled) HasPeerAt(addr netip.Addr) bool { return c.hosts.contains(addr) }

// Replaceable reports whether enough in-sync replicas are connected to accept sends without this
// master.
func (s Status) Replaceable() bool {
	survivors := 0
	for _, id := range s.Role.SyncStateSet {
		if _, connected := s.Acked[id]; connected {
			survivors++
		}
	}
	return survivors >= max(1, s.Guarantee.MinInSync)
}

// Controllers returns the addresses of the controllers that this broker uses.
func (c *Controlled) Controllers() []string { return c.member.Controllers() }
