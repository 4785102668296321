package host

import (
	"cmp"
	"crypto/hkdf"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/auth"
)

// KeyFile is the name of the file with the key that encrypts passwords.
const KeyFile = "auth.key"

const (
	keyPurpose = "castor password key"
	// passwordRounds makes it slow to guess, with a backup, the password from which a key follows.
	passwordRounds = 600_000
)

// DeriveKey returns the key file of a cluster that was set up without one. It follows from the first
// secret in a file that all hosts have, so they agree on it without an exchange.
func DeriveKey(secrets []byte) ([]byte, error) {
	lines := Lines(secrets)
	if len(lines) == 0 {
		return nil, errors.New("the file holds no secret")
	}
	key, err := hkdf.Key(sha256.New, []byte(lines[0]), nil, keyPurpose, sha256.Size)
	return fmt.Appendf(nil, "%x\n", key), err
}

func (f *File) keyPath() string { return filepath.Join(f.DataDir, KeyFile) }

// provideKey gives a key to a host of castor init, or to a container with users, whose settings name none.
// The key is derived only once, so it outlasts a change of the secret.
func (f *File) provideKey(broker *conf.Broker) error {
	if stored, _ := os.ReadFile(f.keyPath()); len(stored) > 0 || broker.AuthKeyPath != "" {
		return nil
	}
	key, err := f.firstKey(broker)
	if err != nil || len(key) == 0 {
		return err
	}
	return WritePrivate(f.keyPath(), key)
}

// firstKey returns nothing for an operator's own files. Their hosts may get users and a secret one
// at a time, and a host without the key would refuse every user.
func (f *File) firstKey(broker *conf.Broker) ([]byte, error) {
	isFromInit := f.value(Broker, "clusterSecretFile", "") == SecretFile &&
		f.value(Broker, "innerClientAuthenticationCredentials", "") == "file:"+InnerFile
	if isFromInit {
		secrets, err := os.ReadFile(broker.ClusterSecretFile)
		if err != nil || len(secrets) == 0 {
			return nil, err
		}
		return DeriveKey(secrets)
	}
	credentials := cmp.Or(broker.InnerClientAuthenticationCredentials, broker.InitAuthenticationUser)
	user, err := auth.ParseCredentials(credentials)
	if isContainer := f.clientHost != ""; err != nil || !isContainer || user.SecretKey == "" {
		return nil, err
	}
	// The salt is not random, so that a new volume gets the key of the old one's backups.
	salt := []byte(keyPurpose + " " + user.AccessKey)
	key, err := pbkdf2.Key(sha256.New, user.SecretKey, salt, passwordRounds, sha256.Size)
	return fmt.Appendf(nil, "%x\n", key), err
}
