// Package packed reads the body of a message, which its producer may have compressed.
package packed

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

// MaxUnpacked bounds the size of a decompressed body.
const MaxUnpacked = 64 << 20

// The compression type in a message's system flag. Any other value means zlib too.
const (
	LZ4  = 0x100
	Zstd = 0x200
	Zlib = 0x300
)

var errUnpackedSize = fmt.Errorf("compressed body: larger than %d bytes", MaxUnpacked)

// These bound the decompressions of the process that run at once, and so their memory. Those that
// wait for a writer have their own bound, so that slow downloads do not hold up lists.
var inflating, streaming = make(chan struct{}, 2), make(chan struct{}, 4)

// Body is a body with the system flag that says how it is compressed.
type Body struct {
	Data    []byte
	SysFlag int32
}

// Unpack returns the body that a consumer gets.
func (b Body) Unpack() ([]byte, error) {
	plain, whole, err := b.Preview(MaxUnpacked)
	if err == nil && !whole {
		return nil, errUnpackedSize
	}
	return plain, err
}

// Preview returns up to limit bytes of the unpacked body, and reports whether that is all.
func (b Body) Preview(limit int) (plain []byte, whole bool, err error) {
	plain = b.Data
	if b.SysFlag&message.FlagCompressed != 0 {
		var out bytes.Buffer
		_, err = b.copyTo(&out, int64(limit)+1, inflating)
		plain = out.Bytes()
	}
	if err != nil {
		return nil, false, err
	}
	return plain[:min(len(plain), limit)], len(plain) <= limit, nil
}

// WriteTo copies the unpacked body to w, without holding it in memory.
func (b Body) WriteTo(w io.Writer) (int64, error) {
	n, err := b.copyTo(w, MaxUnpacked+1, streaming)
	if err == nil && n > MaxUnpacked {
		err = errUnpackedSize
	}
	return n, err
}

// copyTo writes up to limit bytes of the decompressed body. It decompresses while it holds a place
// in gate.
func (b Body) copyTo(w io.Writer, limit int64, gate chan struct{}) (n int64, err error) {
	var r io.Reader = bytes.NewReader(b.Data)
	if b.SysFlag&message.FlagCompressed == 0 {
		return io.Copy(w, io.LimitReader(r, limit))
	}
	gate <- struct{}{}
	defer func() { <-gate }()
	switch b.SysFlag & rocketmq.CompressionType {
	case LZ4:
		r = lz4.NewReader(r)
	case Zstd:
		var z *zstd.Decoder
		z, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(MaxUnpacked))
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
