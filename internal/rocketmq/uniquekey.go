package rocketmq

import (
	"math/rand/v2"
	"strconv"
	"sync/atomic"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/header"
)

// The master finds the first copy of a repeated send by the unique keys of its messages, which a client may have
// left out. A server that may repeat such a send therefore draws a KeyPrefix, and states it with every attempt.

// KeyPrefixField has the KeyPrefix of a send, in decimal.
const KeyPrefixField = HopField + "Key"

// KeyPrefix is the first half of the unique keys that one source gives. The zero value is none.
type KeyPrefix uint64

// NewKeyPrefix draws a prefix.
func NewKeyPrefix() KeyPrefix { return KeyPrefix(rand.Uint64() | 1) }

// ParseKeyPrefix reads a KeyPrefixField. A malformed one is none.
func ParseKeyPrefix(text []byte) KeyPrefix {
	n, err := strconv.ParseUint(string(text), 10, 64)
	if err != nil {
		return 0
	}
	return KeyPrefix(n)
}

// Mark adds the KeyPrefixField to the header of a send, unless there is no prefix.
func (p KeyPrefix) Mark(h header.Appender) header.Appender {
	if p == 0 {
		return h
	}
	return WithFields(h, KeyPrefixField, strconv.FormatUint(uint64(p), 10))
}

// appendKey appends 32 upper-case hex digits, the form that clients generate.
func (p KeyPrefix) appendKey(dst []byte, n uint64) []byte {
	for _, word := range [...]uint64{uint64(p), n} {
		for shift := 60; shift >= 0; shift -= 4 {
			dst = append(dst, "0123456789ABCDEF"[word>>shift&0xF])
		}
	}
	return dst
}

// Keyed returns a copy of the properties of a send's message, with the key for its index in the send, and that key.
func (p KeyPrefix) Keyed(properties message.Props, index int) (_ message.Props, key []byte) {
	key = p.appendKey(nil, uint64(index))
	return append(message.AppendProp(nil, message.PropUniqueKey, key), properties...), key
}

// KeyGenerator makes unique keys. It is safe for concurrent use.
type KeyGenerator struct {
	prefix  KeyPrefix
	counter atomic.Uint64
}

// NewKeyGenerator returns a generator whose keys differ from those of all others.
func NewKeyGenerator() *KeyGenerator { return &KeyGenerator{prefix: NewKeyPrefix()} }

// AppendNext appends a new key.
func (g *KeyGenerator) AppendNext(dst []byte) []byte {
	return g.prefix.appendKey(dst, g.counter.Add(1))
}
