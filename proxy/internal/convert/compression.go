package convert

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
	"runtime"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// maxZstdWindow bounds the memory that a frame can demand.
const maxZstdWindow = 32 << 20

// decoders limits concurrent decompression, whose memory no budget covers.
var decoders = make(chan struct{}, runtime.GOMAXPROCS(0))

// decompress expands gzip, LZ4, Zstandard or zlib data to 1 to limit bytes.
func decompress(data []byte, limit int) (plain []byte, err error) {
	decoders <- struct{}{}
	defer func() { <-decoders }()
	source := bytes.NewReader(data)
	var r io.Reader = source
	switch {
	case bytes.HasPrefix(data, []byte{0x1f, 0x8b}):
		r, err = gzip.NewReader(r)
	case bytes.HasPrefix(data, []byte{0x04, 0x22, 0x4d, 0x18}):
		r = lz4.NewReader(r)
	case bytes.HasPrefix(data, []byte{0x28, 0xb5, 0x2f, 0xfd}):
		var d *zstd.Decoder
		d, err = zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxZstdWindow))
		r = d
		if err == nil {
			defer d.Close()
		}
	default:
		r, err = zlib.NewReader(r)
	}
	if err == nil {
		plain, err = io.ReadAll(io.LimitReader(r, int64(limit)+1))
	}
	malformed := len(plain) == 0 || len(plain) > limit || source.Len() > 0
	if err == nil && malformed {
		err = errors.New("the compressed body is empty, expands beyond maxMessageSize, or has bytes after its end")
	}
	return plain, err
}
