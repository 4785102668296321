package ha

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/castor-mq/castor/broker/internal/replication/replica"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/remoting"
)

// replicaHostTTL is how long a host stays trusted after the controllers last named it.
const replicaHostTTL = 10 * time.Minute

var errJavaReplication = errors.New("enableJavaReplication has no authentication, and needs clusterAuthMode=permissive")

// secure makes replication use the cluster's credentials and TLS settings.
func (l *roles) secure(cfg *replica.Config) {
	t := l.cfg.TLS
	if t == nil {
		return
	}
	cfg.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		return t.DialPeer(ctx, addr, l.allowsPlaintext())
	}
	cfg.DialJava = func(ctx context.Context, addr string) (net.Conn, error) {
		return netw.Dial(ctx, l.cfg.Net, addr)
	}
	if l.cfg.Net != nil { // A replaced network has no TLS.
		return
	}
	cfg.Handshake = func(ctx context.Context, nc net.Conn) (net.Conn, error) {
		return t.AcceptPeer(ctx, nc.(*net.TCPConn), l.allowsPlaintext())
	}
}

// allowsPlaintext reports whether replication may be unencrypted. Java brokers cannot encrypt it.
func (l *roles) allowsPlaintext() bool {
	return l.cfg.TLS.Mode() != remoting.TLSEnforcing || l.cfg.Conf().EnableJavaReplication
}

// replicaHosts remembers the addresses under which the group's replicas are registered.
type replicaHosts struct {
	seen sync.Map // netip.Addr to time.Time
}

// refresh resolves and records host:port addresses, and forgets the expired ones.
func (h *replicaHosts) refresh(ctx context.Context, addrs []string) {
	for _, addr := range addrs {
		host, _, _ := net.SplitHostPort(addr)
		ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // The next refresh tries again.
		for _, ip := range ips {
			h.seen.Store(ip.Unmap(), time.Now())
		}
	}
	for ip, seen := range h.seen.Range {
		if time.Since(seen.(time.Time)) > replicaHostTTL {
			h.seen.Delete(ip)
		}
	}
}

func (h *replicaHosts) contains(ip netip.Addr) bool {
	_, ok := h.seen.Load(ip)
	return ok
}
