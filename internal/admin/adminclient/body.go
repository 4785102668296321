package adminclient

import (
	"bytes"
	"compress/zlib"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
)

// MaxUnpackedBody bounds the size of a decompressed body.
const MaxUnpackedBody = 64 << 20

// The compression type in a message's system flag. Any other value means zlib too.
const (
	compressionLZ4  = 0x100
	compressionZstd = 0x200
	compressionZlib = 0x300
)

var errUnpackedSize = fmt.Errorf("compressed body: larger than %d bytes", MaxUnpackedBody)

// These bound the decompressions of the process that run at once, and so their memory. Those that
// wait for a writer have their own bound, so that slow downloads do not hold up lists.
var inflating, streaming = make(chan struct{}, 2), make(chan struct{}, 4)

// storedBody is a body with the system flag that says how it is compressed.
type storedBody struct {
	data    []byte
	sysFlag int32
}

func (m *Message) storedBody() storedBody { return storedBody{m.Record.Body(), m.Record.SysFlag()} }

// named adds the message's id to an error, which may be nil.
func (m *Message) named(err error) error {
	if err != nil {
		return fmt.Errorf("message %s: %w", m.ID(), err)
	}
	return nil
}

// Body returns the decompressed body. A few bytes can decompress to MaxUnpackedBody, so the result is
// not kept, and a caller must not hold those of many messages.
func (m *Message) Body() ([]byte, error) {
	plain, err := m.storedBody().unpack()
	return plain, m.named(err)
}

// Preview returns up to limit bytes of the decompressed body, and reports whether that is all.
func (m *Message) Preview(limit int) (plain []byte, whole bool, err error) {
	plain, whole, err = m.storedBody().preview(limit)
	return plain, whole, m.named(err)
}

// WriteBody copies the decompressed body to w, without holding it in memory.
func (m *Message) WriteBody(w io.Writer) (int64, error) {
	n, err := m.storedBody().copyTo(w, MaxUnpackedBody+1, streaming)
	if err == nil && n > MaxUnpackedBody {
		err = errUnpackedSize
	}
	return n, m.named(err)
}

func (b storedBody) unpack() ([]byte, error) {
	plain, whole, err := b.preview(MaxUnpackedBody)
	if err == nil && !whole {
		return nil, errUnpackedSize
	}
	return plain, err
}

func (b storedBody) preview(limit int) (plain []byte, whole bool, err error) {
	plain = b.data
	if b.sysFlag&message.FlagCompressed != 0 {
		var out bytes.Buffer
		_, err = b.copyTo(&out, int64(limit)+1, inflating)
		plain = out.Bytes()
	}
	if err != nil {
		return nil, false, err
	}
	return plain[:min(len(plain), limit)], len(plain) <= limit, nil
}

// copyTo writes up to limit bytes of the decompressed body. It decompresses while it holds a place
// in gate.
func (b storedBody) copyTo(w io.Writer, limit int64, gate chan struct{}) (n int64, err error) {
	var r io.Reader = bytes.NewReader(b.data)
	if b.sysFlag&message.FlagCompressed == 0 {
		return io.Copy(w, io.LimitReader(r, limit))
	}
	gate <- struct{}{}
	defer func() { <-gate }()
	switch b.sysFlag & rocketmq.CompressionType {
	case compressionLZ4:
		r = lz4.NewReader(r)
	case compressionZstd:
		var z *zstd.Decoder
		z, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(MaxUnpackedBody))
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
		err = fmt.Errorf("compressed body: %w", err)
	}
	return n, err
}
