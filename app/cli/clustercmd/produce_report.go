package clustercmd

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// lineSet holds the numbers of some lines, as ranges with both of their ends.
type lineSet [][2]uint

func (s *lineSet) add(numbers ...uint) {
	for _, n := range numbers {
		*s = append(*s, [2]uint{n, n})
	}
}

// parse adds a list such as 3,5-9.
func (s *lineSet) parse(list string) error {
	for item := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, strconv.IntSize-1)
		last, lastErr := strconv.ParseUint(to, 10, strconv.IntSize-1)
		if firstErr != nil || lastErr != nil || first > last {
			return fmt.Errorf("%.40q is neither the number of a line nor a range such as 5-9", item)
		}
		*s = append(*s, [2]uint{uint(first), uint(last)})
	}
	return nil
}

func (s lineSet) has(n uint) bool {
	return slices.ContainsFunc(s, func(r [2]uint) bool { return r[0] <= n && n <= r[1] })
}

// after returns the lines that follow one.
func (s lineSet) after(n uint) (rest lineSet) {
	for _, r := range s {
		if r[1] > n {
			rest = append(rest, [2]uint{max(r[0], n+1), r[1]})
		}
	}
	return rest
}

// String returns the shortest list that parse reads.
func (s lineSet) String() string {
	sorted := slices.SortedFunc(slices.Values(s), func(a, b [2]uint) int { return cmp.Compare(a[0], b[0]) })
	var items []string
	for len(sorted) > 0 {
		r := sorted[0]
		for ; len(sorted) > 0 && sorted[0][0] <= r[1]+1; sorted = sorted[1:] {
			r[1] = max(r[1], sorted[0][1])
		}
		if r[0] == r[1] {
			items = append(items, fmt.Sprint(r[0]))
		} else {
			items = append(items, fmt.Sprint(r[0], "-", r[1]))
		}
	}
	return strings.Join(items, ",")
}

// stop says at which line a run has ended. All earlier lines are stored. Of that line and the later
// ones, those in neither set are not stored.
type stop struct {
	line            uint
	cause           error
	later, doubtful lineSet // later has the stored lines, one to a range.
}

// stopOf returns the first failure in a window that was sent, or nil.
func stopOf(shares []*share) (first *stop) {
	for _, s := range shares {
		if s.err == nil {
			continue
		}
		if first == nil || s.lines[s.stored] < first.line {
			first = &stop{line: s.lines[s.stored], cause: s.err}
		}
	}
	if first == nil {
		return nil
	}
	for _, s := range shares {
		first.later.add(s.lines[:s.stored]...)
		first.doubtful.add(s.lines[s.stored:][:s.doubtful]...)
	}
	first.later = first.later.after(first.line)
	return first
}

// report returns the error of the run, which says how to send the rest. sent counts all stored
// messages, and skipped has the lines that the run was told to leave out.
func (s *stop) report(sent int, skipped lineSet) error {
	doubt := ""
	later := "none after it"
	skip := ""
	if len(s.doubtful) == 1 && s.doubtful.has(s.line) {
		doubt = "; this message may or may not have been stored"
	} else if len(s.doubtful) > 0 {
		doubt = fmt.Sprintf("; the lines %v may or may not have been stored", s.doubtful)
	}
	if len(s.later) > 0 {
		later = fmt.Sprintf("after it only the lines %v", s.later)
	} else if len(s.doubtful.after(s.line)) > 0 {
		later = "no other after it"
	}
	if done := append(skipped.after(s.line), s.later...); len(done) > 0 {
		skip = fmt.Sprintf(" -skip-lines %v", done)
	}
	return fmt.Errorf("line %d: %w%s (sent %s before it, and %s); with the same input, "+
		"-from-line %[1]d%[6]s tries this line again, and -from-line %[7]d%[6]s leaves it out",
		s.line, s.cause, doubt, count(sent-len(s.later), "message"), later, skip, s.line+1)
}
