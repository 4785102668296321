package reconcile

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/castor-mq/castor/broker/internal/metadata/definition"
	"github.com/castor-mq/castor/internal/auth"
	"github.com/castor-mq/castor/internal/base/codec"
)

// maxQuestionBytes bounds a request, which is decoded on the connection's reader.
const maxQuestionBytes = 16 << 10

// question is the body of EXCHANGE_DEFINITIONS. Without Digests it only announces the sender's Root.
type question struct {
	Cluster    string          `json:"cluster"`
	Group      string          `json:"group"`
	Master     string          `json:"master,omitempty"` // The sender's address, if it is the master.
	Protection auth.Protection `json:"protection"`
	Root       uint64          `json:"root"`
	Digests    []byte          `json:"digests,omitempty"`
	From       cursor          `json:"from"`
	// Compares is always true. The latest release holds its entries back from a sender that omits it.
	Compares bool `json:"compares,omitempty"`
}

func (q *question) isValidPageRequest() bool {
	return len(q.Digests) == 8*definition.Buckets && q.From.Bucket >= 0 && q.From.Skip >= 0
}

// cursor is a place among the entries of a table.
type cursor struct {
	Bucket int `json:"bucket"`
	Skip   int `json:"skip"`
}

func (c cursor) isAfter(other cursor) bool {
	if c.Bucket != other.Bucket {
		return c.Bucket > other.Bucket
	}
	return c.Skip > other.Skip
}

// answer is the body of the response.
type answer struct {
	Group   string `json:"group"`
	Root    uint64 `json:"root"`
	NowMs   int64  `json:"nowMs"`
	Serving bool   `json:"serving"`
	Holds   bool   `json:"holds"` // The answering broker's gate is closed.
	Checked bool   `json:"checked"`
	Leaving bool   `json:"leaving"`
	// Identity is the oldest id of the answering group's cluster. Unlisted means that this group
	// does not list the asker as a member.
	Identity string `json:"identity,omitempty"`
	Unlisted bool   `json:"unlisted,omitempty"`
	// Entries holds a page of the buckets that differ. A password follows each entry, and may be empty.
	Entries []byte `json:"-"`
	Next    cursor `json:"next"` // Its bucket is definition.Buckets after the last page.
}

// readEntries decodes a page, and adds it to news. It moves times by offsetMs, to this broker's clock.
func readEntries(news []definition.News, page []byte, offsetMs int64) ([]definition.News, error) {
	r := codec.NewReader(page, definition.ErrMalformed)
	for r.Len() > 0 {
		id, e := definition.Read(&r)
		password := r.Text()
		if e.Purged > 0 {
			e.PurgedMs += offsetMs
		}
		if len(news) == 0 || news[len(news)-1].ID != id {
			news = append(news, definition.News{ID: id})
		}
		n := &news[len(news)-1]
		n.Entries = append(n.Entries, e)
		if e.Part == definition.Head {
			n.Password = password
		}
	}
	return news, r.Err()
}

// The first byte of a body says how the rest is protected.
const (
	plain  = 0
	sealed = 1
)

var errOtherKey = errors.New(
	"the brokers' innerClientAuthenticationCredentials differ; make them equal, or set clusterSecretFile")

// envelope encodes bodies. With a key it encrypts them, which proves to each side that the other has the
// same inner credentials, and hides the passwords from everyone else.
type envelope struct{ key cipher.AEAD }

func newEnvelope(c auth.Credentials) envelope {
	if c.AccessKey == "" {
		return envelope{}
	}
	key, err := hkdf.Key(sha256.New, []byte(c.SecretKey), []byte(c.AccessKey), "castor-definitions/1", 32)
	block, blockErr := aes.NewCipher(key)
	aead, modeErr := cipher.NewGCMWithRandomNonce(block)
	if err := errors.Join(err, blockErr, modeErr); err != nil {
		panic(err) // They fail only for other sizes of the key.
	}
	return envelope{aead}
}

// wrap encodes a message. An answer names its request, so that it cannot be replayed for another one.
func (e envelope) wrap(message any, request []byte) []byte {
	text, _ := json.Marshal(message)   // Numbers, strings and bytes always encode.
	if a, ok := message.(answer); ok { // The entries follow as they are, because JSON would cost most of the time.
		text = append(append(text, '\n'), a.Entries...)
	}
	if e.key == nil {
		return append([]byte{plain}, text...)
	}
	return e.key.Seal([]byte{sealed}, nil, text, request)
}

// unwrap decodes what wrap has returned with the same key.
func (e envelope) unwrap(data, request []byte, message any) (err error) {
	switch {
	case len(data) == 0 || data[0] > sealed:
		return errors.New("the body of EXCHANGE_DEFINITIONS is malformed")
	case (data[0] == sealed) != (e.key != nil):
		return errOtherKey
	}
	if data = data[1:]; e.key != nil {
		if data, err = e.key.Open(nil, nil, data, request); err != nil {
			return errOtherKey
		}
	}
	if a, ok := message.(*answer); ok {
		data, a.Entries, _ = bytes.Cut(data, []byte("\n"))
	}
	if err := json.Unmarshal(data, message); err != nil {
		return fmt.Errorf("the body of EXCHANGE_DEFINITIONS is malformed: %w", err)
	}
	return nil
}
