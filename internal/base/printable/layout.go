package printable

import (
	"fmt"
	"strings"
	"text/tabwriter"
)

// Size formats a number of bytes, as in "1.5 KiB". It agrees with Java's
// MixAll.humanReadableByteCount, because a broker's status has such figures.
func Size(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprintf("%d B", bytes)
	}
	size := float64(bytes) / 1024
	unit := 0
	for ; size >= 1024; unit++ {
		size /= 1024
	}
	return fmt.Sprintf("%.1f %ciB", size, "KMGTPE"[unit])
}

// Table is a list of rows.
type Table [][]string

// Add appends a row.
func (t *Table) Add(cells ...string) { *t = append(*t, cells) }

// String aligns the columns. Each cell passes Line, so it cannot begin another column or row.
func (t Table) String() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, row := range t {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = Line(cell)
		}
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t")) // A strings.Builder does not fail.
	}
	_ = w.Flush()
	return b.String()
}
