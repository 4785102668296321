package jsonline

import (
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/rocketmq/packed"
	"github.com/castor-mq/castor/message"
)

// Content has the members of a line of JSON that describe the body, and the properties that JSON cannot hold.
type Content struct {
	// One of these has the unpacked body, unless it cannot be unpacked.
	Body       *string `json:"body,omitempty"`
	BodyBase64 []byte  `json:"bodyBase64,omitempty"`

	Compressed *Compressed `json:"compressed,omitempty"`
	// PropertiesBase64 repeats, as they are stored, the properties that are not UTF-8 or have U+0001.
	PropertiesBase64 []byte `json:"propertiesBase64,omitempty"`
}

// Compressed is a body as a broker stores it. SysFlag names its codec.
type Compressed struct {
	SysFlag int32  `json:"sysFlag"`
	Base64  []byte `json:"base64"`
}

// Unpack returns the body that a consumer gets.
func (c *Compressed) Unpack() ([]byte, error) {
	return packed.Body{Data: c.Base64, SysFlag: c.SysFlag | message.FlagCompressed}.Unpack()
}

// ContentOf describes a copy. The error says why the result has only the compressed body.
func ContentOf(body packed.Body, properties map[string]string) (l Content, err error) {
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		if value := properties[name]; !IsPlainProperty(name, value) {
			l.PropertiesBase64 = message.AppendProp(l.PropertiesBase64, name, value)
		}
	}
	plain := body.Data
	if body.SysFlag&message.FlagCompressed != 0 {
		l.Compressed = &Compressed{SysFlag: body.SysFlag, Base64: body.Data}
		if plain, err = l.Compressed.Unpack(); err != nil {
			return l, err
		}
	}
	if utf8.Valid(plain) {
		l.Body = new(string(plain))
	} else {
		l.BodyBase64 = plain
	}
	return l, nil
}

// IsPlainProperty reports whether a property is UTF-8 without the separators of the stored form.
func IsPlainProperty(name, value string) bool {
	return utf8.ValidString(name) && utf8.ValidString(value) && !strings.ContainsAny(name+value, "\x01\x02")
}
