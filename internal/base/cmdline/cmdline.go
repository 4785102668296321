// Package cmdline builds the command lines that Castor prints for a person to paste.
//
// Clients choose many of the names in such a line, and two parsers read it. The shell must see each
// name as one word and interpret nothing in it. The program must then take that word as an operand or
// as a flag's value, even if it looks like a flag. Build is the only place that knows these rules,
// and a test in scripts/rules keeps other code from joining a command with a name.
package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/printable"
)

// Line is a command line. Add to it only with With, because its last word may be an operand that has
// moved behind the flags.
type Line struct{ words []word }

// word is one word of a line.
type word struct {
	text  string // As the shell reads it.
	value string // As the program receives it.
	// isFlag is true only for a flag of the pattern, and never for an argument that looks like one.
	isFlag bool
}

// Build returns a command line, such as Build("castor consumer show %s -topic %s", group, topic).
//
// The pattern is the program's own text. It is split at blanks and is printed as it is. Its operands
// stand before its flags. Each verb, which is %s, %d or %v, takes the next argument, and may be a part
// of a word. A []string in place of a whole word gives one word for each element.
//
// A value of mqadmin cannot begin or end with white space, which that tool removes as Apache's does.
func Build(pattern string, args ...any) Line { return Line{}.With(pattern, args...) }

// With returns the line with further words. They are given as for Build.
func (l Line) With(pattern string, args ...any) Line {
	words := slices.Clone(l.words)
	for field := range strings.FieldsSeq(pattern) {
		count := min(strings.Count(field, "%"), len(args))
		words = append(words, fill(field, args[:count])...)
		args = args[count:]
	}
	return Line{words}
}

// fill returns the words for one field of a pattern.
func fill(field string, args []any) (words []word) {
	if field == "%s" && len(args) == 1 {
		if list, isList := args[0].([]string); isList {
			for _, value := range list {
				words = append(words, word{text: quote(value), value: value})
			}
			return words
		}
	}
	var texts, values []any
	for _, arg := range args {
		value := fmt.Sprint(arg)
		texts = append(texts, quote(value))
		values = append(values, value)
	}
	format := strings.ReplaceAll(field, "%d", "%s")
	return []word{{fmt.Sprintf(format, texts...), fmt.Sprintf(format, values...), strings.HasPrefix(field, "-")}}
}

// String returns the line as a POSIX shell reads it. It has no control character.
func (l Line) String() string {
	var texts, lateOperands []string
	inFlags := false
	for i, w := range l.words {
		inFlags = inFlags || w.isFlag
		looksLikeFlag := strings.HasPrefix(w.value, "-")
		isLate := looksLikeFlag || lateOperands != nil // The operands keep their order.
		isValue := i > 0 && l.words[i-1].isFlag && !w.isFlag
		// Unless a value is attached to its flag, mqadmin may take it for a flag, or remove its quotes.
		isMisread := looksLikeFlag || strings.HasPrefix(w.value, `"`)
		switch {
		case !inFlags && isLate:
			lateOperands = append(lateOperands, w.text)
		case isValue && isMisread:
			texts[len(texts)-1] += "=" + w.text
		default:
			texts = append(texts, w.text)
		}
	}
	if lateOperands != nil {
		texts = slices.Concat(texts, []string{"--"}, lateOperands)
	}
	return strings.Join(texts, " ")
}

// Words quotes names that a sentence gives apart from any command.
func Words(values ...string) string {
	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = quote(value)
	}
	return strings.Join(texts, " ")
}

// ordinary has the characters that no shell interprets, except that zsh expands a leading "=".
const ordinary = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%_-+.:=/"

// quote returns the text from which a shell gets a value.
func quote(value string) string {
	isOrdinary := value != "" && value[0] != '=' && strings.Trim(value, ordinary) == ""
	// Sentences enclose a command in backquotes, so a backquote in a name would seem to end it.
	isReadable := printable.IsVisible(value) && !strings.Contains(value, "`")
	switch {
	case isOrdinary:
		return value
	case isReadable:
		return "'" + strings.ReplaceAll(value, "'", `'\''`) + "'"
	}
	return quoteBytes(value)
}

// quoteBytes returns a value in the form $'a\012b', with an octal escape for each byte that is not
// ordinary. A shell from before POSIX.1-2024 may lack that form. It then reads a name that does not
// exist, but runs nothing, since no quote stands between the outer two.
func quoteBytes(value string) string {
	var b strings.Builder
	for _, c := range []byte(value) {
		if strings.IndexByte(ordinary, c) >= 0 {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, `\%03o`, c)
		}
	}
	return "$'" + b.String() + "'"
}
