package membership

import (
	"bytes"
	"context"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

const (
	secretProtocol      = "castor-secret/1"
	certificateProtocol = "castor-certificate/1"
	confirmation        = 1
)

var (
	errNoProof     = errors.New("the other side has no matching clusterSecretFile or clusterTrustCertPath")
	errOtherSecret = errors.New("the other side presents a different cluster secret")
)

// negotiated reports whether both ends of a connection ran the handshake of this package.
func negotiated(state tls.ConnectionState) bool {
	return state.NegotiatedProtocol == secretProtocol || state.NegotiatedProtocol == certificateProtocol
}

// Connect runs the client's handshake. It fails unless both sides prove membership.
func (c *Credentials) Connect(ctx context.Context, nc net.Conn) (*tls.Conn, error) {
	var protocol string
	tc := tls.Client(nc, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: c.protocols(),
		InsecureSkipVerify: true, // VerifyConnection replaces the check of the host name.
		VerifyConnection: func(state tls.ConnectionState) error {
			if protocol = state.NegotiatedProtocol; !negotiated(state) {
				return errNoProof
			}
			return c.verify(state)
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return c.certificate(protocol), nil
		},
	})
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	// A TLS 1.3 client finishes before the server has checked it, so it awaits the confirmation.
	_, err := io.ReadFull(tc, make([]byte, 1))
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		return nil, fmt.Errorf("await the server's answer to cluster authentication: %w", err)
	}
	return tc, nil
}

// Accept runs the server's handshake and reports whether the client is a member. Other TLS clients
// are served with ordinary, or refused if that is nil; they are members if they present a member's
// certificate. Accept allows a nil receiver, which has no members.
func (c *Credentials) Accept(ctx context.Context, nc net.Conn, ordinary *tls.Config) (*tls.Conn, bool, error) {
	cfg := ordinary
	if c != nil {
		cfg = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			return c.serverConfig(hello, ordinary)
		}}
	}
	if cfg == nil {
		return nil, false, ErrTLSDisabled
	}
	tc := tls.Server(nc, cfg)
	err := tc.HandshakeContext(ctx)
	if err != nil || c == nil {
		return tc, false, err
	}
	state := tc.ConnectionState()
	if !negotiated(state) {
		return tc, c.verify(state) == nil, nil
	}
	_, err = tc.Write([]byte{confirmation})
	return tc, err == nil, err
}

// MayBeOffered reports whether the bytes of a client's hello name a protocol of members. It proves nothing,
// and only tells which handshakes should go first.
func MayBeOffered(hello []byte) bool {
	return slices.ContainsFunc([]string{secretProtocol, certificateProtocol, UserProtocol}, func(name string) bool {
		return bytes.Contains(hello, []byte(name))
	})
}

// ErrTLSDisabled is returned by Accept for an ordinary TLS client of a server without TLS.
var ErrTLSDisabled = errors.New("a client's TLS connection is refused, because TLS is disabled on this server")

func (c *Credentials) serverConfig(hello *tls.ClientHelloInfo, ordinary *tls.Config) (_ *tls.Config, err error) {
	for _, protocol := range c.protocols() {
		if slices.Contains(hello.SupportedProtos, protocol) {
			return &tls.Config{
				MinVersion: tls.VersionTLS13, NextProtos: []string{protocol}, SessionTicketsDisabled: true,
				Certificates: []tls.Certificate{*c.certificate(protocol)},
				ClientAuth:   tls.RequireAnyClientCert, VerifyConnection: c.verify,
			}, nil
		}
	}
	if ordinary == nil {
		return nil, ErrTLSDisabled
	}
	if choose := ordinary.GetConfigForClient; choose != nil {
		if ordinary, err = choose(hello); err != nil {
			return nil, err
		}
	}
	if c.Authorities != nil && ordinary.ClientAuth == tls.NoClientCert {
		ordinary = ordinary.Clone()
		ordinary.ClientAuth = tls.RequestClientCert
		ordinary.ClientCAs = c.Authorities
	}
	return ordinary, nil
}

// protocols lists the proofs that this process can both present and check, the preferred one first.
func (c *Credentials) protocols() (names []string) {
	if len(c.Secrets) > 0 {
		names = append(names, secretProtocol)
	}
	if c.Authorities != nil && c.Certificate != nil {
		names = append(names, certificateProtocol)
	}
	return names
}

func (c *Credentials) certificate(protocol string) *tls.Certificate {
	if protocol == secretProtocol {
		return c.Secrets[0].certificate
	}
	return c.Certificate
}

// ProvedSecret returns the public key of the secret that the other side of a handshake has proved, or nil.
func ProvedSecret(state tls.ConnectionState) crypto.PublicKey {
	if state.NegotiatedProtocol != secretProtocol {
		return nil
	}
	return state.PeerCertificates[0].PublicKey
}

// Accepts reports whether a public key is that of one of the secrets.
func (c *Credentials) Accepts(key crypto.PublicKey) bool {
	return slices.ContainsFunc(c.Secrets, func(s Secret) bool { return s.public.Equal(key) })
}

// verify checks the other side's certificate. TLS itself checks possession of the private key.
func (c *Credentials) verify(state tls.ConnectionState) error {
	chain := state.PeerCertificates
	switch {
	case len(chain) == 0:
		return errNoProof
	case state.NegotiatedProtocol == secretProtocol:
		if !c.Accepts(chain[0].PublicKey) {
			return errOtherSecret
		}
		return nil
	case c.Authorities == nil: // Verify would use the system's authorities.
		return errNoProof
	}
	intermediates := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: c.Authorities, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	return err
}
