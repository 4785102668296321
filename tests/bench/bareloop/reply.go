//go:build linux

package main

import (
	"bytes"
	"encoding/binary"
	"errors"
)

var errNoOpaque = errors.New("a request has no JSON header with an opaque")

// success is a reply with the code 0 and no fields. Its header is binary (Java: RocketMQSerializable),
// because that is the shortest to write and to read.
var success = [29]byte{
	3:  25, // the length of the frame
	4:  1,  // the encoding of the header
	7:  21, // the length of the header
	20: 1,  // the flag of a reply
}

// opaqueAt is the position of the opaque in success.
const opaqueAt = 13

// appendReplies appends a reply for each whole request in data, and returns their size in data.
func appendReplies(replies, data []byte) (_ []byte, whole int, _ error) {
	for rest := data; len(rest) >= lengthBytes; rest = data[whole:] {
		size := lengthBytes + int(binary.BigEndian.Uint32(rest))
		if size > len(rest) {
			break
		}
		opaque, ok := opaqueOf(rest[lengthBytes:size])
		if !ok {
			return nil, 0, errNoOpaque
		}
		replies = append(replies, success[:]...)
		binary.BigEndian.PutUint32(replies[len(replies)-len(success)+opaqueAt:], opaque)
		whole += size
	}
	return replies, whole, nil
}

// opaqueOf finds the only value of a request that its reply needs. It does not parse the header.
func opaqueOf(frame []byte) (opaque uint32, ok bool) {
	if len(frame) < lengthBytes {
		return 0, false
	}
	size := int(binary.BigEndian.Uint32(frame))
	if size > len(frame)-lengthBytes {
		return 0, false
	}
	// The search begins at a rare letter of the name, which is much faster than at a quote.
	_, digits, _ := bytes.Cut(frame[lengthBytes:lengthBytes+size], []byte(`que":`))
	for _, digit := range digits {
		if digit < '0' || digit > '9' {
			break
		}
		opaque, ok = 10*opaque+uint32(digit-'0'), true
	}
	return opaque, ok
}
