// Package printable keeps the text of clients from controlling a terminal, and from forging lines of a
// tool's output. Its functions apply whether or not the output is a terminal, because a pipe often
// ends in one, as under ssh or kubectl exec.
package printable

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// IsControl reports whether a character is a control code of C0 or C1, ends a line, or changes the
// direction of the text around it.
func IsControl(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r)
	}
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// HasControl reports whether a text has a character for which IsControl is true.
func HasControl(text string) bool { return strings.ContainsFunc(text, IsControl) }

// Line replaces each control character with an escape such as \u001b, so the result is one line.
// An invalid byte, which a terminal may read as a control code, becomes U+FFFD.
func Line(text string) string { return escape(text, IsControl) }

// Text is Line for finished output, whose line ends and tabs it leaves. The names in that output must
// therefore have passed Line or Name before. JSON keeps its meaning, because it has the same escapes.
func Text(text string) string {
	return escape(text, func(r rune) bool { return r != '\n' && r != '\t' && IsControl(r) })
}

func escape(text string, needsEscape func(rune) bool) string {
	if utf8.ValidString(text) && !strings.ContainsFunc(text, needsEscape) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if needsEscape(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Blank is Line with a blank in place of each escape.
func Blank(text string) string {
	return strings.Map(func(r rune) rune {
		if IsControl(r) {
			return ' '
		}
		return r
	}, text)
}

// IsVisible reports whether a text has only visible characters and blanks.
func IsVisible(text string) bool {
	return utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) })
}

// Name returns a visible text as it is, and any other in the quotes of Go.
func Name(text string) string {
	if IsVisible(text) {
		return text
	}
	return strconv.Quote(text)
}

// Sprintf is fmt.Sprintf with Line applied to each argument, so that only the format can end a line.
// The lines of an error are separated by semicolons.
func Sprintf(format string, args ...any) string {
	if false {
		_ = fmt.Sprintf(format, args...) // This call has go vet check the formats of the callers.
	}
	escaped := make([]any, len(args))
	for i, arg := range args {
		switch arg := arg.(type) {
		case int: // It may be the width of another argument.
			escaped[i] = arg
		case error:
			escaped[i] = argument{strings.ReplaceAll(arg.Error(), "\n", "; ")}
		default:
			escaped[i] = argument{arg}
		}
	}
	return fmt.Sprintf(format, escaped...)
}

// argument formats a value as package fmt does, and applies Line to the result.
type argument struct{ value any }

func (a argument) Format(f fmt.State, verb rune) {
	_, _ = io.WriteString(f, Line(fmt.Sprintf(fmt.FormatString(f, verb), a.value))) // It writes to memory.
}

// Writer applies Text to what is written to W. A write must not end within a character.
type Writer struct{ W io.Writer }

func (w Writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.W, Text(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
