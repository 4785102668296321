package remoting

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/castor-mq/castor/internal/base/pemfile"
)

// certificateBlock matches a PEM certificate, even one that is cut off.
var certificateBlock = regexp.MustCompile(`(?m)^(-----BEGIN [A-Z ]*CERTIFICATE-----[^-]*(?:-----END.*)?)`)

// parseAuthorities reads PEM certificates. Unlike package x509, it does not skip a damaged one.
func parseAuthorities(text []byte) (*x509.CertPool, error) {
	blocks := certificateBlock.FindAllSubmatch(pemfile.Clean(text), -1)
	if len(blocks) == 0 {
		return nil, errors.New("cannot load the trusted CAs for TLS (trustCertPath): the file has no PEM certificate")
	}
	pool := x509.NewCertPool()
	skipped := 0
	for i, block := range blocks {
		if pool.AppendCertsFromPEM(block[1]) {
			continue
		}
		skipped++
		if skipped == len(blocks) || !hasNegativeSerial(block[1]) {
			return nil, fmt.Errorf("CA certificate %d is damaged or not supported", i+1)
		}
	}
	return pool, nil
}

// hasNegativeSerial reports whether package x509 refuses a certificate for its serial number. Bundles of
// public authorities contain such certificates, and must stay usable for their others.
func hasNegativeSerial(text []byte) bool {
	block, _ := pem.Decode(text)
	if block == nil {
		return false
	}
	_, err := x509.ParseCertificate(block.Bytes)
	return err != nil && strings.Contains(err.Error(), "negative serial number")
}
