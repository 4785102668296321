package clustercmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/printable"
)

// unknownCell stands for a figure that could not be read, and emptyCell for no value.
const unknownCell, emptyCell = "?", "-"

// table is a list of rows, of which the first may be a heading.
type table [][]string

func (t *table) add(cells ...string) { *t = append(*t, cells) }

// String aligns the columns. It quotes a cell that could start another column or row, or control a
// terminal.
func (t table) String() string {
	var quoted printable.Table
	for _, row := range t {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = plain(cell)
		}
		quoted.Add(cells...)
	}
	return quoted.String()
}

// withAdvice is String with some lines below, unless the table has only its heading.
func (t table) withAdvice(advice string) string {
	if len(t) == 1 {
		return t.String()
	}
	return t.String() + "\n" + advice + "\n"
}

// plain returns a text as it is if all its characters are visible or blanks, and else in quotes.
func plain(text string) string {
	if text == "" {
		return emptyCell
	}
	return printable.Name(text)
}

// known formats a value that may be unknown.
func known[T any](value *T, format func(T) string) string {
	if value == nil {
		return unknownCell
	}
	return format(*value)
}

func asText[T any](value T) string { return fmt.Sprint(value) }

func asRate(perSecond float64) string {
	if perSecond > 0 && perSecond < 0.1 {
		return "<0.1"
	}
	return fmt.Sprintf("%.1f", perSecond)
}

func asHours(hours int64) string {
	switch {
	case hours < 0:
		return "unlimited"
	case hours > 0 && hours%24 == 0:
		return fmt.Sprintf("%dd", hours/24)
	}
	return fmt.Sprintf("%dh", hours)
}

func asYesOrNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

func asPairs(values map[string]string) string {
	var pairs []string
	for _, name := range sortedKeys(values) {
		pairs = append(pairs, name+"="+values[name])
	}
	return strings.Join(pairs, ", ")
}

func sortedKeys[V any](values map[string]V) []string { return slices.Sorted(maps.Keys(values)) }
