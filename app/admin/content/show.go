package content

import (
	"encoding/hex"
	"strings"
)

// These bound what Show returns. A hex dump shows MaxShownBytes of the body.
const (
	MaxShownBytes = 64 << 10
	MaxShownDepth = 32
)

// Format is a way to show a body.
type Format string

// The formats.
const (
	Text     Format = "text"
	JSON     Format = "json"
	Protobuf Format = "protobuf"
	Hex      Format = "hex"
)

// View is a body as text. It may contain control characters.
type View struct {
	Format           Format
	Text             string
	TooLong, TooDeep bool // Something was left out for this reason.
}

// Show shows a body in the wanted format. If it does not have that format, Show chooses one.
func Show(b Body, wanted Format) View {
	formats := []Format{wanted, JSON, Protobuf}
	if b.IsText() {
		formats = []Format{wanted, JSON, Text}
	}
	head := b.Data[:min(len(b.Data), MaxShownBytes)]
	isCut := !b.Whole || len(head) < len(b.Data)
	for _, format := range formats {
		var p printer
		var ok bool
		switch format {
		case Text:
			return View{Format: Text, Text: strings.ToValidUTF8(string(head), "\uFFFD"), TooLong: isCut}
		case JSON:
			ok = p.json(b)
		case Protobuf:
			ok = p.protobuf(b)
		}
		if ok {
			text := strings.ToValidUTF8(p.out.String(), "")
			return View{Format: format, Text: text, TooLong: p.full || !b.Whole, TooDeep: p.tooDeep}
		}
		if format == Hex {
			break
		}
	}
	return View{Format: Hex, Text: hex.Dump(head), TooLong: isCut}
}

// printer collects indented text, up to MaxShownBytes.
type printer struct {
	out           strings.Builder
	full, tooDeep bool
}

func (p *printer) write(text string) {
	room := MaxShownBytes - p.out.Len()
	p.full = p.full || len(text) > room
	p.out.WriteString(text[:min(len(text), room)])
}

func (p *printer) newLine(depth int) {
	if p.out.Len() > 0 {
		p.write("\n" + strings.Repeat("  ", depth))
	}
}
