// Package testcert makes certificates for the servers of a test.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// Keys writes a self-signed certificate that ends at the given time, and returns the keys with which a
// server shows it. Its file also serves as its authority.
func Keys(t testing.TB, end time.Time) map[string]string {
	key := check.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	dir := t.TempDir()
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "mq"}, NotBefore: end.AddDate(-5, 0, 0), NotAfter: end}
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(dir, name)
		check.NoError(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return path
	}
	cert := check.Must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return map[string]string{
		"tls.server.certPath": write("cert.pem", "CERTIFICATE", cert),
		"tls.server.keyPath":  write("key.pem", "PRIVATE KEY", check.Must(x509.MarshalPKCS8PrivateKey(key))),
	}
}
