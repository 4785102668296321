package auth

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"encoding/hex"
	"hash"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"
	"unsafe"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/header"
)

const (
	accessKeyField = "AccessKey"
	signatureField = "Signature"
	// maxPooledBytes bounds the buffer that a pooled digest keeps.
	maxPooledBytes = 64 << 10
)

// isForwardingField reports whether a forwarding server adds the field, after the client signed.
func isForwardingField(key []byte) bool {
	return bytes.HasPrefix(key, []byte(rocketmq.HopField)) || string(key) == rocketmq.PollSliceField
}

// isLateField reports whether some clients add the field after signing: the first by Java clients
// up to 4.9.3, the second by the Go client. Forwarding does not preserve the client's version.
func isLateField(key []byte) bool {
	return string(key) == "_UNIQUE_KEY_QUERY" || string(key) == "SecurityToken"
}

type field struct{ key, value []byte }

type fields []field

// AppendFields implements header.Appender.
func (list fields) AppendFields(w *header.Writer) {
	for _, f := range list {
		w.Bytes(string(f.key), f.value)
	}
}

// flatten returns the fields of h as Apache's servers read them, which is as UTF-8. It reports false
// if no header can hold them.
func flatten(h header.Appender) (list fields, ok bool) {
	const usualFields = 20
	list = make(fields, 0, usualFields)
	err := AsReceived(0, h, nil, func(c *remoting.Command) error {
		c.EachExt(func(key, value []byte) bool {
			if !utf8.Valid(value) {
				value = bytes.ToValidUTF8(value, []byte("\uFFFD"))
			}
			list = append(list, field{key, value})
			return true
		})
		return nil
	})
	return list, err == nil
}

// Sign returns h with an access key and a signature, which replace any that it has. It returns h
// itself if no header can hold its fields, so that the request fails when it is encoded.
func (c Credentials) Sign(h header.Appender, body []byte) header.Appender {
	if c.AccessKey == "" {
		return h
	}
	list, ok := flatten(h)
	if !ok {
		return h
	}
	list = slices.DeleteFunc(list, func(f field) bool {
		return string(f.key) == accessKeyField || string(f.key) == signatureField
	})
	list = append(list, field{[]byte(accessKeyField), []byte(c.AccessKey)})
	d := newDigest(c.SecretKey)
	d.fields = make(fields, 0, len(list))
	for _, f := range list {
		d.add(f.key, f.value)
	}
	return append(list, field{[]byte(signatureField), d.sign(body)})
}

// StatedUser returns the access key of a request, which it aliases. It does not check the signature.
func StatedUser(c *remoting.Command) string { return Field(c, accessKeyField) }

// SignGRPC returns the authorization metadata of a gRPC request with the given x-mq-date-time.
func (c Credentials) SignGRPC(dateTime string) string {
	return "MQv2-HMAC-SHA1 Credential=" + c.AccessKey + ", SignedHeaders=x-mq-date-time, Signature=" +
		hex.EncodeToString(newDigest(c.SecretKey).sum([]byte(dateTime), nil))
}

// parseAuthorization reads gRPC's authorization metadata. Missing parts are returned empty.
func parseAuthorization(text string) (accessKey string, signature []byte) {
	_, parameters, _ := strings.Cut(text, " ")
	for parameter := range strings.SplitSeq(parameters, ",") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(parameter), "="); name {
		case "Credential":
			accessKey, _, _ = strings.Cut(value, "/")
		case "Signature":
			if decoded, err := hex.DecodeString(value); err == nil {
				signature = decoded
			}
		}
	}
	return accessKey, signature
}

// Field returns the last ext field with one of the keys, as a header decoder would. The result
// aliases the request.
func Field(c *remoting.Command, keys ...string) (value string) {
	c.EachExt(func(k, v []byte) bool {
		for _, key := range keys {
			if string(k) == key {
				value = unsafe.String(unsafe.SliceData(v), len(v))
			}
		}
		return true
	})
	return value
}

// digest computes signatures with one secret. Its results are valid until its next use.
type digest struct {
	mac    hash.Hash
	fields fields
	order  []uint16
	text   []byte
	raw    [sha1.Size]byte
}

func newDigest(secret string) *digest { return &digest{mac: hmac.New(sha1.New, []byte(secret))} }

func (d *digest) add(key, value []byte) {
	if !isForwardingField(key) {
		d.fields = append(d.fields, field{key, value})
	}
}

// load adds the fields of a request, and returns its signature.
func (d *digest) load(c *remoting.Command) []byte {
	var signature []byte
	c.EachExt(func(key, value []byte) bool {
		if string(key) == signatureField {
			signature = value
		} else {
			d.add(key, value)
		}
		return true
	})
	return signature
}

func (d *digest) sum(head, body []byte) []byte {
	d.mac.Reset()
	d.mac.Write(head)
	d.mac.Write(body)
	return d.mac.Sum(d.raw[:0])
}

// sign returns the signature of the values in the order of their keys, followed by the body.
func (d *digest) sign(body []byte) []byte {
	// A client repeats its order of fields, so the previous permutation is usually still sorted.
	if len(d.order) != len(d.fields) {
		d.order = d.order[:0]
		for i := range d.fields {
			d.order = append(d.order, uint16(i))
		}
	}
	slices.SortStableFunc(d.order, func(a, b uint16) int {
		if order := bytes.Compare(d.fields[a].key, d.fields[b].key); order != 0 {
			return order
		}
		return int(a) - int(b)
	})
	d.text = d.text[:0]
	for _, i := range d.order {
		d.text = append(d.text, d.fields[i].value...)
	}
	d.text = base64.StdEncoding.AppendEncode(d.text[:0], d.sum(d.text, body))
	return d.text
}

// Secret is a user's password. A nil Secret matches no signature.
type Secret struct {
	text    string
	digests sync.Pool
}

// NewSecret returns nil for an empty password.
func NewSecret(password string) *Secret {
	if password == "" {
		return nil
	}
	return &Secret{text: password, digests: sync.Pool{New: func() any { return newDigest(password) }}}
}

// Reveal returns the password.
func (s *Secret) Reveal() string {
	if s == nil {
		return ""
	}
	return s.text
}

// Signed reports whether a remoting request was signed with the secret.
func (s *Secret) Signed(c *remoting.Command) bool {
	if s == nil {
		return false
	}
	d := s.digests.Get().(*digest)
	defer s.release(d)
	signature := d.load(c)
	valid := hmac.Equal(d.sign(c.Body), signature)
	if !valid {
		count := len(d.fields)
		d.fields = slices.DeleteFunc(d.fields, func(f field) bool { return isLateField(f.key) })
		valid = len(d.fields) < count && hmac.Equal(d.sign(c.Body), signature)
	}
	return valid
}

// SignInPlace overwrites the signature in the frame of a request, without allocating.
func (s *Secret) SignInPlace(c *remoting.Command) {
	d := s.digests.Get().(*digest)
	defer s.release(d)
	signature := d.load(c)
	copy(signature, d.sign(c.Body))
}

func (s *Secret) release(d *digest) {
	clear(d.fields)
	d.fields = d.fields[:0]
	if cap(d.text) <= maxPooledBytes {
		s.digests.Put(d)
	}
}

func (s *Secret) signedText(text string, signature []byte) bool {
	if s == nil {
		return false
	}
	d := s.digests.Get().(*digest)
	defer s.digests.Put(d)
	return hmac.Equal(d.sum([]byte(text), nil), signature)
}
