package deadletter

import (
	"cmp"
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// Range is a run of dead letters that were handled in the same way.
type Range = adminext.DeadLetterRange

// ranges is sorted by queue and offset. Its elements are not empty, and do not overlap.
type ranges []Range

// without returns the parts of the ranges that lie outside cut.
func (list ranges) without(cut Range) (rest ranges) {
	for _, r := range list {
		if r.QueueID != cut.QueueID {
			rest = append(rest, r)
			continue
		}
		before := r
		after := r
		before.End, after.Begin = min(r.End, cut.Begin), max(r.Begin, cut.End)
		for _, part := range []Range{before, after} {
			if part.Begin < part.End {
				rest = append(rest, part)
			}
		}
	}
	return rest
}

// with adds a range that is not empty. A letter that was resent stays so, because a dismissal does
// not take its copy back.
func (list ranges) with(r Range) ranges {
	added := ranges{r}
	for _, old := range list {
		if old.State == adminext.Resent {
			added = added.without(old)
		}
	}
	for _, part := range added {
		list = append(list.without(part), part)
	}
	slices.SortFunc(list, func(a, b Range) int {
		return cmp.Or(cmp.Compare(a.QueueID, b.QueueID), cmp.Compare(a.Begin, b.Begin))
	})
	var joined ranges
	for _, next := range list {
		last := len(joined) - 1
		if last >= 0 && joined[last].QueueID == next.QueueID && joined[last].End == next.Begin &&
			joined[last].State == next.State {
			joined[last].End = next.End
		} else {
			joined = append(joined, next)
		}
	}
	return joined
}

// within returns the parts of the ranges that lie in [low, end) of a queue.
func (list ranges) within(queueID int32, low, end int64) (parts ranges) {
	for _, r := range list {
		r.Begin = max(r.Begin, low)
		r.End = min(r.End, end)
		if r.QueueID == queueID && r.Begin < r.End {
			parts = append(parts, r)
		}
	}
	return parts
}
