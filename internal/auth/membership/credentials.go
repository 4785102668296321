// Package membership lets the processes of a cluster prove to each other that they belong to it.
//
// The proof is a mutual TLS 1.3 handshake, selected by ALPN on a server's ordinary port. With the
// protocol castor-secret/1, each side presents an Ed25519 key that is derived from a cluster secret
// with HKDF-SHA256. With castor-certificate/1, each side presents a client certificate from the
// cluster's authority. The server then sends one byte to confirm that it has accepted the client.
// The secret never crosses the network, and a proof is valid only for its own connection.
//
// All members are equal, so any member can act as any server. A process accepts every secret of
// its file and presents the first, which lets a cluster change its secret without a stop.
//
// The package also decides which PROXY headers are trusted, and describes unprotected ports.
package membership

import (
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"strings"
	"unicode"

	"github.com/castor-mq/castor/internal/base/textfile"
)

const (
	// minSecretLength is high because a public key allows offline guessing of its secret.
	minSecretLength = 32
	maxSecrets      = 8
)

// Credentials hold the proofs that a process presents and accepts. They are immutable.
type Credentials struct {
	// Secrets are all accepted. The first is presented.
	Secrets []Secret
	// Authorities sign the certificates of members. If it is nil, certificates prove nothing.
	Authorities *x509.CertPool
	// Certificate is this process's certificate. It may be nil.
	Certificate *tls.Certificate
}

// Secret holds the keys that are derived from one cluster secret.
type Secret struct {
	public      ed25519.PublicKey
	certificate *tls.Certificate
	relayKey    []byte
}

// ParseSecrets reads one secret per line, and skips blank lines and lines that start with #. Errors
// do not quote the text.
func ParseSecrets(data []byte) (secrets []Secret, err error) {
	text, err := textfile.DecodeJoined(data)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#':
			continue
		case strings.ContainsFunc(line, func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }):
			return nil, fmt.Errorf("line %d: a secret must be printable ASCII without spaces", i+1)
		case len(line) < minSecretLength:
			return nil, fmt.Errorf("line %d: a secret needs at least %d random characters", i+1, minSecretLength)
		case len(secrets) == maxSecrets:
			return nil, fmt.Errorf("line %d: the limit is %d secrets, so this cluster secret file is refused",
				i+1, maxSecrets)
		}
		secret, err := derive(line)
		if err != nil {
			return nil, err
		}
		secrets = append(secrets, secret)
	}
	if len(secrets) == 0 {
		return nil, errors.New("the cluster secret file holds no secret")
	}
	return secrets, nil
}

func derive(secret string) (Secret, error) {
	keys, err := hkdf.Key(sha256.New, []byte(secret), nil, secretProtocol, ed25519.SeedSize+sha256.Size)
	if err != nil {
		return Secret{}, err
	}
	private := ed25519.NewKeyFromSeed(keys[:ed25519.SeedSize])
	template := &x509.Certificate{SerialNumber: big.NewInt(1)} // Only the key is checked.
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	return Secret{
		public:      private.Public().(ed25519.PublicKey),
		certificate: &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private},
		relayKey:    keys[ed25519.SeedSize:],
	}, err
}

// RelayKeys returns the keys for ProxyPolicy. It accepts a nil receiver.
func (c *Credentials) RelayKeys() (keys [][]byte) {
	if c != nil {
		for _, s := range c.Secrets {
			keys = append(keys, s.relayKey)
		}
	}
	return keys
}
