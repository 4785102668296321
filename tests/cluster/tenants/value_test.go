package tenants

import (
	"bytes"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/castor-mq/castor/message"
)

// form says how a value is written.
type form int

const (
	asText form = iota
	asNumber
	asBool
	asTime // It is a number of milliseconds, which gRPC writes as seconds and nanoseconds.
	asObject
	asList
	asTable      // Its items are keys and values in turn.
	asProperties // Its items are the properties of a message.
	asBatch      // Its items are objects of a body and properties.
)

// shape describes a header, a body, a form of the console, a message of gRPC, or a part of one.
type shape struct {
	name     string
	alias    string
	form     form
	role     role
	tag      protowire.Number
	optional bool
	oneOf    string   // Of the fields that share it, a message has one.
	choices  []string // They are the values of an enumeration.
	fields   []*shape // A list has one, and a table has two.
}

// value is a drawn instance of a shape.
type value struct {
	*shape
	text  string
	items []*value
	// length is 0 for a text that is written as it is. Any other text is continued with a number that is
	// new each time, and then padded to this length.
	length int
	// isMarked puts labelMark before that number.
	isMarked bool
	// repeats is the number of further times that the items of a list or a batch are written.
	repeats int
	// empties is the number of empty things that follow the items of a list.
	empties int
}

// serials numbers the texts that must be new.
var serials atomic.Int64

// flat returns the value as the text of a header field, or as a body that is not JSON.
func (v *value) flat() string {
	var text []byte
	switch {
	case v.form == asProperties:
		for _, p := range v.items {
			text = message.AppendProp(text, p.name, p.flat())
		}
	case v.form == asBatch:
		for item := range v.written() {
			text = message.AppendBatchItem(text, 0, []byte(item.items[0].flat()), message.Props(item.items[1].flat()))
		}
	case v.form >= asObject:
		text = v.appendJSON(nil)
	case v.length > 0:
		fresh := v.text + "-"
		if v.isMarked {
			fresh += labelMark
		}
		fresh += strconv.FormatInt(serials.Add(1), 36)
		return fresh + strings.Repeat("x", max(0, v.length-len(fresh)))
	default:
		return v.text
	}
	return string(text)
}

// written yields the items with their repetitions.
func (v *value) written() iter.Seq[*value] {
	return func(yield func(*value) bool) {
		for i := range len(v.items) * (v.repeats + 1) {
			if !yield(v.items[i%len(v.items)]) {
				return
			}
		}
	}
}

func (v *value) appendJSON(dst []byte) []byte {
	switch v.form {
	case asNumber, asBool:
		return append(dst, v.text...)
	case asList:
		dst = append(dst, '[')
		for item := range v.written() {
			dst = append(item.appendJSON(dst), ',')
		}
		dst = append(dst, strings.Repeat(v.fields[0].emptyJSON()+",", v.empties)...)
		return closeJSON(dst, ']')
	case asObject:
		dst = append(dst, '{')
		for _, item := range v.items {
			dst = append(appendQuoted(dst, item.name), ':')
			dst = append(item.appendJSON(dst), ',')
		}
		return closeJSON(dst, '}')
	case asTable:
		dst = append(dst, '{')
		for i, item := range v.items {
			dst = append(item.appendJSON(dst), ":,"[i%2])
		}
		return closeJSON(dst, '}')
	}
	return appendQuoted(dst, v.flat())
}

// emptyJSON returns the shortest value of a shape.
func (s *shape) emptyJSON() string {
	switch s.form {
	case asObject, asTable:
		return "{}"
	case asList:
		return "[]"
	case asText:
		return `""`
	}
	return "0"
}

// closeJSON ends a list or an object, and removes the comma after its last item.
func closeJSON(dst []byte, bracket byte) []byte {
	if dst[len(dst)-1] == ',' {
		dst = dst[:len(dst)-1]
	}
	return append(dst, bracket)
}

// appendQuoted writes a JSON string. Unlike a library, it lets bytes pass that are not UTF-8.
func appendQuoted(dst []byte, text string) []byte {
	dst = append(dst, '"')
	start := 0
	for i := range len(text) {
		if c := text[i]; c < ' ' || c == '"' || c == '\\' {
			dst = fmt.Appendf(append(dst, text[start:i]...), `\u%04x`, c)
			start = i + 1
		}
	}
	return append(append(dst, text[start:]...), '"')
}

// appendProto writes the fields of an object as protocol buffers.
func (v *value) appendProto(dst []byte) []byte {
	for item := range v.written() {
		number, _ := strconv.ParseInt(item.text, 10, 64) // Any other text counts as 0.
		switch item.form {
		case asList:
			dst = item.appendProto(dst)
			if item.empties > 0 {
				dst = append(dst, bytes.Repeat(appendProtoBytes(nil, item.fields[0].tag, nil), item.empties)...)
			}
		case asObject:
			dst = appendProtoBytes(dst, item.tag, item.appendProto(nil))
		case asTime:
			seconds := appendProtoNumber(nil, 1, number/1000)
			dst = appendProtoBytes(dst, item.tag, appendProtoNumber(seconds, 2, number%1000*1e6))
		case asNumber:
			dst = appendProtoNumber(dst, item.tag, number)
		case asBool:
			dst = appendProtoNumber(dst, item.tag, int64(protowire.EncodeBool(item.text == "true")))
		default:
			dst = appendProtoBytes(dst, item.tag, []byte(item.flat()))
		}
	}
	return dst
}

func appendProtoNumber(dst []byte, tag protowire.Number, number int64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, tag, protowire.VarintType), uint64(number))
}

func appendProtoBytes(dst []byte, tag protowire.Number, data []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, tag, protowire.BytesType), data)
}

// parts returns a value and all that it contains. A nil value has no parts.
func (v *value) parts() []*value {
	if v == nil {
		return nil
	}
	all := []*value{v}
	for _, item := range v.items {
		all = append(all, item.parts()...)
	}
	return all
}

// size estimates the number of bytes. A nil value has none.
func (v *value) size() (n int) {
	if v == nil {
		return 0
	}
	for _, item := range v.items {
		n += item.size()
	}
	return len(v.name) + max(len(v.text), v.length) + n*(v.repeats+1) + len("{},")*v.empties
}

// hasLooseItems reports whether the value has items, and they do not come in pairs.
func (v *value) hasLooseItems() bool {
	return len(v.items) > 0 && v.form != asTable && v.shape != batchShape.fields[0]
}

func (v *value) clone() *value {
	if v == nil {
		return nil
	}
	c := *v
	c.items = nil
	for _, item := range v.items {
		c.items = append(c.items, item.clone())
	}
	return &c
}

// String abbreviates the value for a report.
func (v *value) String() string {
	const mostItems = 40
	switch {
	case v == nil:
		return "none"
	case v.length > 0:
		return fmt.Sprintf("%s+(new, %d bytes)", abbreviate(v.text), v.length)
	case v.form < asObject:
		return abbreviate(v.text)
	}
	var words []string
	for _, item := range v.items[:min(len(v.items), mostItems)] {
		words = append(words, strings.Trim(abbreviate(item.name), `"`)+"="+item.String())
	}
	if count := len(v.items)*(v.repeats+1) + v.empties; count > len(words) {
		words = append(words, fmt.Sprintf("(%d in all)", count))
	}
	return "{" + strings.Join(words, " ") + "}"
}

func abbreviate(text string) string {
	const mostBytes = 100
	if len(text) > mostBytes {
		return fmt.Sprintf("%q(%d bytes)", text[:mostBytes], len(text))
	}
	return strconv.Quote(text)
}
