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
	if plain, err = decompress(m.Record.SysFlag(), m.Record.Body(), limit+1); err != nil {
		return nil, false, fmt.Errorf("message %s: compressed body: %w", m.ID(), err)
	}
	return plain[:min(len(plain), limit)], len(plain) <= limit, nil
}

// WriteBody copies the decompressed body to w, without holding it in memory.
func (m *Message) WriteBody(w io.Writer) (int64, error) {
	r, err := openBody(m.Record.SysFlag(), m.Record.Body(), streaming)
	if err != nil {
		return 0, fmt.Errorf("message %s: compressed body: %w", m.ID(), err)
	}
	n, err := io.Copy(w, io.LimitReader(r, maxBodySize+1))
	if _ = r.Close(); err == nil && n > maxBodySize {
		err = fmt.Errorf("message %s: compressed body: larger than %d bytes", m.ID(), maxBodySize)
	}
	return n, err
}

// decompress returns the plain form of a body. It stops after limit bytes if that is compressed.
func decompress(sysFlag int32, data []byte, limit int) ([]byte, error) {
	if sysFlag&message.FlagCompressed == 0 {
		return data, nil
	}
	r, err := openBody(sysFlag, data, inflating)
	if err != nil {
		return nil, err
	}
	defer func() { _ = r.Close() }()
	return io.ReadAll(io.LimitReader(r, int64(limit)))
}

// bodyReader holds a place in a gate until it is closed.
type bodyReader struct {
	io.Reader
	gate chan struct{}
	free func()
}

func (r bodyReader) Close() error {
	r.free()
	<-r.gate
	return nil
}

func openBody(sysFlag int32, data []byte, gate chan struct{}) (_ io.ReadCloser, err error) {
	source := bytes.NewReader(data)
	if sysFlag&message.FlagCompressed == 0 {
		return io.NopCloser(source), nil
	}
	gate <- struct{}{}
	r := bodyReader{gate: gate, free: func() {}}
	switch sysFlag & compressionMask {
	case compressionLZ4:
		r.Reader = lz4.NewReader(source)
	case compressionZstd:
		var z *zstd.Decoder
		z, err = zstd.NewReader(source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBodySize))
		if err == nil {
			r.Reader, r.free = z, z.Close
		}
	default:
		r.Reader, err = zlib.NewReader(source)
	}
	if err != nil {
		_ = r.Close()
		return nil, err
	}
	return r, nil
}
