package offset

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"

	"github.com/castor-mq/castor/broker/internal/metadata/meta"
)

const (
	// filterBytes keeps the note of the longest topic name within the flat cost of a row. A larger note would
	// outlast its topic, and count against the limits of all users.
	filterBytes = 84
	bitsPerName = 4
)

// groupFilter is a Bloom filter of the names of consumer groups. With 50 names, it matches one other in 200.
type groupFilter [filterBytes]byte

func bitsOf(group string) (bits [bitsPerName]uint16) {
	sum := sha256.Sum256(append(make([]byte, 0, meta.MaxNameLen), group...)) // The copy stays on the stack.
	for i := range bits {
		bits[i] = binary.BigEndian.Uint16(sum[2*i:]) % (8 * filterBytes)
	}
	return bits
}

func (f *groupFilter) add(group string) {
	for _, bit := range bitsOf(group) {
		f[bit/8] |= 1 << (bit % 8)
	}
}

func (f *groupFilter) mayHave(group string) bool {
	with := *f
	with.add(group)
	return with == *f
}

// MarshalText implements encoding.TextMarshaler.
func (f *groupFilter) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, f[:]), nil
}

// parseGroupFilter reads the JSON of a filter. It does not allocate.
func parseGroupFilter(text string) (f groupFilter, ok bool) {
	text = strings.Trim(text, `"`)
	if len(text) != base64.StdEncoding.EncodedLen(filterBytes) {
		return f, false
	}
	n, err := base64.StdEncoding.Decode(f[:], []byte(text))
	return f, err == nil && n == filterBytes
}
