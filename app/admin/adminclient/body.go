package adminclient

import (
	"fmt"
	"io"

	"github.com/castor-mq/castor/internal/rocketmq/packed"
)

func (m *Message) storedBody() packed.Body {
	return packed.Body{Data: m.Record.Body(), SysFlag: m.Record.SysFlag()}
}

// named adds the message's id to an error, which may be nil.
func (m *Message) named(err error) error {
	if err != nil {
		return fmt.Errorf("message %s: %w", m.ID(), err)
	}
	return nil
}

// Body returns the decompressed body. A few bytes can decompress to packed.MaxUnpacked, so the result is
// not kept, and a caller must not hold those of many messages.
func (m *Message) Body() ([]byte, error) {
	plain, err := m.storedBody().Unpack()
	return plain, m.named(err)
}

// Preview returns up to limit bytes of the decompressed body, and reports whether that is all.
func (m *Message) Preview(limit int) (plain []byte, whole bool, err error) {
	plain, whole, err = m.storedBody().Preview(limit)
	return plain, whole, m.named(err)
}

// WriteBody copies the decompressed body to w, without holding it in memory.
func (m *Message) WriteBody(w io.Writer) (int64, error) {
	n, err := m.storedBody().WriteTo(w)
	return n, m.named(err)
}
