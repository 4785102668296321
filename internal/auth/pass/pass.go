// Package pass closes the name servers and controllers of a cluster with users, although their own files
// know no user and no cluster secret.
//
// A broker derives a key from the user as which it signs, and sends it to its name servers and controllers in
// a Pass. These learn the key, and show it to each other. It opens no log and signs no request of a client.
// Like a signature, it is hidden from the network only by TLS.
//
// # Invariants
//
//   - A server closes only when a broker requires it, and no broker that it would lock out has been heard
//     for quietTime. A stranger therefore cannot close a server that an open cluster is using.
//   - A closed server learns a key, and opens again, only on the word of a member or of a super user.
//   - A server that starts without its file believes the first broker that requires it to close.
//
// holder.go is the side of a broker. roll.go has the decisions of the other side, and keeper.go their file.
package pass

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"slices"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting/header"
)

// Field is the ext field that holds a Pass.
const Field = "castorPass"

const (
	keyBytes = 18
	keyChars = keyBytes / 3 * 4
	// iterations makes it slow to guess a password from a key in a server's file.
	iterations = 200_000
	// maxKeys bounds the keys of a list.
	maxKeys = 16
)

// Demand is what the sender of a Pass asks of the server.
type Demand string

const (
	// Close asks it to refuse strangers.
	Close Demand = "close"
	// Open asks it to serve them, because the sender's settings say so.
	Open Demand = "open"
	// Wait keeps an open server open, because the sender's group may have servers of the latest release.
	Wait Demand = "wait"
	// Nothing leaves the decision to others.
	Nothing Demand = "nothing"
)

// Pass proves that a request comes from a server of the cluster. Any of its keys does that.
type Pass struct {
	Demand Demand
	// Key is the present key of a broker, and Former has those that it has replaced.
	Key    string
	Former []string
	// Learned has the keys that a controller knows, the one that it has last heard first.
	Learned []string
}

// String returns the value of Field.
func (p Pass) String() string {
	parts := []string{string(p.Demand), p.Key, strings.Join(p.Former, ","), strings.Join(p.Learned, ",")}
	return strings.Join(parts, ";")
}

// Parse reads the value of Field. It returns the zero Pass for a text that is none.
func Parse(text string) Pass {
	parts := strings.SplitN(text, ";", 5)
	if len(parts) != 4 || !slices.Contains([]Demand{Close, Open, Wait, Nothing}, Demand(parts[0])) {
		return Pass{}
	}
	p := Pass{Demand: Demand(parts[0]), Key: parts[1], Former: splitKeys(parts[2]), Learned: splitKeys(parts[3])}
	keys := p.keys()
	if len(keys) == 0 || slices.ContainsFunc(keys, isMalformed) {
		return Pass{}
	}
	return p
}

func splitKeys(list string) []string {
	if list == "" {
		return nil
	}
	return strings.SplitN(list, ",", maxKeys)
}

func isMalformed(key string) bool {
	decoded, err := base64.RawURLEncoding.DecodeString(key)
	return err != nil || len(key) != keyChars || len(decoded) != keyBytes
}

func (p Pass) keys() []string {
	keys := slices.Concat(p.Former, p.Learned)
	if p.Key != "" {
		keys = append(keys, p.Key)
	}
	return keys
}

// Has reports whether key is one of the keys. Its duration tells nothing about them.
func (p Pass) Has(key string) bool {
	return slices.ContainsFunc(p.keys(), func(own string) bool {
		return subtle.ConstantTimeCompare([]byte(own), []byte(key)) == 1
	})
}

// AddTo returns h with the pass, unless that has no key.
func (p Pass) AddTo(h header.Appender) header.Appender {
	if p.Key == "" && len(p.Former)+len(p.Learned) == 0 {
		return h
	}
	return rocketmq.WithFields(h, Field, p.String())
}

// lastDerived spares the brokers of one process all derivations but the first.
var lastDerived struct {
	sync.Mutex
	user, password, key string
}

// Derive returns the key of a user. It takes tens of milliseconds.
func Derive(user, password string) (string, error) {
	last := &lastDerived
	last.Lock()
	defer last.Unlock()
	if last.key != "" && last.user == user && last.password == password {
		return last.key, nil
	}
	key, err := pbkdf2.Key(sha256.New, password, []byte("castor-membership/1 "+user), iterations, keyBytes)
	if err != nil {
		return "", err
	}
	last.user = user
	last.password = password
	last.key = base64.RawURLEncoding.EncodeToString(key)
	return last.key, nil
}
