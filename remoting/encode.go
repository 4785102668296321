package remoting

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// No frame leaves that its peer would refuse or read differently.
//
// A peer that cannot parse a frame closes the connection. Between servers many clients share that
// connection, and their unanswered sends would be repeated. A peer that parses a frame differently
// carries out a request that nobody has judged. A check of what a client has sent cannot prevent
// either, because each hop adds fields and may change the encoding. So the encoder checks what it
// has written, and the one request or reply fails with ErrTooLarge.

const (
	// maxKeyBytes bounds the name of an ext field. Its size is an int16 in a binary header. JSON has
	// the same bound, so that it does not matter which header a hop uses.
	maxKeyBytes = math.MaxInt16
	// maxHeadBytes bounds a header. Its size has 24 bits, however large a frame may be.
	maxHeadBytes = 1<<24 - 1
	// prefixBytes precede the header: the length of the frame, and the header's encoding and size.
	prefixBytes = 8
	// noEncoding is a serialize type that every parser refuses.
	noEncoding = 0xFF
)

// AppendCommand appends a whole frame: header c (Code, Flag, Opaque, Remark, Enc), the fields of h,
// which may be nil, and body. If the header cannot hold the fields, Parse and every peer refuse the
// frame. It is never read as another command.
func AppendCommand(dst []byte, c *Command, h header.Appender, body []byte) []byte {
	w := header.Writer{Buf: dst}
	if err := appendHead(&w, c, h, len(body)); err != nil {
		w.Buf[len(dst)+4] = noEncoding
	}
	return append(w.Buf, body...)
}

// appendHead appends the prefix and the header of a frame whose body of bodyLen bytes follows. After
// an error those bytes must not be sent.
func appendHead(w *header.Writer, c *Command, h header.Appender, bodyLen int) error {
	start := len(w.Buf)
	w.Reset(append(w.Buf, make([]byte, prefixBytes)...), c.Enc)
	if c.Enc == header.JSON {
		appendJSONHead(w, c, h)
	} else {
		appendBinaryHead(w, c, h)
	}
	size := len(w.Buf) - start - prefixBytes
	binary.BigEndian.PutUint32(w.Buf[start:], uint32(4+size+bodyLen))
	binary.BigEndian.PutUint32(w.Buf[start+4:], uint32(c.Enc)<<24|uint32(size))

	switch fields, longestKey, _ := w.Written(); {
	case fields > maxExtFields:
		return fmt.Errorf("%w: %d header fields, and the limit is %d", ErrTooLarge, fields, maxExtFields)
	case longestKey > maxKeyBytes:
		return fmt.Errorf("%w: a field name of %d bytes, and the limit is %d", ErrTooLarge, longestKey, maxKeyBytes)
	case size > maxHeadBytes:
		return fmt.Errorf("%w: a header of %d bytes, and the limit is %d", ErrTooLarge, size, maxHeadBytes)
	}
	return nil
}

// appendReadableHead is appendHead for the peer of the connection. It may change cmd.Enc.
//
// Each encoding loses something. A binary header has 16 bits for the code, and JSON replaces the bytes
// that are not UTF-8. Every server reads both, so a request to one takes the encoding that holds it. A
// client gets the encoding that it speaks, and reads such bytes as U+FFFD in either, as Java does.
func (c *Conn) appendReadableHead(w *header.Writer, cmd *Command, h header.Appender, bodyLen int) error {
	start := len(w.Buf)
	if cmd.Enc == header.Binary && !fitsBinary(cmd) {
		cmd.Enc = header.JSON
	}
	err := appendHead(w, cmd, h, bodyLen)
	if _, _, replaced := w.Written(); replaced && c.dials && !cmd.IsResponse() {
		if !fitsBinary(cmd) {
			return fmt.Errorf("%w: no header holds both the code %d and bytes that are not UTF-8",
				ErrTooLarge, cmd.Code)
		}
		w.Buf = w.Buf[:start]
		cmd.Enc = header.Binary
		err = appendHead(w, cmd, h, bodyLen)
	}
	if err != nil {
		return err
	}
	if size := len(w.Buf) - start + bodyLen; size > MaxFrame && size > c.maxFrameOut() {
		return fmt.Errorf("%w: %d bytes, and the limit is %d", ErrTooLarge, size, c.maxFrameOut())
	}
	return nil
}

// fitsBinary reports whether a peer that reads a binary header gets the code of cmd.
func fitsBinary(cmd *Command) bool {
	short := int16(cmd.Code)
	if int32(short) == cmd.Code {
		return true
	}
	return !cmd.IsResponse() && code.FromBinary(short) == code.Request(cmd.Code)
}

// maxFrameOut returns the size of the largest frame that the peer reads. It is at least MaxFrame.
func (c *Conn) maxFrameOut() int {
	switch {
	case c.peerMaxFrame != nil:
		return min(max(c.peerMaxFrame(c), MaxFrame), LargestFrame)
	case c.maxFrame == nil:
		return MaxFrame
	}
	// A server does not follow its setting, which may have been higher when a message was stored.
	return LargestFrame
}

// LimitFrames tells the client the size of the largest frame that the server of a connection reads.
// A larger request then fails with ErrTooLarge, where Apache's server would close the connection. Every
// server reads MaxFrame bytes, so only larger frames cause a call of limit. It must not use the
// connection, apart from its Data. Call LimitFrames before the first request.
func (cl *Client) LimitFrames(limit func(*Conn) int) { cl.peerMaxFrame = limit }
