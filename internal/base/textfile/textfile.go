// Package textfile reads the text files that people write, whichever editor or shell has saved them.
// A byte order mark selects UTF-8 or UTF-16, and is removed. Without one, the bytes stay as they are.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ErrNotText is the error for a content with a zero byte.
var ErrNotText = errors.New("the file is not a text file, or is UTF-16 without a byte order mark; save it as UTF-8")

// NewReader returns the text of a stream. It reads the first byte at once, and waits for more only if
// that may begin a mark. It does not read again after an end at the start, which a terminal reports
// only once.
func NewReader(in io.Reader) io.Reader {
	var first [1]byte
	n, err := io.ReadFull(in, first[:]) // The next read has any other error again.
	if errors.Is(err, io.EOF) {
		return bytes.NewReader(nil)
	}
	in = io.MultiReader(bytes.NewReader(first[:n]), in)
	if first[0] < 0xEF {
		return in
	}
	return transform.NewReader(in, unicode.BOMOverride(transform.Nop))
}

// Decode returns the text of a file's content. With ErrNotText it still returns what it has decoded.
func Decode(data []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(data)))
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		err = ErrNotText
	}
	return text, err
}

var joints = strings.NewReplacer("\uFEFF", "", "\r\n", "\n", "\r", "\n")

// DecodeJoined is Decode for a kind of file that people concatenate, such as one of certificates or
// secrets. It also removes the marks of the later parts, and ends every line with \n.
func DecodeJoined(data []byte) (string, error) {
	text, err := Decode(data)
	return joints.Replace(string(text)), err
}

// Read returns the text of a file. Its errors name the file.
func Read(path string) ([]byte, error) { return ReadWith(readBounded, path) }

// maxFileBytes bounds what Read takes, because a path can name a device or a pipe without an end.
const maxFileBytes = 128 << 20

func readBounded(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("%s: the file is larger than %d MiB", path, maxFileBytes>>20)
	}
	return data, err
}

// ReadWith is Read for another file system than the machine's.
func ReadWith(readFile func(path string) ([]byte, error), path string) ([]byte, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	if data, err = Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, nil
}
