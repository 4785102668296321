package serverlog

import (
	"bytes"
	"fmt"
	"io"
	"os"

	"github.com/coreos/go-systemd/v22/journal"
	"go.uber.org/zap/buffer"
	"go.uber.org/zap/zapcore"
)

// isJournal reports whether w leads to systemd's journal.
func isJournal(w io.Writer) bool {
	connected, _ := journal.StdoutIsJournalStream() // A malformed variable does not come from systemd.
	return connected && w == io.Writer(os.Stdout)
}

// InfoPrefix returns what a line that is no error must begin with on w. The units give a line
// without a priority that of an error, because a crash and a failed start print such lines.
func InfoPrefix(w io.Writer) string {
	if isJournal(w) {
		return priorityPrefix(zapcore.InfoLevel)
	}
	return ""
}

// priorityPrefix returns the beginning of a line from which the journal takes its priority.
func priorityPrefix(level zapcore.Level) string {
	priority := journal.PriErr
	switch level {
	case zapcore.DebugLevel:
		priority = journal.PriDebug
	case zapcore.InfoLevel:
		priority = journal.PriInfo
	case zapcore.WarnLevel:
		priority = journal.PriWarning
	}
	return fmt.Sprintf("<%d>", priority)
}

// journalEncoder puts the priority before each line of an entry.
type journalEncoder struct{ zapcore.Encoder }

func (e journalEncoder) Clone() zapcore.Encoder { return journalEncoder{e.Encoder.Clone()} }

func (e journalEncoder) EncodeEntry(entry zapcore.Entry, fields []zapcore.Field) (*buffer.Buffer, error) {
	out, err := e.Encoder.EncodeEntry(entry, fields)
	if err != nil {
		return nil, err
	}
	text := bytes.Clone(out.Bytes())
	out.Reset()
	for line := range bytes.Lines(text) {
		out.AppendString(priorityPrefix(entry.Level))
		out.AppendBytes(line)
	}
	return out, nil
}

// ForJournal returns a log for a program that has another one elsewhere, or nil if the standard
// output does not lead to the journal.
func ForJournal() *Log {
	if !isJournal(os.Stdout) {
		return nil
	}
	l, _ := New(os.Stdout, "info", false) // The level is valid.
	return l
}
