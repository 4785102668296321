package remoting

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
)

// tlsHandshakeByte starts every TLS connection.
const tlsHandshakeByte = 0x16

var (
	errNotMember = errors.New("the connection has not proved membership of the cluster; check its clusterSecretFile")
	errPlaintext = errors.New("tls.server.mode=enforcing refuses unencrypted replication; set tls.enable on replicas")
)

// DialPeer opens a connection for another protocol between members, to a port that uses AcceptPeer.
// With tls.enable it falls back to plain TCP only if allowPlain is set, and never after it has
// refused a certificate. The result suits NewFeed.
func (t *TLS) DialPeer(ctx context.Context, addr string, allowPlain bool) (net.Conn, error) {
	if n := t.network(); n != nil {
		return n.Dial(ctx, addr)
	}
	if nc, err := t.dialMember(ctx, addr, nil, false); nc != nil || err != nil {
		return nc, err
	}
	if nc, err := t.dialAsUser(ctx, addr, nil); nc != nil || err != nil {
		return nc, err
	}
	var dialer net.Dialer
	nc, err := dialer.DialContext(ctx, "tcp", addr)
	cfg := t.Client()
	if err != nil || cfg == nil {
		return nc, err
	}
	socket := newBacklogConn(nc, nc.(*net.TCPConn))
	tc := tls.Client(socket, cfg)
	if err = tc.HandshakeContext(ctx); err == nil {
		return socket.nonblocking(tc), nil
	}
	_ = nc.Close()
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted || !allowPlain {
		return nil, err
	}
	return dialer.DialContext(ctx, "tcp", addr)
}

// dialMember opens a connection on which both sides have proved membership. It returns nil and no
// error if the caller is to open an ordinary connection instead. It accepts a nil receiver.
func (t *TLS) dialMember(ctx context.Context, addr string, origin *Origin, mayBeForeign bool) (net.Conn, error) {
	credentials := t.members()
	if credentials == nil {
		return nil, nil
	}
	dialer := net.Dialer{KeepAliveConfig: keepAlive}
	nc, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	limitSilence(nc.(*net.TCPConn))
	_ = origin.announce(nc.(*net.TCPConn)) // If this fails, so does the handshake.
	socket := newBacklogConn(nc, nc.(*net.TCPConn))
	tc, err := credentials.Connect(ctx, socket)
	if err == nil {
		return socket.nonblocking(tc), nil
	}
	_ = nc.Close()
	if t.MembershipEnforced() && !mayBeForeign {
		return nil, err
	}
	return nil, nil
}

// AcceptPeer is the server's side of DialPeer. It blocks during the handshake, until the deadline of
// nc. After an error the caller closes nc.
func (t *TLS) AcceptPeer(ctx context.Context, nc *net.TCPConn, allowPlain bool) (net.Conn, error) {
	first, err := peek(nc)
	if err != nil {
		return nil, err
	}
	stream := net.Conn(nc)
	member := false
	needsUser := t.RequiresUser(remoteIP(nc))
	if first == tlsHandshakeByte {
		var ordinary *tls.Config
		if t.Mode() != TLSDisabled {
			ordinary = t.Server()
		}
		socket := newBacklogConn(nc, nc)
		var tc *tls.Conn
		if tc, member, err = t.accept(ctx, socket, nc, ordinary, allowPlain, needsUser); err != nil {
			return nil, err
		}
		stream = socket.nonblocking(tc)
	} else if !allowPlain {
		return nil, errPlaintext
	}
	if member {
		return stream, nil
	}
	if needsUser || t.members() != nil {
		t.recordUnproven("replication", nc.RemoteAddr().String(), needsUser || t.MembershipEnforced())
	}
	switch {
	case t.MembershipEnforced():
		return nil, errNotMember
	case needsUser:
		return nil, errNoUser
	case t.cluster.users.Load() != nil:
		t.cluster.links.add(&userLink{tcp: nc})
	}
	return stream, nil
}

// handshake returns the decrypted stream of nc, which reads from tcp, and reports whether the client
// is a member of the cluster.
func (s *Server) handshake(nc net.Conn, tcp *net.TCPConn) (stream net.Conn, member bool, err error) {
	var ordinary *tls.Config
	if s.cfg.TLS != nil && s.cfg.Mode != TLSDisabled {
		ordinary = s.cfg.TLS()
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	shaking := &shakingConn{Conn: nc, gate: s.handshakes}
	socket := newBacklogConn(shaking, tcp)
	tc, member, err := s.cfg.Cluster.accept(ctx, socket, tcp, ordinary, s.cfg.Mode != TLSEnforcing, false)
	shaking.finish()
	if err != nil {
		return nil, false, err
	}
	socket.Conn = nc
	return socket.nonblocking(tc), member, nil
}
