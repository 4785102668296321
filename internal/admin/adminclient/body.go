package adminclient

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/castor-mq/castor/message"
)

// maxBodySize bounds the size of a decompressed body.
const maxBodySize = 64 << 20

// The compression type in a message's system flag. Any other value means zlib.
const (
	compressionMask = 0x700
	compressionLZ4  = 0x100
	compressionZstd = 0x200
)

// These bound the decompressions of the process that run at once, and so their memory. Those that
// wait for a writer have their own bound, so that slow downloads do not hold up lists.
var inflating, streaming = make(chan struct{}, 2), make(chan struct{}, 4)

// Body returns the decompressed body. A few bytes can decompress to maxBodySize, so the result is
// not kept, and a caller must not hold those of many messages.
func (m *Message) Body() ([]byte, error) {
	plain, whole, err := m.Preview(maxBodySize)
	if err == nil && !whole {
		return nil, fmt.Errorf("message %s: compressed body: larger than %d bytes", m.ID(), maxBodySize)
	}
	return plain, err
}

// Preview returns up to limit bytes of the decompressed body, and reports whether that is all.
func (m *Message) Preview(limit int) (plain []byte, whole bool, err error) {
	plain = m.Record.Body()
	if m.Record.SysFlag()&message.FlagCompressed != 0 {
		var out bytes.Buffer
		_, err = m.copyBody(&out, int64(limit)+1, inflating)
		plain = out.Bytes()
	}
	if err != nil {
		return nil, false, err
	}
	return plain[:min(len(plain), limit)], len(plain) <= limit, nil
}

// WriteBody copies the decompressed body to w, without holding it in memory.
func (m *Message) WriteBody(w io.Writer) (int64, error) {
	n, err := m.copyBody(w, maxBodySize+1, streaming)
	if err == nil && n > maxBodySize {
		err = fmt.Errorf("message %s: compressed body: larger than %d bytes", m.ID(), maxBodySize)
	}
	return n, err
}

// copyBody writes up to limit bytes of the decompressed body. It decompresses while it holds a place
// in gate.
func (m *Message) copyBody(w io.Writer, limit int64, gate chan struct{}) (n int64, err error) {
	var r io.Reader = bytes.NewReader(m.Record.Body())
	if m.Record.SysFlag()&message.FlagCompressed == 0 {
		return io.Copy(w, io.LimitReader(r, limit))
	}
	gate <- struct{}{}
	defer func() { <-gate }()
	switch m.Record.SysFlag() & compressionMask {
	case compressionLZ4:
		r = lz4.NewReader(r)
	case compressionZstd:
		var z *zstd.Decoder
		z, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBodySize))
		if err == nil {
			defer z.Close()
		}
		r = z
	default:
		r, err = zlib.NewReader(r)
	}
	if err == nil {
		n, err = io.Copy(w, io.LimitReader(r, limit))
	}
	if err != nil {
		err = fmt.Errorf("message %s: compressed body: %w", m.ID(), err)
	}
	return n, err
}
