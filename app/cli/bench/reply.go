package bench

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// sendReply is a parsed reply to a send. Queue and offset are set only on success.
type sendReply struct {
	opaque int32
	code   code.Response
	remark string
	queue  int32
	offset int64
}

// Errors of the reply reader; each ends the load.
var (
	errNoReply = errors.New("the broker sent a request instead of a reply")
	errReply   = errors.New("malformed reply from the broker")
)

// field is a value in a reply's header that differs from reply to reply.
type field byte

const (
	fieldEnd field = iota // the text up to the end
	fieldOpaque
	fieldQueue
	fieldOffset
	fieldMsgID
	fieldTransactionID
)

// replyParser parses replies to sends. A broker's successful replies differ in only a few values,
// so it builds a pattern from one and matches later ones against it. Other replies go through the
// general parser.
type replyParser struct {
	parts []patternPart
	cmd   remoting.Command
	batch int  // as in sendLoad
	bare  bool // as in sendLoad
}

// patternPart is literal text and the value that follows it.
type patternPart struct {
	text  []byte
	value field
}

// parse reads one frame without its four length bytes.
func (f *replyParser) parse(frame []byte) (sendReply, error) {
	if len(frame) > 4 && int(binary.BigEndian.Uint32(frame)) == len(frame)-4 { // JSON and no body
		if r, ok := f.match(frame[4:]); ok {
			return r, nil
		}
	}
	if err := f.cmd.Parse(frame); err != nil {
		return sendReply{}, err
	}
	if !f.cmd.IsResponse() {
		return sendReply{}, errNoReply
	}
	r := sendReply{opaque: f.cmd.Opaque, code: code.Response(f.cmd.Code), remark: string(f.cmd.Remark)}
	if r.code != code.Success || f.bare {
		return r, nil
	}
	var h header.SendMessageResponse
	if err := f.cmd.Decode(&h); err != nil {
		return r, fmt.Errorf("%w: %w", errReply, err)
	}
	if !f.hasMsgIDs([]byte(h.MsgID)) {
		return r, fmt.Errorf("%w: message id %q", errReply, h.MsgID)
	}
	r.queue, r.offset = h.QueueID, h.QueueOffset
	if r.offset < 0 {
		return r, fmt.Errorf("%w: queue offset %d", errReply, r.offset)
	}
	f.buildPattern(frame[4:], &h)
	return r, nil
}

// match parses a header that fits the pattern.
func (f *replyParser) match(b []byte) (r sendReply, ok bool) {
	for _, p := range f.parts {
		if !bytes.HasPrefix(b, p.text) {
			return r, false
		}
		b = b[len(p.text):]
		var n int
		switch p.value {
		case fieldEnd:
			return r, len(b) == 0
		case fieldOpaque:
			r.opaque, n = int32Prefix(b)
		case fieldQueue:
			r.queue, n = int32Prefix(b)
		case fieldOffset:
			r.offset, n = intPrefix(b)
		case fieldMsgID:
			if n = bytes.IndexByte(b, '"'); n < 0 || !f.hasMsgIDs(b[:n]) {
				return r, false
			}
		case fieldTransactionID:
			n = bytes.IndexByte(b, '"')
		}
		if n <= 0 {
			return r, false
		}
		b = b[n:]
	}
	return r, false
}

// buildPattern derives the pattern from a parsed header. It leaves the pattern empty if a required
// value is not found in the text.
func (f *replyParser) buildPattern(text []byte, h *header.SendMessageResponse) {
	f.parts = f.parts[:0]
	if f.cmd.Enc != header.JSON || len(f.cmd.Body) > 0 {
		return
	}
	type span struct {
		at, size int
		value    field
	}
	var spans []span
	for _, v := range []struct {
		value        field
		before, text string
		optional     bool
	}{
		{fieldOpaque, `"opaque":`, strconv.Itoa(int(f.cmd.Opaque)), false},
		{fieldQueue, `"queueId":"`, strconv.Itoa(int(h.QueueID)), false},
		{fieldOffset, `"queueOffset":"`, strconv.FormatInt(h.QueueOffset, 10), false},
		{fieldMsgID, `"msgId":"`, h.MsgID, false},
		{fieldTransactionID, `"transactionId":"`, h.TransactionID, true},
	} {
		i := bytes.Index(text, []byte(v.before+v.text))
		switch {
		case i >= 0 && v.text != "":
			spans = append(spans, span{i + len(v.before), len(v.text), v.value})
		case !v.optional:
			return
		}
	}
	for done := 0; ; {
		next := span{at: len(text)}
		for _, p := range spans {
			if p.at >= done && p.at < next.at {
				next = p
			}
		}
		f.parts = append(f.parts, patternPart{text: bytes.Clone(text[done:next.at]), value: next.value})
		if next.value == fieldEnd {
			return
		}
		done = next.at + next.size
	}
}

// hasMsgIDs reports whether b has one id for each message of a request, with commas between them.
func (f *replyParser) hasMsgIDs(b []byte) bool {
	for range f.batch - 1 {
		id, rest, _ := bytes.Cut(b, []byte{','})
		if !isMsgID(id) {
			return false
		}
		b = rest
	}
	return isMsgID(b)
}

// isMsgID reports whether b is an offset message id: host and log offset in 32 (IPv4) or 56 (IPv6)
// upper-case hex digits.
func isMsgID(b []byte) bool {
	if len(b) != 32 && len(b) != 56 {
		return false
	}
	for _, c := range b {
		if c-'0' > 9 && c-'A' > 5 {
			return false
		}
	}
	return true
}

func int32Prefix(b []byte) (int32, int) {
	v, n := intPrefix(b)
	if v > opaqueMax {
		return 0, 0
	}
	return int32(v), n
}

// intPrefix parses the leading digits of b and returns their count, or 0 for more than 18.
func intPrefix(b []byte) (v int64, n int) {
	for n < len(b) && b[n]-'0' <= 9 {
		v = v*10 + int64(b[n]-'0')
		n++
	}
	if n > 18 {
		return 0, 0
	}
	return v, n
}
