package content

import (
	"errors"
	"fmt"
	"io"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// protobuf prints a body by its field numbers, as protoc --decode_raw does. It reports whether the
// body has Protobuf's wire format.
func (p *printer) protobuf(b Body) bool {
	fields := wholeFields(b)
	p.fields(fields, 0)
	return len(fields) > 0
}

// wholeFields returns the body without a field that was cut off, or nil if it is not Protobuf.
func wholeFields(b Body) []byte {
	for end := 0; end < len(b.Data); {
		number, _, size := protowire.ConsumeField(b.Data[end:])
		if !b.Whole && errors.Is(protowire.ParseError(size), io.ErrUnexpectedEOF) {
			return b.Data[:end]
		}
		if size < 0 || !number.IsValid() {
			return nil
		}
		end += size
	}
	return b.Data
}

// fields prints a result of wholeFields. The wire format has no types, so a number that has two
// likely readings gets both.
func (p *printer) fields(data []byte, depth int) {
	for len(data) > 0 && !p.full {
		number, kind, size := protowire.ConsumeTag(data)
		data = data[size:]
		p.newLine(depth)
		p.write(fmt.Sprint(number))
		switch kind {
		case protowire.VarintType:
			v, _ := protowire.ConsumeVarint(data)
			p.write(fmt.Sprint(": ", v))
			if int64(v) < 0 {
				p.write(fmt.Sprintf("  # int64 %d", int64(v)))
			}
		case protowire.Fixed32Type:
			v, _ := protowire.ConsumeFixed32(data)
			p.write(fmt.Sprintf(": %d  # float %g", v, math.Float32frombits(v)))
		case protowire.Fixed64Type:
			v, _ := protowire.ConsumeFixed64(data)
			p.write(fmt.Sprintf(": %d  # double %g", v, math.Float64frombits(v)))
		case protowire.StartGroupType:
			v, _ := protowire.ConsumeGroup(number, data)
			p.nested(v, depth)
		default:
			v, _ := protowire.ConsumeBytes(data)
			p.delimited(v, depth)
		}
		data = data[protowire.ConsumeFieldValue(number, kind, data):]
	}
}

// delimited prints a string, a message or bytes. Many short strings are valid messages too, so text
// is preferred. A leading line feed, however, is more likely the tag of field 1.
func (p *printer) delimited(data []byte, depth int) {
	b := Body{Data: data, Whole: true}
	isMessage := len(wholeFields(b)) > 0
	beginsWithField := isMessage && data[0] == '\n'
	head := data[:min(len(data), MaxShownBytes)]
	switch {
	case b.IsText() && !beginsWithField:
		p.write(fmt.Sprintf(": %q", head))
	case isMessage:
		p.nested(data, depth)
	default:
		p.write(fmt.Sprintf(": <% x>", head))
	}
}

func (p *printer) nested(data []byte, depth int) {
	if depth+1 == MaxShownDepth {
		p.tooDeep = true
		p.write(" {…}")
		return
	}
	p.write(" {")
	p.fields(data, depth+1)
	p.newLine(depth)
	p.write("}")
}
