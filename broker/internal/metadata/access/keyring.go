package access

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/internal/base/textfile"
)

// minKeyLen is the length of 128 random bits in hexadecimal.
const minKeyLen = 32

// keyring encrypts passwords with its first key, and decrypts them with any of its keys.
type keyring []cipher.AEAD

func parseKeyring(data []byte) (keys keyring, err error) {
	text, err := textfile.DecodeJoined(data)
	if err != nil {
		return nil, err
	}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if len(line) < minKeyLen || strings.ContainsFunc(line, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return nil, fmt.Errorf("line %d: a key must have at least %d printable ASCII characters", i+1, minKeyLen)
		}
		key := sha256.Sum256([]byte(line))
		block, err := aes.NewCipher(key[:])
		if err != nil {
			return nil, err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		keys = append(keys, aead)
	}
	if len(keys) == 0 {
		return nil, errors.New("the key file has no key to encrypt passwords with")
	}
	return keys, nil
}

// seal replaces the passwords of a change by their ciphertexts, if there is a key.
func (k keyring) seal(c *change) {
	if len(k) > 0 && c.Password != "" {
		c.Password, c.Sealed = "", k[0].Seal(nil, nil, []byte(c.Password), []byte(c.Username))
	}
	if len(k) > 0 && c.OldPassword != "" {
		c.OldPassword, c.OldSealed = "", k[0].Seal(nil, nil, []byte(c.OldPassword), []byte(c.Username))
	}
}

// open returns the password, or "" if no key fits.
func (k keyring) open(username string, sealed []byte) string {
	for _, key := range k {
		if password, err := key.Open(nil, nil, sealed, []byte(username)); err == nil {
			return string(password)
		}
	}
	return ""
}
