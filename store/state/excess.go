package state

import (
	"strings"

	"github.com/castor-mq/castor/internal/base/limits"
)

// ExcessBytes returns the memory that is charged for the rows with unusually long names or filters,
// beside the flat cost of each row.
func (t *Tables) ExcessBytes() (n int64) {
	for _, rows := range [...]*rowMap{
		&t.offsets.rows, &t.resets.rows, &t.locks.rows, &t.modes.rows, &t.filters.rows, &t.forbidden.rows,
	} {
		n += rows.excess.Load()
	}
	return n
}

// excessOf returns the part of ExcessBytes that a row has. It is 0 if v is nil.
func excessOf(k key, v any) int64 {
	textBytes := len(k.first) + len(k.second)
	switch v := v.(type) {
	case nil:
		return 0
	case Lock:
		textBytes += len(v.ClientID)
	case *Filter:
		if isNumberedNote(v) { // It is charged with its queue or its member.
			return 0
		}
		textBytes += len(v.Expression)
	}
	return limits.ExcessOfRow(textBytes)
}

// isNumberedNote reports whether a note's subject ends in a number, as those of QueueNote do.
func isNumberedNote(f *Filter) bool {
	return isNote(f) && strings.TrimRight(f.ConsumerGroup, "0123456789") != f.ConsumerGroup
}
