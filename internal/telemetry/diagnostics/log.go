package diagnostics

import (
	"bytes"
	"sync"

	"github.com/castor-mq/castor/remoting/code"
)

// MaxLogBytes bounds the log that a process keeps in memory.
const MaxLogBytes = 512 << 10

// Log holds the end of this process's log. The program that sets up the logger also writes here.
var Log Tail

// Tail keeps the last whole lines that were written to it: at most MaxLogBytes, and about three
// quarters of that after it has dropped the oldest.
type Tail struct {
	mu       sync.Mutex
	text     []byte
	withheld string
}

// Write adds lines.
func (t *Tail) Write(lines []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.withheld != "" {
		return len(lines), nil
	}
	t.text = append(t.text, lines...)
	if len(t.text) > MaxLogBytes {
		_, kept, _ := bytes.Cut(t.text[len(t.text)-MaxLogBytes*3/4:], []byte("\n"))
		t.text = append(make([]byte, 0, MaxLogBytes), kept...)
	}
	return len(lines), nil
}

// Withhold drops the log, and makes requests for it fail with the given reason.
func (t *Tail) Withhold(reason string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = nil
	t.withheld = reason
}

func (t *Tail) copyTo(out *bytes.Buffer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.withheld != "":
		return code.New(code.NoPermission, "%s", t.withheld)
	case len(t.text) == 0:
		return code.New(code.SystemError, "this process has kept no log")
	}
	out.Write(t.text)
	return nil
}
