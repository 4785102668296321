package objstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// defaultMinRenewal is the shortest time between two fetches of credentials.
	defaultMinRenewal = time.Second
	// maxRenewal bounds the effect of a wrong clock on the time of the next fetch.
	maxRenewal = 15 * time.Minute
	// maxSecrets bounds the secrets that are remembered for redact.
	maxSecrets = 12
)

// fetchFunc returns the credentials that replace current, which is zero at first. Its error holds
// no secret.
type fetchFunc func(ctx context.Context, current credentials.Value) (credentials.Value, error)

// keyring holds the credentials and renews them when they are used. Unlike the client's own cache,
// it keeps them while their source fails, and no request waits for a source until they expire.
type keyring struct {
	origin     string    // It names the settings, for errors.
	fetch      fetchFunc // It is nil if the credentials never change.
	minRenewal time.Duration
	ctx        context.Context
	cancel     context.CancelFunc

	mu      sync.Mutex
	value   credentials.Value
	secrets []string
	err     error // That of the last fetch.
	// These are readings of the monotonic clock. From renewAt, a request starts a fetch. From
	// staleAt, it also waits for the result.
	fetchedAt, renewAt, staleAt time.Time
	fetching                    chan struct{} // It is closed, and then nil, when the fetch ends.
}

// newKeyring selects the one source of credentials that c names. It contacts and reads nothing.
func (s *s3) newKeyring(c Config) (k *keyring, err error) {
	k = &keyring{minRenewal: defaultMinRenewal}
	hasKeys := c.AccessKey+c.SecretKey+c.SessionToken != ""
	hasKeysAndMore := hasKeys && c.CredentialsFile+c.Role != ""
	hasFileAndRole := c.CredentialsFile != "" && c.Role != ""
	switch {
	case hasKeysAndMore || hasFileAndRole:
		return nil, errors.New(
			"set only one of objectStoreAccessKey (with secrets), objectStoreCredentialsFile and objectStoreRole")
	case c.Role == "" && c.RoleEndpoint+c.RoleARN+c.RoleTokenFile != "":
		return nil, errors.New("objectStoreRoleEndpoint, objectStoreRoleArn and objectStoreRoleTokenFile " +
			"need objectStoreRole")
	case c.Role != "":
		k.origin = "objectStoreRole"
		k.fetch, err = s.roleSource(c)
		if err != nil {
			return nil, fmt.Errorf("objectStoreRole=%q: %w", c.Role, err)
		}
	case c.CredentialsFile != "":
		k.origin = "objectStoreCredentialsFile"
		k.fetch = s.fileSource(c.CredentialsFile)
	case c.AccessKey == "" || c.SecretKey == "":
		return nil, errors.New(
			"an S3 location needs an access key and a secret key, objectStoreCredentialsFile, or objectStoreRole")
	case !isWord(c.AccessKey + c.SessionToken):
		return nil, errors.New("objectStoreAccessKey or objectStoreSessionToken holds a space or an odd character")
	default:
		k.origin = "the access key, the secret key and the session token"
		k.setLocked(newValue(c.AccessKey, c.SecretKey, c.SessionToken))
	}
	k.ctx, k.cancel = context.WithCancel(context.Background())
	return k, nil
}

func newValue(accessKey, secretKey, sessionToken string) credentials.Value {
	return credentials.Value{
		AccessKeyID: accessKey, SecretAccessKey: secretKey, SessionToken: sessionToken,
		SignerType: credentials.SignatureV4,
	}
}

// IsExpired implements credentials.Provider. It makes the client ask for each request.
func (k *keyring) IsExpired() bool { return k.fetch != nil }

// RetrieveWithCredContext implements credentials.Provider.
func (k *keyring) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return k.Retrieve()
}

// Retrieve implements credentials.Provider.
func (k *keyring) Retrieve() (credentials.Value, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	if k.fetch != nil && k.fetching == nil && !now.Before(k.renewAt) {
		k.fetching = make(chan struct{})
		go k.renew(k.value)
	}
	stale := !now.Before(k.staleAt)
	if done := k.fetching; stale && done != nil {
		k.mu.Unlock()
		<-done
		k.mu.Lock()
	}
	// Only the server knows whether the old credentials still work, so they are tried.
	if k.value.AccessKeyID == "" {
		return k.value, k.err
	}
	return k.value, nil
}

func (k *keyring) renew(current credentials.Value) {
	value, err := k.fetch(k.ctx, current)
	k.mu.Lock()
	defer k.mu.Unlock()
	close(k.fetching)
	now := time.Now()
	k.fetching = nil
	k.err = nil
	k.fetchedAt = now
	k.renewAt = now.Add(k.minRenewal)
	if err != nil {
		k.err = fmt.Errorf("%s gives no new credentials: %w", k.origin, err)
		return
	}
	k.setLocked(value)
	// The lifetime is an estimate, because it compares two clocks. See refused.
	lifetime := max(0, value.Expiration.Sub(now))
	k.renewAt = now.Add(max(k.minRenewal, min(lifetime/2, maxRenewal)))
	k.staleAt = now.Add(lifetime - lifetime/10)
}

func (k *keyring) setLocked(value credentials.Value) {
	if value != k.value {
		k.value = value
		k.secrets = append(k.secrets, value.SessionToken, value.SecretAccessKey, value.AccessKeyID)
		k.secrets = k.secrets[max(0, len(k.secrets)-maxSecrets):]
	}
}

// refused makes the next request fetch credentials, whatever their expiry. It returns problem.
func (k *keyring) refused() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.renewAt = k.fetchedAt.Add(k.minRenewal)
	k.staleAt = time.Time{}
	return k.err
}

// problem returns the error of the last fetch.
func (k *keyring) problem() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}

// redact removes the recent credentials from a text that a server has sent.
func (k *keyring) redact(text string) string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return redact(text, k.secrets...)
}

// redact also finds a secret that has been cut short, as the client does with long answers.
func redact(text string, secrets ...string) string {
	const mask, recognizable = "******", 16
	longestFirst := func(a, b string) int { return len(b) - len(a) }
	for _, secret := range slices.SortedFunc(slices.Values(secrets), longestFirst) {
		if secret == "" {
			continue
		}
		text = strings.ReplaceAll(text, secret, mask)
		if before, _, cut := strings.Cut(text, secret[:min(len(secret), recognizable)]); cut {
			text = before + mask
		}
	}
	return text
}

func (k *keyring) close() {
	k.cancel()
	k.mu.Lock()
	done := k.fetching
	k.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-time.After(abortTimeout): // A file can hang.
		}
	}
}
