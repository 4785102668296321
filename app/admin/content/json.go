package content

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"
	"sync"
)

// newDecoder keeps the digits of numbers, and skips a byte order mark.
func newDecoder(data []byte) *json.Decoder {
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(data, []byte("\uFEFF"))))
	d.UseNumber()
	return d
}

func decodeJSON(data []byte, target any) (ok bool) {
	d := newDecoder(data)
	return d.Decode(target) == nil && isAtEnd(d)
}

func isAtEnd(d *json.Decoder) bool {
	_, err := d.Token()
	return errors.Is(err, io.EOF)
}

// escapes matches a run of JSON's escapes, so that the halves of a surrogate pair stay together.
var escapes = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:\\(?:u....|.))+`) })

// withUnescaped adds to some texts, for each that is JSON with escapes, the spelling that a person would type.
// Python escapes all but ASCII, and Go and Gson escape signs such as &.
func withUnescaped(texts ...string) []string {
	for _, text := range texts {
		if strings.Contains(text, `\`) && decodeJSON([]byte(text), new(json.RawMessage)) {
			texts = append(texts, escapes().ReplaceAllStringFunc(text, func(run string) (plain string) {
				_ = json.Unmarshal([]byte(`"`+run+`"`), &plain) // The whole text is valid.
				return plain
			}))
		}
	}
	return texts
}

func encodeJSON(decoded any) string {
	if number, ok := decoded.(json.Number); ok {
		return string(number)
	}
	var out strings.Builder
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false)
	_ = e.Encode(decoded) // What was decoded can be encoded.
	return strings.TrimSuffix(out.String(), "\n")
}

// json indents a body, and reports whether the part that it has read is JSON. json.Indent needs the
// whole document, and its output grows with the square of the depth.
func (p *printer) json(b Body) bool {
	d := newDecoder(b.Data)
	if p.jsonValue(d, 0) != nil {
		return false
	}
	return p.full || isAtEnd(d)
}

func (p *printer) jsonValue(d *json.Decoder, depth int) error {
	token, err := d.Token()
	opening, isNested := token.(json.Delim)
	if !isNested {
		p.write(encodeJSON(token))
		return err
	}
	p.write(opening.String())
	if depth == MaxShownDepth && d.More() {
		p.tooDeep = true
		p.write("…")
		return p.closeJSON(d)
	}
	separator := ""
	for ; d.More() && !p.full; separator = "," {
		p.write(separator)
		p.newLine(depth + 1)
		if opening == '{' {
			if err := p.jsonValue(d, depth+1); err != nil {
				return err
			}
			p.write(": ")
		}
		if err := p.jsonValue(d, depth+1); err != nil {
			return err
		}
	}
	if separator != "" {
		p.newLine(depth)
	}
	return p.closeJSON(d)
}

// closeJSON skips the rest of an object or an array, and prints its closing bracket.
func (p *printer) closeJSON(d *json.Decoder) error {
	for open := 1; !p.full; {
		token, err := d.Token()
		if err != nil {
			return err
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			open++
		case json.Delim('}'), json.Delim(']'):
			open--
		}
		if open == 0 {
			p.write(token.(json.Delim).String())
			break
		}
	}
	return nil
}
