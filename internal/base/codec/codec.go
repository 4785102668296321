// Package codec reads and writes the varints of Castor's own stored formats.
package codec

import (
	"encoding/binary"
	"fmt"
)

// AppendInts appends signed varints.
func AppendInts(dst []byte, values ...int64) []byte {
	for _, v := range values {
		dst = binary.AppendVarint(dst, v)
	}
	return dst
}

// AppendString appends a string after its length, as a signed varint.
func AppendString(dst []byte, s string) []byte { return append(AppendInts(dst, int64(len(s))), s...) }

// Reader takes fields from the front of its data. It keeps its first error, and is empty afterwards,
// so that every later read returns zero.
type Reader struct {
	data           []byte
	malformed, err error
}

// NewReader returns a reader whose errors wrap malformed.
func NewReader(data []byte, malformed error) Reader { return Reader{data: data, malformed: malformed} }

// Len returns the number of unread bytes.
func (r *Reader) Len() int { return len(r.data) }

// Err returns the first error.
func (r *Reader) Err() error { return r.err }

// Finish returns the first error. Unread bytes are an error too.
func (r *Reader) Finish() error {
	r.Require(len(r.data) == 0, "length")
	return r.err
}

// Require makes the reader fail unless ok is true, and reports whether it has no error.
func (r *Reader) Require(ok bool, field string) bool {
	if !ok && r.err == nil {
		r.data = nil
		r.err = fmt.Errorf("%w: this stored or received binary record is rejected: invalid %s", r.malformed, field)
	}
	return r.err == nil
}

// Uint reads an unsigned varint.
func (r *Reader) Uint() uint64 {
	v, n := binary.Uvarint(r.data)
	if !r.Require(n > 0, "number") {
		return 0
	}
	r.data = r.data[n:]
	return v
}

// Int reads a signed varint.
func (r *Reader) Int() int64 {
	u := r.Uint()
	return int64(u>>1) ^ -int64(u&1)
}

// UpTo reads a signed varint from 0 to limit.
func (r *Reader) UpTo(limit int64) int64 {
	if v := r.Int(); r.Require(v >= 0 && v <= limit, "range of a number") {
		return v
	}
	return 0
}

// Count reads a number of elements that take at least one byte each.
func (r *Reader) Count() int {
	if n := r.Int(); r.Require(n >= 0 && n <= int64(len(r.data)), "count") {
		return int(n)
	}
	return 0
}

// Bytes reads n bytes. The result aliases the data.
func (r *Reader) Bytes(n uint64) (b []byte) {
	if r.Require(n <= uint64(len(r.data)), "length of a text") {
		b = r.data[:n:n]
		r.data = r.data[n:]
	}
	return b
}

// Text reads what AppendString wrote.
func (r *Reader) Text() string { return string(r.Bytes(uint64(r.Int()))) }
