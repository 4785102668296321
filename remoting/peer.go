package remoting

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/internal/auth/membership"
	"github.com/castor-mq/castor/internal/base/netw"
	"github.com/castor-mq/castor/internal/base/netw/handoff"
	"github.com/castor-mq/castor/internal/base/netw/proxyproto"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/code"
)

// warnInterval is the shortest time between two log lines about callers that are not members.
const warnInterval = time.Second

// inboundMode is the clusterAuthMode in which a Client may call some servers that prove nothing.
const inboundMode = "inbound"

// cluster is the part of TLS that concerns cluster membership.
type cluster struct {
	credentials atomic.Pointer[membership.Credentials] // nil if none are configured
	proxies     []netip.Prefix
	restricted  bool                              // see RestrictProxies
	isReplica   func(netip.Addr) bool             // may be nil
	network     netw.Network                      // see UseNetwork
	foreign     atomic.Pointer[func(string) bool] // see AllowForeign
	users       atomic.Pointer[membership.Users]  // see UseUsers
	links       userLinks
	secretLinks userLinks                       // those that have proved a cluster secret
	standIn     func() (tls.Certificate, error) // for the proof of a user at a server without TLS
	unproven    atomic.Int64
	nextWarning atomic.Int64 // in nowMs
}

// FromPeer reports whether the request's connection has proved membership of the cluster, with the
// cluster secret, a member's certificate or a super user. It is never true for a connection that a
// port keeper relays.
func (r *Request) FromPeer() bool { return r.Conn.member.Load() }

// IsMember reports whether the peer has proved membership of the cluster on this connection. On a
// Client's connection this process has then proved its own too.
func (c *Conn) IsMember() bool { return c.member.Load() }

// IsMember reports whether this process has a cluster secret or a member's certificate.
func (t *TLS) IsMember() bool { return t.members() != nil }

// MembershipEnforced reports whether the cluster's own requests need a proof of membership.
func (t *TLS) MembershipEnforced() bool {
	return t.members() != nil && !t.Permissive()
}

// Unproven counts the requests, replication connections and PROXY headers that needed a proof of
// membership and had none. In permissive mode it includes those that were served.
func (t *TLS) Unproven() int64 { return t.cluster.unproven.Load() }

// NewClient returns a client whose connections prove this process's membership of the cluster. For
// h, see the function NewClient.
func (t *TLS) NewClient(h Handler) *Client {
	cl := NewClient(h, t.Client())
	cl.cluster = t
	return cl
}

// RestrictProxies refuses PROXY headers from unknown sources even if no cluster key is set. A server
// that grants access by address must call it before it runs.
func (t *TLS) RestrictProxies() { t.cluster.restricted = true }

// TrustRelays names the hosts whose port keepers are trusted unless membership must be proved.
// Call it before a server runs.
func (t *TLS) TrustRelays(isReplica func(netip.Addr) bool) { t.cluster.isReplica = isReplica }

// AllowForeign names the servers that need not prove membership to a Client if clusterAuthMode is inbound.
func (t *TLS) AllowForeign(allows func(addr string) bool) { t.cluster.foreign.Store(&allows) }

// mayBeForeign accepts a nil receiver.
func (t *TLS) mayBeForeign(addr string) bool {
	if t == nil || t.keys.ClusterAuthMode != inboundMode {
		return false
	}
	return t.isNameServer(addr)
}

// ProxyPolicy returns the current rules for PROXY headers.
func (t *TLS) ProxyPolicy() membership.ProxyPolicy {
	keys := t.members().RelayKeys()
	if users := t.users(); users != nil {
		keys = append(keys, users.RelayKeys()...)
	}
	return membership.ProxyPolicy{
		Restricted: t.cluster.restricted || len(t.cluster.proxies) > 0 || t.MembershipEnforced(),
		Networks:   t.cluster.proxies, Keys: keys,
	}
}

// members returns the current credentials, or nil. It accepts a nil receiver.
func (t *TLS) members() *membership.Credentials {
	if t == nil {
		return nil
	}
	return t.cluster.credentials.Load()
}

