package rocketmq

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"sync/atomic"

	"github.com/castor-mq/castor/message"
)

// The master finds the first copy of a repeated send by its unique key, and gives one to a message that has none. A
// server that may repeat such a send therefore chooses that key itself, and states it with every attempt.

// UniqueKeyField has the unique key for a single message whose client has set none.
const UniqueKeyField = HopField + "Key"

const (
	keyDigits = "0123456789ABCDEF"
	keyLen    = 32
)

// KeyGenerator makes unique keys. It is safe for concurrent use.
type KeyGenerator struct {
	prefix  uint64
	counter atomic.Uint64
}

// NewKeyGenerator returns a generator whose keys differ from those of all others.
func NewKeyGenerator() *KeyGenerator { return &KeyGenerator{prefix: rand.Uint64()} }

// AppendNext appends 32 upper-case hex digits, the form that clients generate.
func (g *KeyGenerator) AppendNext(dst []byte) []byte {
	for _, word := range [...]uint64{g.prefix, g.counter.Add(1)} {
		for shift := 60; shift >= 0; shift -= 4 {
			dst = append(dst, keyDigits[word>>shift&0xF])
		}
	}
	return dst
}

// NewUniqueKey returns a key for UniqueKeyField.
func NewUniqueKey() string { return string(NewKeyGenerator().AppendNext(nil)) }

// LacksUniqueKey reports whether the properties of a send surely have no unique key. It does not allocate.
func LacksUniqueKey(properties []byte) bool {
	return !bytes.Contains(properties, []byte(message.PropUniqueKey))
}

// WithUniqueKey adds the value of a UniqueKeyField to properties that lack a key. It ignores any other text,
// because no signature covers that field.
func WithUniqueKey(properties, key string) string {
	isKey := len(key) == keyLen && strings.Trim(key, keyDigits) == ""
	if !isKey || !LacksUniqueKey([]byte(properties)) {
		return properties
	}
	return string(message.AppendProp(nil, message.PropUniqueKey, key)) + properties
}
