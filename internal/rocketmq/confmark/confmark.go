// Package confmark notes in a properties file which of its values a broker has written itself.
//
// A mark is a comment at the end of the file, which Apache RocketMQ and earlier releases ignore. It has a
// checksum in place of the value, so that a search and replace of the value cannot change the mark as well.
package confmark

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/castor-mq/castor/conf"
)

const layout = "# The broker wrote %s at log offset %d (checksum %08x).\n"

// Mark says that a broker has written a value.
type Mark struct {
	// Offset is the end of the broker's log at that time.
	Offset int64
	sum    uint32
}

// New returns the mark of a value.
func New(value string, offset int64) Mark { return Mark{offset, crc32.ChecksumIEEE([]byte(value))} }

// Fits reports whether value is the one that the broker has written.
func (m Mark) Fits(value string) bool { return m == New(value, m.Offset) }

// Cut returns a text without its marks, and the marks by key.
func Cut(text []byte) (rest []byte, marks map[string]Mark) {
	marks = map[string]Mark{}
	for line := range bytes.Lines(text) {
		var key string
		var m Mark
		if _, err := fmt.Sscanf(string(line), layout, &key, &m.Offset, &m.sum); err == nil {
			marks[key] = m
		} else {
			rest = append(rest, line...)
		}
	}
	return rest, marks
}

// Append adds marks to a text that has none.
func Append(text []byte, marks map[string]Mark) []byte {
	if len(marks) > 0 && len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
		text = append(text, '\n')
	}
	if len(marks) > 0 && bytes.HasSuffix(bytes.TrimRight(text, "\r\n"), []byte(`\`)) {
		text = append(text, '\n') // The first mark would otherwise continue the last value.
	}
	for _, key := range slices.Sorted(maps.Keys(marks)) {
		text = fmt.Appendf(text, layout, key, marks[key].Offset, marks[key].sum)
	}
	return text
}

// Values returns the value of each key of a text, or nothing if the text is malformed.
func Values(text []byte) map[string]string {
	properties, _ := conf.ParseProperties(text)
	values := map[string]string{}
	for _, p := range properties {
		values[p.Key] = p.Value
	}
	return values
}

// Mend returns a text with marks for the given values. It removes the marks that no longer fit their lines.
func Mend(text []byte, written map[string]string, offset int64) []byte {
	rest, marks := Cut(text)
	lines := Values(rest)
	maps.DeleteFunc(marks, func(key string, m Mark) bool {
		value, ok := lines[key]
		return !ok || !m.Fits(value)
	})
	for key, value := range written {
		marks[key] = New(value, offset)
	}
	return Append(rest, marks)
}
