package adminclient

import (
	"bytes"
	"compress/zlib"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/code"
)

// MaxSentBody is the largest body that fits into a request. A server closes the connection of a larger frame.
const MaxSentBody = remoting.MaxFrame - 64<<10

// Copy returns a message for sending it again, to a topic. Outside a group's own topics it gets a new
// id, because a deduplicating topic would drop the old one.
func (m *Message) Copy(topic string) Outgoing {
	content := rocketmq.Resend.Of(rocketmq.ContentOf(&m.Record))
	out := Outgoing{
		Body: content.Body, Flag: content.Flag, SysFlag: content.SysFlag, Properties: content.Properties.Map(),
		IsCopy: true,
	}
	if !rocketmq.IsGroupTopic(topic) {
		delete(out.Properties, message.PropUniqueKey)
	} else if origin := m.OriginalTopic(); origin != "" {
		out.Properties[message.PropRetryTopic] = origin
	}
	return out
}

// SendCompressing calls send, and again with a compressed body if a copy is refused. A line of 0.7.0 has only the
// unpacked body, which can be larger than a broker allows.
func SendCompressing(m Outgoing, send func(Outgoing) error) error {
	const leastBytes = 4 << 10 // Java's producer compresses no smaller body.
	if !m.IsCopy || m.SysFlag&message.FlagCompressed != 0 || len(m.Body) < leastBytes {
		return send(m)
	}
	if len(m.Body) <= MaxSentBody {
		if err := send(m); Code(err) != code.MessageIllegal {
			return err
		}
	}
	var packed bytes.Buffer
	w, _ := zlib.NewWriterLevel(&packed, zlib.BestCompression) // The level is valid, and a buffer does not fail.
	_, _ = w.Write(m.Body)
	_ = w.Close()
	m.Body = packed.Bytes()
	m.SysFlag = m.SysFlag&^rocketmq.CompressionType | message.FlagCompressed | compressionZlib
	return send(m)
}

// LineContent has the members of a line of JSON that describe the body, and the properties that JSON cannot hold.
type LineContent struct {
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
	return storedBody{c.Base64, c.SysFlag | message.FlagCompressed}.unpack()
}

// LineContent describes a copy. The error says why the result has only the compressed body.
func (m *Outgoing) LineContent() (l LineContent, err error) {
	for _, name := range slices.Sorted(maps.Keys(m.Properties)) {
		if value := m.Properties[name]; !IsPlainProperty(name, value) {
			l.PropertiesBase64 = message.AppendProp(l.PropertiesBase64, name, value)
		}
	}
	plain := m.Body
	if m.SysFlag&message.FlagCompressed != 0 {
		l.Compressed = &Compressed{SysFlag: m.SysFlag, Base64: m.Body}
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
