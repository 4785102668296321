package cluster

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"
)

// handshakeLife is the time for which a tool that keeps running reuses a handshake. The console asks every 2 s.
const handshakeLife = 30 * time.Second

// Handshake is what a server shows to a client that uses TLS and is no member of the cluster.
type Handshake struct {
	Chain []*x509.Certificate // Empty if the server offers no TLS.
	// Untrusted is why the chain does not lead to the tool's authorities. It is nil if the tool has none.
	Untrusted error
	// AsksForCertificate means that the server may refuse a client without a certificate.
	AsksForCertificate bool
	// Client is the configuration for further connections of this kind. It is nil if neither the server nor the
	// tool uses TLS.
	Client *tls.Config
}

// Handshaker is implemented by the Transport of a Tool.
type Handshaker interface {
	// Handshake fails only if the server cannot be reached in time.
	Handshake(ctx context.Context, addr string) (Handshake, error)
}

// HandshakeOver makes a handshake if the transport can, and returns an empty one otherwise.
func HandshakeOver(ctx context.Context, t Transport, addr string) (Handshake, error) {
	if h, ok := t.(Handshaker); ok {
		return h.Handshake(ctx, addr)
	}
	return Handshake{}, nil
}

type recentHandshake struct {
	Handshake
	at time.Time
}

func (t *toolTransport) Handshake(ctx context.Context, addr string) (Handshake, error) {
	if old, ok := t.handshakes.Load(addr); ok && time.Since(old.(recentHandshake).at) < handshakeLife {
		return old.(recentHandshake).Handshake, nil
	}
	h, err := t.shakeHands(ctx, addr)
	if err == nil {
		t.handshakes.Store(addr, recentHandshake{h, time.Now()})
	}
	return h, err
}

// shakeHands completes the handshake even if it does not trust the server, to which it then sends nothing.
func (t *toolTransport) shakeHands(ctx context.Context, addr string) (h Handshake, _ error) {
	ordinary, err := t.ordinary()
	if err != nil {
		return h, err
	}
	cfg := ordinary.Clone()
	cfg.ServerName, _, _ = net.SplitHostPort(addr) // The dial refuses a malformed address.
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		h.Chain = s.PeerCertificates
		if ordinary.VerifyConnection != nil {
			h.Untrusted = ordinary.VerifyConnection(s)
		}
		if e, ok := errors.AsType[*tls.CertificateVerificationError](h.Untrusted); ok {
			h.Untrusted = e.Err
		}
		return nil
	}
	cfg.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		h.AsksForCertificate = true
		return ordinary.GetClientCertificate(request)
	}
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return h, err
	}
	tc := tls.Client(nc, cfg)
	defer func() { _ = tc.Close() }()
	err = tc.HandshakeContext(ctx)
	if len(h.Chain) > 0 || t.keys.TLSEnable {
		h.Client = ordinary
	}
	if err != nil && len(h.Chain) == 0 {
		return h, ctx.Err()
	}
	return h, nil
}
