package textfile

import (
	"fmt"
	"unicode"
	"unicode/utf8"
)

// OddInYAML names a character in a part of a line that YAML does not take for what it looks like.
// Its result is empty, or a clause to append to an error.
func OddInYAML(text string, line int) string {
	if !utf8.ValidString(text) {
		return fmt.Sprintf("; line %d is not UTF-8, so save the file in that encoding", line)
	}
	for _, r := range text {
		isWideBlank := r > unicode.MaxASCII && unicode.IsSpace(r)
		if r == '\t' || r == '：' || isWideBlank {
			return fmt.Sprintf("; line %d has %+q, but YAML takes only plain blanks and colons", line, r)
		}
	}
	return ""
}
