package hostcmd

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/castor-mq/castor/app/cli/mint"
	"github.com/castor-mq/castor/internal/base/pemfile"
)

// certificateYears stays within the 825 days that some clients accept.
const certificateYears = 2

// planAuthority creates the authority of a new cluster, or takes the operator's.
func (c *clusterFiles) planAuthority(now time.Time) (err error) {
	switch o := c.options; {
	case o.authority != "":
		c.shared[authorityFile], err = readCertificates(o.authority)
		if err != nil {
			return fmt.Errorf("-ca: %w", err)
		}
	case o.cert != "" && c.shared[authorityKeyFile] != nil && c.issuer() != nil:
		delete(c.shared, authorityFile) // The operator's certificates replace those of the cluster's authority.
	case o.cert == "" && len(c.shared[settingsFile])+len(c.shared[authorityFile])+len(c.shared[authorityKeyFile]) == 0:
		c.shared[authorityFile], c.shared[authorityKeyFile], err = mint.Authority(now)
	}
	return err
}

// readCertificates returns the certificates of a PEM file, without any private key beside them.
func readCertificates(path string) (certs []byte, _ error) {
	text, err := pemfile.Read(path)
	if err != nil {
		return nil, err
	}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			certs = append(certs, pem.EncodeToMemory(block)...)
		}
	}
	if certs == nil {
		return nil, fmt.Errorf("%s holds no PEM certificate", path)
	}
	return certs, nil
}

// keyPair parses files of the folder, which an operator may have edited.
func keyPair(cert, key []byte) (tls.Certificate, error) {
	return tls.X509KeyPair(pemfile.Clean(cert), pemfile.Clean(key))
}

// issuer returns the cluster's own authority, or nil if it has the operator's certificates.
func (c *clusterFiles) issuer() *tls.Certificate {
	pair, err := keyPair(c.shared[authorityFile], c.shared[authorityKeyFile])
	if err != nil {
		return nil
	}
	return &pair
}

// planCertificate returns the certificate and the key of a host: the operator's, those of its folder, or new ones.
func (c *clusterFiles) planCertificate(name string, old files, now time.Time) (cert, key []byte, err error) {
	o := c.options
	issuer := c.issuer()
	if o.cert != "" {
		cert, err = pemfile.Read(strings.ReplaceAll(o.cert, hostMark, name))
		if err == nil {
			key, err = pemfile.Read(strings.ReplaceAll(o.key, hostMark, name))
		}
		if err == nil {
			err = c.verify(cert, key, now)
		}
		return cert, key, err
	}
	names := c.file.ClientNames(name)
	switch {
	case !o.renew && issuer == nil && c.verify(old[certFile], old[keyFile], now) == nil,
		!o.renew && issuer != nil && c.verify(old[certFile], old[keyFile], now, names...) == nil:
		return old[certFile], old[keyFile], nil
	case issuer == nil:
		return nil, nil, fmt.Errorf("%s has no CA (a pair of %s and %s) to sign the host's certificate; "+
			"give -cert and -key", o.dir, authorityFile, authorityKeyFile)
	}
	return mint.Certificate(issuer, names, now, certificateYears)
}

// uncovered returns the names of a host that its certificate lacks. That is no error, because
// clients may use another name, and a public authority signs no private address.
func (c *clusterFiles) uncovered(name string) []string {
	pair, err := keyPair(c.hosts[name][certFile], c.hosts[name][keyFile])
	return slices.DeleteFunc(c.file.ClientNames(name), func(n string) bool {
		return err == nil && pair.Leaf.VerifyHostname(n) == nil
	})
}

// verify fails unless a key fits its certificate, clients can trust that now, and it is valid for all names.
func (c *clusterFiles) verify(cert, key []byte, now time.Time, names ...string) error {
	if strings.Contains(string(key), "ENCRYPTED") {
		return errors.New("the private key has a password; remove it with openssl pkey")
	}
	pair, err := keyPair(cert, key)
	if err != nil {
		return err
	}
	check := x509.VerifyOptions{CurrentTime: now, Intermediates: x509.NewCertPool()}
	check.Intermediates.AppendCertsFromPEM(pemfile.Clean(cert))
	if text := c.shared[authorityFile]; text != nil {
		check.Roots = x509.NewCertPool()
		if !check.Roots.AppendCertsFromPEM(pemfile.Clean(text)) {
			return errors.New("the CA file holds no PEM certificate")
		}
	}
	_, err = pair.Leaf.Verify(check)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
		return fmt.Errorf("%w; name the authority with -ca, and put any intermediate certificates into the "+
			"file of -cert", err)
	}
	for _, name := range names {
		err = errors.Join(err, pair.Leaf.VerifyHostname(name))
	}
	return err
}
