// Package content searches and shows what messages contain, for the console and the command line.
//
// A [Filter] selects messages by their properties and by the fields of a JSON body, and counts those
// for which it cannot tell. [Show] turns a body into text of a bounded size. The package does no I/O.
package content

import (
	"bytes"
	"compress/gzip"
	"io"
	"unicode"
	"unicode/utf8"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// Body is the beginning of a decompressed body.
type Body struct {
	Data  []byte
	Whole bool
	Gzip  bool // The application has compressed it, so consumers receive other bytes.
}

// Read returns up to limit bytes of a message's body.
func Read(m *adminclient.Message, limit int) (Body, error) {
	data, whole, err := m.Preview(limit)
	stored := Body{Data: data, Whole: whole}
	if !bytes.HasPrefix(data, []byte("\x1f\x8b")) {
		return stored, err
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return stored, nil // Other bytes can begin like gzip.
	}
	data, err = io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil && whole {
		return stored, nil
	}
	return Body{Data: data[:min(len(data), limit)], Whole: whole && len(data) <= limit, Gzip: true}, nil
}

// IsText reports whether the body is UTF-8 without control characters other than white space.
func (b Body) IsText() bool {
	for rest := b.Data; len(rest) > 0; {
		if !utf8.FullRune(rest) {
			return !b.Whole
		}
		r, size := utf8.DecodeRune(rest)
		isInvalid := r == utf8.RuneError && size == 1
		isControl := unicode.IsControl(r) && r != '\t' && r != '\n' && r != '\r'
		if isInvalid || isControl {
			return false
		}
		rest = rest[size:]
	}
	return true
}
