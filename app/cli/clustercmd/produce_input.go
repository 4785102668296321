package clustercmd

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/castor-mq/castor/internal/base/textfile"
	"github.com/castor-mq/castor/internal/rocketmq/packed"
	"github.com/castor-mq/castor/remoting"
)

// maxLineBytes leaves room for the escapes of the largest unpacked body, and for its stored form.
const maxLineBytes = 6*packed.MaxUnpacked + 2*remoting.MaxFrame

// maxPlainLineBytes bounds a line that is a body. No broker takes a longer one.
const maxPlainLineBytes = remoting.LargestFrame

// The input is read ahead until one of these limits is reached.
const (
	maxWindowLines = 1000
	maxWindowBytes = 4 << 20
)

var errEndOfInput = errors.New("the input has ended")

// readAhead returns a channel that yields all lines that have arrived since the last receive. It
// never waits for further ones, so a line that is typed is sent at once.
func readAhead(ctx context.Context, in io.Reader, maxBytes int) <-chan []inputLine {
	lines := readLines(ctx, in, maxBytes)
	arrived := make(chan []inputLine)
	go func() {
		var list []inputLine
		for size := 0; ; {
			from := lines
			to := arrived
			if len(list) == 0 {
				to = nil
			} else if len(list) == maxWindowLines || size >= maxWindowBytes {
				from = nil
			}
			select {
			case line := <-from:
				list = append(list, line)
				size += len(line.text)
			case to <- list:
				list = nil
				size = 0
			case <-ctx.Done():
				return
			}
		}
	}()
	return arrived
}

// inputLine is a line without its end, or the error that ends the input.
type inputLine struct {
	text []byte
	err  error
}

// readLines reads in a goroutine, since an interrupt does not end a read.
func readLines(ctx context.Context, in io.Reader, maxBytes int) <-chan inputLine {
	lines := make(chan inputLine)
	go func() {
		scanner := bufio.NewScanner(textfile.NewReader(in))
		scanner.Buffer(nil, maxBytes)
		for more := true; more; {
			next := inputLine{err: errEndOfInput}
			if more = scanner.Scan() && scanner.Err() == nil; more {
				next = inputLine{text: bytes.Clone(scanner.Bytes())}
			} else if errors.Is(scanner.Err(), bufio.ErrTooLong) {
				next.err = fmt.Errorf("the input line is longer than %d bytes", maxBytes)
			} else if scanner.Err() != nil {
				next.err = scanner.Err()
			}
			select {
			case lines <- next:
			case <-ctx.Done():
				return
			}
		}
	}()
	return lines
}
