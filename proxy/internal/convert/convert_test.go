package convert

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"errors"
	"io"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

func FuzzHandles(f *testing.F) {
	f.Add("120 1764425400000 60000 3 0 broker-a 3 121 8834412")
	f.Add("1:2:a:b")
	f.Fuzz(func(t *testing.T, text string) {
		if h, err := ParseHandle(text); err == nil && len(text) < 1000 {
			if again, err := ParseHandle(h.String()); again != h {
				t.Fatalf("%v became %v: %v", h, again, err)
			}
		}
		if half, err := ParseTransaction(text); err == nil {
			if again, err := ParseTransaction(half.String()); again != half {
				t.Fatalf("%v became %v: %v", half, again, err)
			}
		}
	})
}

func TestDecompress(t *testing.T) {
	var packed bytes.Buffer
	plain := bytes.Repeat([]byte("x"), 5000)
	encoder, _ := zstd.NewWriter(&packed)
	for _, w := range []io.WriteCloser{
		gzip.NewWriter(&packed), zlib.NewWriter(&packed), lz4.NewWriter(&packed), encoder,
	} {
		packed.Reset()
		if _, err := w.Write(plain); errors.Join(err, w.Close()) != nil {
			t.Fatalf("%T cannot compress", w)
		}
		if got, err := decompress(packed.Bytes(), len(plain)); !bytes.Equal(got, plain) {
			t.Errorf("%T: %v", w, err)
		}
		if _, err := decompress(packed.Bytes(), len(plain)-1); err == nil {
			t.Errorf("%T: the limit is not applied", w)
		}
	}
}
