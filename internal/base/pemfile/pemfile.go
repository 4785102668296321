// Package pemfile reads certificates and keys, whichever editor or shell has saved their files.
// Package encoding/pem skips a block in silence if the text around its boundaries is unusual.
package pemfile

import (
	"crypto/tls"
	"fmt"
	"os"
	"strings"

	"github.com/castor-mq/castor/internal/base/textfile"
)

// Clean returns the content of a PEM file in the form that encoding/pem expects. It accepts UTF-16,
// any line ends, indented lines, and what results from concatenating files that begin with a byte
// order mark or lack their last line end. A content that is not text stays as it is.
func Clean(data []byte) []byte {
	text, err := textfile.DecodeJoined(data)
	if err != nil {
		return data
	}
	var clean []byte
	for line := range strings.Lines(strings.ReplaceAll(text, "----------BEGIN ", "-----\n-----BEGIN ")) {
		clean = append(clean, strings.TrimSpace(line)...)
		clean = append(clean, '\n')
	}
	return clean
}

// Read returns the cleaned content of a file.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	return Clean(data), nil
}

// ReadPair returns the certificate chain of one file with the private key of another.
func ReadPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := Read(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("load the TLS key pair %s and %s: %w", certPath, keyPath, err)
	}
	return pair, nil
}
