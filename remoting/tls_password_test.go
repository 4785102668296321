package remoting

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"testing"

	"go.uber.org/zap"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestKeysDecryptPrivateKeys(t *testing.T) {
	text, err := os.ReadFile("testdata/keys/public.pem")
	check.NoError(t, err)
	p := newPKI(t)
	block, _ := pem.Decode(text)
	public, _ := x509.ParsePKIXPublicKey(block.Bytes)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{SerialNumber: big.NewInt(1)}, p.ca, public, p.key)
	check.NoError(t, err)
	p.write("cert.pem", "CERTIFICATE", der)
	cert, key := p.path("cert.pem"), "testdata/keys/aes-128-cbc.key"
	for _, passwords := range [][2]string{{"castor", "castor"}, {"wrong", "castor"}, {"castor", "wrong"}} {
		_, err := NewTLS(conf.TLS{
			TLSServerMode: "enforcing", TLSEnable: true,
			TLSServerCertPath: cert, TLSServerKeyPath: key, TLSServerKeyPassword: passwords[0],
			TLSClientCertPath: cert, TLSClientKeyPath: key, TLSClientKeyPassword: passwords[1],
		}, vfs.OS{}, clock.Real{}, zap.NewNop())
		if (err == nil) != (passwords[0] == passwords[1]) {
			t.Errorf("%v: %v", passwords, err)
		}
	}
}
