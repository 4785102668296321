package lease

import (
	"encoding/binary"
	"errors"

	"github.com/castor-mq/castor/internal/base/codec"
)

var errMalformed = errors.New("cannot load the broker's record of unacknowledged POP messages: malformed POP state")

// coder either appends values to data or reads them from in, so that one function defines both
// directions of a format.
type coder struct {
	data     []byte
	in       codec.Reader
	decoding bool
}

func newDecoder(data []byte) coder {
	return coder{in: codec.NewReader(data, errMalformed), decoding: true}
}

// unsigned writes and returns v, or returns the value read.
func (c *coder) unsigned(v uint64) uint64 {
	if c.decoding {
		return c.in.Uint()
	}
	c.data = binary.AppendUvarint(c.data, v)
	return v
}

// ints codes zigzag varints.
func (c *coder) ints(values ...*int64) {
	for _, v := range values {
		u := c.unsigned(uint64(*v<<1 ^ *v>>63))
		*v = int64(u>>1) ^ -int64(u&1)
	}
}

func (c *coder) bitmap(v *uint64) {
	*v = c.unsigned(*v)
	c.in.Require(*v != 0 || !c.decoding, "bitmap")
}

func (c *coder) flag(v *bool) { c.flags(v) }

// flags codes one number, whose lowest bit is the first value.
func (c *coder) flags(values ...*bool) {
	var u uint64
	for i, v := range values {
		if *v {
			u |= 1 << i
		}
	}
	u = c.unsigned(u)
	for i, v := range values {
		*v = u&(1<<i) != 0
	}
}

// length codes a number of elements, each of which takes at least one byte.
func (c *coder) length(n int) int {
	u := c.unsigned(uint64(n))
	if c.decoding && !c.in.Require(u <= uint64(c.in.Len()), "count") {
		return 0
	}
	return int(u)
}

func (c *coder) text(s *string) {
	if n := c.length(len(*s)); c.decoding {
		*s = string(c.in.Bytes(uint64(n)))
	} else {
		c.data = append(c.data, *s...)
	}
}

// codeList codes a list, which must be empty before decoding.
func codeList[T any](c *coder, list *[]T, element func(*T)) {
	if n := c.length(len(*list)); c.decoding {
		*list = append(*list, make([]T, n)...)
	}
	for i := range *list {
		element(&(*list)[i])
	}
}
