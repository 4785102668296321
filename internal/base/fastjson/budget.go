package fastjson

import (
	"encoding/json"
	"errors"
	"reflect"
	"sync/atomic"
)

// MaxDecoded is the most memory that Unmarshal lets a document take, in bytes. A heartbeat with
// 10,000 consumer groups needs a quarter of it.
const MaxDecoded = 32 << 20

const (
	// growth and slack give the memory that a shorter document may take. Honest ones need at most 10
	// bytes for a byte of text, and "[{},{},…]" would need 40.
	growth, slack = 16, 64 << 10
	// trustedGrowth leaves room for objects that are decoded into maps.
	trustedGrowth = 64
)

// Bound returns the most memory that Unmarshal lets a document of so many bytes take.
func Bound(textBytes int) int { return min(growth*textBytes+slack, MaxDecoded) }

var errExpands = errors.New("the document expands too much")

// Budget is the memory that one document may take, or several together.
type Budget struct{ left atomic.Int64 }

// NewBudget returns a budget of so many bytes.
func NewBudget(bytes int64) *Budget {
	b := new(Budget)
	b.left.Store(bytes)
	return b
}

// Charge takes bytes before they are allocated. After one failure, every charge fails.
func (b *Budget) Charge(bytes int) error {
	if b.left.Add(-int64(bytes)) < 0 {
		return errExpands
	}
	return nil
}

// Unmarshal is like the function Unmarshal, but takes the memory from b.
func (b *Budget) Unmarshal(data []byte, v any) error { return b.decode(data, v, manner{isLoose: true}) }

const (
	// mapBytes is the memory of an empty map. Its first entry allocates groupSlots slots.
	mapBytes, groupSlots = 48, 8
)

// entryBytes returns the memory that a map of n entries needs for another one. A map that has just
// grown is less than half full.
func entryBytes(t reflect.Type, n int) int {
	slot := int(t.Key().Size()+t.Elem().Size()) + 1
	switch {
	case n == 0:
		return groupSlots * slot
	case n < groupSlots/2:
		return 0
	}
	return 2 * slot
}

// stringBytes returns the memory of a string's text.
func stringBytes(text string) int { return (len(text) + 7) &^ 7 }

// UnmarshalStandard is json.Unmarshal for a document from the network. It first refuses one that
// could take more memory than Bound, if its elements are structs of ordinary size.
func UnmarshalStandard(data []byte, v any) error {
	const elementBytes, memberBytes = 256, 48 // A list that grows by copying has each element twice.
	// That is too much for a number, so a few thousand elements are always allowed.
	budget := NewBudget(int64(max(Bound(len(data))-len(data), 4096*elementBytes)))
	var inArray uint64 // It has a bit for each open bracket, and the innermost is the lowest.
	for s, depth := (scanner{data: data}), 0; s.pos < len(data); s.pos++ {
		switch c := data[s.pos]; c {
		case '"':
			if _, err := s.skipQuoted(); err != nil {
				return err
			}
			s.pos--
			continue
		case '[', '{':
			depth++
			inArray <<= 1
			if c == '[' {
				inArray |= 1
			}
		case ']', '}':
			depth--
			inArray >>= 1
			continue
		case ',':
		default:
			continue
		}
		cost := memberBytes
		if inArray&1 == 1 {
			cost = elementBytes
		}
		if depth > maxDepth {
			return s.fail("nested deeper than %d", maxDepth)
		}
		if err := budget.Charge(cost); err != nil {
			return s.fail("%v", err)
		}
	}
	return json.Unmarshal(data, v)
}