// loadCredentials reads the cluster's files. It returns nil if none is configured.
func (t *TLS) loadCredentials(client *identity) (*membership.Credentials, error) {
	if t.keys.ClusterSecretFile == "" && t.keys.ClusterTrustCertPath == "" {
		return nil, nil
	}
	trust, err := t.identity("", "", "", t.keys.ClusterTrustCertPath)
	if err != nil {
		return nil, fmt.Errorf("clusterTrustCertPath: %w", err)
	}
	c := &membership.Credentials{Authorities: trust.roots}
	if len(client.certs) > 0 {
		c.Certificate = &client.certs[0]
	}
	if path := t.keys.ClusterSecretFile; path != "" {
		text, err := t.files.ReadFile(path)
		if err == nil {
			c.Secrets, err = membership.ParseSecrets(text)
		}
		if err != nil {
			return nil, fmt.Errorf("clusterSecretFile %s: %w", path, err)
		}
	} else if c.Certificate == nil {
		return nil, errors.New("clusterTrustCertPath needs tls.client.certPath and tls.client.keyPath")
	}
	return c, nil
}

// clientAddr returns the client of a connection that starts with h, or nil to refuse the connection.
// It accepts a nil receiver.
func (t *TLS) clientAddr(nc *net.TCPConn, h proxyproto.Header, member bool) net.Addr {
	if !h.Source.IsValid() {
		return nc.RemoteAddr()
	}
	if t == nil || member {
		return net.TCPAddrFromAddrPort(h.Source)
	}
	from := remoteIP(nc)
	policy := t.ProxyPolicy()
	needsProof := t.MembershipEnforced() || t.RequiresUser(from)
	keepersSign := len(policy.Keys) > 0 && needsProof
	fromKeeper := h.Tag == handoff.RelayTag || h.Tag == handoff.DismissTag
	if policy.Allows(from, h) {
		return net.TCPAddrFromAddrPort(h.Source)
	}
	// Unless port keepers sign their headers, one is trusted for running on the host of a replica.
	if fromKeeper && !keepersSign && t.cluster.isReplica != nil && t.cluster.isReplica(from) {
		return net.TCPAddrFromAddrPort(h.Source)
	}
	if h.Tag == proxyproto.AdvisoryTag {
		return nc.RemoteAddr()
	}
	t.recordUnproven("PROXY header from outside trustedProxyAddresses", nc.RemoteAddr().String(), true)
	return nil
}

// RecordRefusal counts and logs a request that its handler refuses for lack of membership.
func (t *TLS) RecordRefusal(r *Request) {
	t.recordUnproven(code.Request(r.Code).String(), r.Conn.remote, true)
}

func (t *TLS) recordUnproven(action, from string, refused bool) {
	total := t.cluster.unproven.Add(1)
	next := t.cluster.nextWarning.Load()
	now := nowMs()
	if now >= next && t.cluster.nextWarning.CompareAndSwap(next, now+warnInterval.Milliseconds()) {
		t.log.Warn("a caller has not proved membership of the cluster (by a secret, certificate or user); "+
			"it is served all the same unless refused is true", zap.String("action", action),
			zap.String("peer", from), zap.Bool("refused", refused), zap.Int64("total", total))
	}
}

// refuseNonMember refuses a request that only members may send, and reports whether it did.
func (s *Server) refuseNonMember(r *Request) bool {
	rc := code.Request(r.Code)
	t := s.cfg.Cluster
	if _, forwarded := r.Ext(rocketmq.HopField); !forwarded && s.cfg.Public != nil && s.cfg.Public(rc) {
		return false
	}
	if r.Conn.adopted {
		// The port keeper has kept this connection since a run that may have had no credentials.
		// A member proves itself when it reconnects.
		r.Reply(code.ServiceNotAvailable, "the broker has restarted; connect again", nil, nil)
		r.Conn.Close()
		return true
	}
	enforced := t.MembershipEnforced()
	t.recordUnproven(rc.String(), r.Conn.remote, enforced)
	if enforced {
		r.Reply(code.NoPermission, "only members of the cluster may send this request: "+
			"set clusterSecretFile on a server, or CASTOR_CLUSTER_SECRET_FILE for a tool", nil, nil)
	}
	if enforced && t.keys.ClusterAuthMode == inboundMode {
		// A member whose handshake has failed once proves itself when it reconnects.
		r.Conn.mu.Lock()
		r.Conn.flushLocked()
		r.Conn.Close()
	}
	return enforced
}
