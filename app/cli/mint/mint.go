// Package mint makes the secrets, users and certificates of a new cluster, for castor init and the Helm chart.
package mint

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"time"
)

const (
	authorityYears = 20
	// clockSlack lets a machine whose clock is behind accept a new certificate.
	clockSlack = 24 * time.Hour
)

// Secret returns a file for clusterSecretFile or authKeyPath.
func Secret() []byte { return []byte(rand.Text() + rand.Text() + "\n") }

// Admin returns a file for initAuthenticationUser.
func Admin() []byte { return fmt.Appendf(nil, `{"username":"admin","password":%q}`+"\n", rand.Text()) }

// Inner returns a file for innerClientAuthenticationCredentials.
func Inner() []byte {
	return fmt.Appendf(nil, `{"accessKey":"inner","secretKey":%q}`+"\n", rand.Text())
}

// Authority returns the certificate and the key of a new authority, as PEM.
func Authority(now time.Time) (cert, key []byte, _ error) {
	return issue(&x509.Certificate{
		Subject:   pkix.Name{CommonName: "Castor authority " + rand.Text()[:8]},
		NotBefore: now.Add(-clockSlack), NotAfter: now.AddDate(authorityYears, 0, 0),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
}

// Certificate returns the certificate and the key of a server with the given names and addresses, as PEM.
func Certificate(issuer *tls.Certificate, names []string, now time.Time, years int) (cert, key []byte, _ error) {
	leaf := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Castor"}, NotBefore: now.Add(-clockSlack),
		NotAfter: now.AddDate(years, 0, 0), KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, n := range names {
		if ip := net.ParseIP(n); ip != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, n)
		}
	}
	return issue(leaf, issuer)
}

// issue returns a certificate and its new key as PEM. Without an issuer, it signs itself.
func issue(template *x509.Certificate, issuer *tls.Certificate) (cert, key []byte, _ error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	certDER, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, private.Public(), issuer.PrivateKey)
	if err != nil {
		return nil, nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}), err
}
