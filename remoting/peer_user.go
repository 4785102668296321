package remoting

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"

	"github.com/castor-mq/castor/internal/auth/membership"
)

var errNoUser = errors.New("this broker checks users, and the connection has not proved a super user; " +
	"give all brokers the same innerClientAuthenticationCredentials")

// UseUsers lets a broker's users stand in for a cluster secret in DialPeer and AcceptPeer. Call it before them.
func (t *TLS) UseUsers(users membership.Users) { t.cluster.users = users }

// users returns nil unless users stand in for a cluster secret.
func (t *TLS) users() membership.Users {
	if t.MembershipEnforced() {
		return nil
	}
	return t.cluster.users
}

// Permissive reports whether clusterAuthMode lets servers in that prove nothing.
func (t *TLS) Permissive() bool { return t.keys.ClusterAuthMode == "permissive" }

// NewEncryptingClient returns a client that uses TLS even without tls.enable, for a server that enforces it.
func (t *TLS) NewEncryptingClient() *Client {
	cl := t.NewClient(nil)
	cl.tls = t.clientConfig()
	return cl
}

// dialAsUser opens a connection on which this broker has proved its user. It returns nil and no error if the
// caller is to open an ordinary connection instead, as for a broker of an earlier release.
func (t *TLS) dialAsUser(ctx context.Context, addr string) (net.Conn, error) {
	users := t.users()
	if users == nil {
		return nil, nil
	}
	name, password := users.Own()
	if name == "" {
		return nil, nil
	}
	var dialer net.Dialer
	nc, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	cfg := t.clientConfig()
	cfg.MinVersion = tls.VersionTLS13
	cfg.NextProtos = []string{membership.UserProtocol}
	socket := newBacklogConn(nc, nc.(*net.TCPConn))
	tc := tls.Client(socket, cfg)
	if tc.HandshakeContext(ctx) != nil || !provesUser(tc) {
		_ = nc.Close()
		return nil, nil
	}
	if err := membership.ProveUser(ctx, tc, name, password); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return socket.nonblocking(tc), nil
}

func provesUser(tc *tls.Conn) bool {
	return tc.ConnectionState().NegotiatedProtocol == membership.UserProtocol
}

// offerUserProof returns the configuration of a replication port at which brokers can prove their user. Other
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
