package account

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// maxSkips bounds the skips of one group in one queue. It exceeds twice the number of reasons, so a
// longer list always has two skips that can be merged.
const maxSkips = 32

// Skip is a range of offsets [Begin, End) in which a group has passed messages without consuming them.
type Skip struct {
	Begin int64 `json:"begin"`
	End   int64 `json:"end"`
	// Reason is empty in the skips of earlier releases, which have only Reset.
	Reason adminext.Reason `json:"reason,omitempty"`
	Reset  bool            `json:"reset,omitempty"`
	// Others counts the offsets in the range that are not part of the skip, because it was merged from
	// several. Invariant: 0 <= Others < End - Begin.
	Others int64 `json:"others,omitempty"`
	// Open means that the messages count as missed, and that no operator has dismissed them.
	Open bool `json:"open,omitempty"`
	// TimeMs is when the last of them was passed.
	TimeMs int64 `json:"timeMs,omitempty"`
}

// Count returns the number of messages.
func (s Skip) Count() int64 { return s.End - s.Begin - s.Others }

// Exact reports whether the group has passed every message of the range for this reason.
func (s Skip) Exact() bool { return s.Others == 0 }

// skipSet holds the skips of a group in a queue, ordered by Begin. Its methods return new lists.
//
// Invariant: every offset that the group has passed without consuming its message lies in a skip, and
// is counted by exactly one. A skip set forgets the places of old messages, but not their number.
type skipSet []Skip

// with adds an exact skip, apart from the offsets that are counted already.
func (l skipSet) with(added Skip) skipSet {
	parts := []Skip{added}
	for _, old := range l {
		// A member that reads a range again passes the same messages of other members again.
		passedAgain := old.Reason == added.Reason && added.Reason == adminext.MemberFilter
		if old.Exact() || passedAgain {
			parts = without(parts, old)
		}
	}
	next := slices.Concat(l, slices.DeleteFunc(parts, func(s Skip) bool { return s.Begin >= s.End }))
	return next.compacted()
}

func without(parts []Skip, cut Skip) (rest []Skip) {
	for _, s := range parts {
		before := s
		after := s
		before.End, after.Begin = min(s.End, cut.Begin), max(s.Begin, cut.End)
		for _, part := range []Skip{before, after} {
			if part.Begin < part.End {
				rest = append(rest, part)
			}
		}
	}
	return rest
}

// compacted joins the skips that touch, and then merges the lowest ones until the list is short enough.
// It reuses l.
func (l skipSet) compacted() skipSet {
	slices.SortStableFunc(l, func(a, b Skip) int { return cmp.Compare(a.Begin, b.Begin) })
	for i := len(l) - 1; i > 0; i-- {
		if l[i-1].End == l[i].Begin && l[i-1].Exact() && l[i].Exact() && alike(l[i-1], l[i]) {
			l = l.merged(i-1, i)
		}
	}
	for j := 1; len(l) > maxSkips && j < len(l); {
		if i := slices.IndexFunc(l[:j], func(s Skip) bool { return alike(s, l[j]) }); i >= 0 {
			l = l.merged(i, j)
		} else {
			j++
		}
	}
	return l
}

func alike(a, b Skip) bool { return a.Reason == b.Reason && a.Open == b.Open }

func (l skipSet) merged(i, j int) skipSet {
	a := &l[i]
	b := l[j]
	count := a.Count() + b.Count()
	a.End = max(a.End, b.End)
	a.TimeMs = max(a.TimeMs, b.TimeMs)
	a.Others = max(a.End-a.Begin-count, 0)
	return slices.Delete(l, j, j+1)
}

// before returns the skips of a group that reads everything from an offset on again.
func (l skipSet) before(offset int64) (kept skipSet) {
	for _, s := range l {
		if s.End > offset {
			count := s.Count()
			exact := s.Exact()
			s.End = offset
			s.Others = 0
			if !exact { // Which of its messages are left is unknown, so their number may be too high.
				s.Others = max(min(max(offset-s.Begin-count, 1), offset-s.Begin-1), 0)
			}
		}
		if s.Begin < s.End {
			kept = append(kept, s)
		}
	}
	return kept
}

// dismissed returns the skips without any that is open.
func (l skipSet) dismissed() skipSet {
	next := slices.Clone(l)
	for i := range next {
		next[i].Open = false
	}
	return next.compacted()
}

// at returns the skip that has passed an offset, or else one that may have.
func (l skipSet) at(offset int64) (found Skip, ok bool) {
	for _, s := range l {
		isBetter := !ok || s.Exact()
		if s.Begin <= offset && offset < s.End && isBetter {
			found = s
			ok = true
		}
	}
	return found, ok
}
