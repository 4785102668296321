// Package nearest finds the name that a user meant by a mistyped one.
package nearest

import (
	"fmt"
	"strings"
)

// MaxLength bounds the work for hostile names.
const MaxLength = 80

// Of returns the candidate that is most like name in any letter case, or "" if none is like it.
func Of(name string, candidates []string) string {
	if len(name) > MaxLength {
		return ""
	}
	best := ""
	bestDistance := 2 + len(name)/8
	if len(name) < 6 {
		bestDistance = 2
	}
	for _, candidate := range candidates {
		d := Distance(strings.ToLower(name), strings.ToLower(candidate))
		winsTie := d == bestDistance && best != "" && candidate < best
		if d < bestDistance || winsTie {
			best = candidate
			bestDistance = d
		}
	}
	return best
}

// Hint returns a remark that suggests a candidate, or "". Besides a near one, it suggests the only
// one that contains name. A name of one character is near all others, and gets no hint.
func Hint(name string, candidates []string) string {
	word := strings.ToLower(strings.TrimLeft(name, "-"))
	best := Of(name, candidates)
	if best == "" && len(word) > 2 {
		for _, candidate := range candidates {
			if strings.Contains(strings.ToLower(candidate), word) {
				if best != "" {
					return ""
				}
				best = candidate
			}
		}
	}
	tooShort := len(word) < 2 && !strings.EqualFold(name, best)
	if best == "" || tooShort {
		return ""
	}
	return fmt.Sprintf(" (did you mean %q?)", best)
}

// Distance counts the insertions, deletions, substitutions and swaps of neighbours that make a
// into b (optimal string alignment over bytes).
func Distance(a, b string) int {
	before := make([]int, len(b)+1)
	last := make([]int, len(b)+1)
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		before, last, row = last, row, before
		row[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			row[j] = min(last[j]+1, row[j-1]+1, last[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], before[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
