package remoting

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/castor-mq/castor/internal/auth/membership"
)

var errNoUser = errors.New("the connection has not proved a super user of this broker; " +
	"give all brokers and proxies the same innerClientAuthenticationCredentials")

// UseUsers lets the users of a broker or proxy stand in for a cluster secret on its links to brokers.
func (t *TLS) UseUsers(users membership.Users) { t.cluster.users.Store(&users) }

// standIns returns nil unless users stand in for a cluster secret. It accepts a nil receiver.
func (t *TLS) standIns() membership.Users {
	if t == nil || t.MembershipEnforced() || t.network() != nil {
		return nil
	}
	if users := t.cluster.users.Load(); users != nil {
		return *users
	}
	return nil
}

// users is standIns for a server that has a user to prove.
func (t *TLS) users() membership.Users {
	users := t.standIns()
	if users == nil {
		return nil
	}
	if name, _ := users.Own(); name == "" {
		return nil
	}
	return users
}

// RequiresUser reports whether a server at an address is believed only if it has proved a user.
func (t *TLS) RequiresUser(from netip.Addr) bool {
	users := t.standIns()
	return users != nil && users.Requires(from)
}

// isNameServer reports whether AllowForeign has named an address. A name server knows no users.
func (t *TLS) isNameServer(addr string) bool {
	allows := t.cluster.foreign.Load()
	return allows != nil && (*allows)(addr)
}

// Permissive reports whether clusterAuthMode lets servers in that prove nothing.
func (t *TLS) Permissive() bool { return t.keys.ClusterAuthMode == "permissive" }

// NewEncryptingClient returns a client that uses TLS even without tls.enable, for a server that enforces it.
func (t *TLS) NewEncryptingClient() *Client {
	cl := t.NewClient(nil)
	cl.tls = t.clientConfig()
	return cl
}

// dialAsUser opens a connection on which this server has proved its user. It returns nil and no error if the
// caller is to open an ordinary connection instead, as to a broker of an earlier release. It accepts a nil receiver.
func (t *TLS) dialAsUser(ctx context.Context, addr string, origin *Origin) (net.Conn, error) {
	users := t.users()
	if users == nil || t.isNameServer(addr) {
		return nil, nil
	}
	dialer := net.Dialer{KeepAliveConfig: keepAlive}
	nc, err := dialer.DialContext(ctx, "tcp", t.target(addr))
	if err != nil {
		return nil, err
	}
	limitSilence(nc.(*net.TCPConn))
	_ = origin.announce(nc.(*net.TCPConn)) // If this fails, so does the handshake.
	cfg := t.clientConfig()
	cfg.NextProtos = []string{membership.UserProtocol}
	socket := newBacklogConn(nc, nc.(*net.TCPConn))
	tc := tls.Client(socket, cfg)
	if tc.HandshakeContext(ctx) != nil || !provesUser(tc) {
		_ = nc.Close()
		return nil, ctx.Err() // A slow server may well know the proof.
	}
	name, password := users.Own()
	if proven, err := membership.ProveUser(ctx, tc, name, password); !proven {
		_ = nc.Close()
		return nil, err
	}
	return socket.nonblocking(tc), nil
}

// accept runs a server's handshake on nc, which reads from tcp, and reports whether the client has proved
// membership. ordinary is nil if the server has no TLS. It accepts a nil receiver.
func (t *TLS) accept(
	ctx context.Context, nc net.Conn, tcp *net.TCPConn, ordinary *tls.Config, allowPlain, needsUser bool,
) (tc *tls.Conn, member bool, err error) {
	users := t.users()
	if users != nil {
		ordinary = t.offerUserProof(ordinary, allowPlain)
	}
	tc, member, err = t.members().Accept(ctx, nc, ordinary)
	if member {
		t.addSecretLink(tcp, tc)
	}
	if err != nil || !provesUser(tc) {
		return tc, member, err
	}
	name, err := membership.CheckUser(tc, users, needsUser)
	if err != nil || name == "" {
		return nil, false, cmp.Or(err, errNoUser) // The client comes again without a proof, if it may.
	}
	t.cluster.links.add(&userLink{tcp: tcp, user: name})
	return tc, true, nil
}

func provesUser(tc *tls.Conn) bool {
	return tc.ConnectionState().NegotiatedProtocol == membership.UserProtocol
}

// offerUserProof returns the configuration of a port at which brokers can prove their user. Other
// clients get ordinary, which is nil if the server has no TLS.
func (t *TLS) offerUserProof(ordinary *tls.Config, allowPlain bool) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if !slices.Contains(hello.SupportedProtos, membership.UserProtocol) {
			if ordinary == nil {
				return nil, membership.ErrTLSDisabled
			}
			return ordinary, nil
		}
		cfg := ordinary.Clone()
		if cfg == nil {
			certificate, err := t.cluster.standIn()
			if err != nil {
				return nil, err
			}
			cfg = &tls.Config{Certificates: []tls.Certificate{certificate}}
		}
		if allowPlain { // A replica without tls.enable has had no need of a certificate.
			cfg.ClientAuth = tls.NoClientCert
		}
		cfg.MinVersion = tls.VersionTLS13
		cfg.NextProtos = []string{membership.UserProtocol}
		cfg.SessionTicketsDisabled = true
		return cfg, nil
	}}
}
