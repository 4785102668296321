package adminclient

import (
	"slices"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// DeadLetterMarks holds the handled ranges by broker name. A broker is absent if they are unknown.
type DeadLetterMarks map[string][]adminext.DeadLetterRange

// State returns the state of the dead letter at an offset.
func (marks DeadLetterMarks) State(q Queue, offset int64) adminext.State {
	ranges, known := marks[q.BrokerName]
	if !known {
		return adminext.Unknown
	}
	for _, r := range ranges {
		if r.QueueID == q.QueueID && r.Begin <= offset && offset < r.End {
			return r.State
		}
	}
	return adminext.Dead
}

// Count returns the number of letters in each state.
func (marks DeadLetterMarks) Count(spans []Span) map[adminext.State]int64 {
	counts := map[adminext.State]int64{}
	for _, s := range spans {
		ranges, known := marks[s.Queue.BrokerName]
		if !known {
			counts[adminext.Unknown] += s.End - s.Begin
			continue
		}
		counts[adminext.Dead] += s.End - s.Begin
		for _, r := range ranges {
			if n := min(r.End, s.End) - max(r.Begin, s.Begin); n > 0 && r.QueueID == s.Queue.QueueID {
				counts[r.State] += n
				counts[adminext.Dead] -= n
			}
		}
	}
	return counts
}

// Trim removes the handled letters from both ends of a span, so that a list need not read them.
func (marks DeadLetterMarks) Trim(s Span) Span {
	ranges := marks[s.Queue.BrokerName]
	for _, r := range ranges {
		if r.QueueID == s.Queue.QueueID && r.Begin <= s.Begin {
			s.Begin = max(s.Begin, r.End)
		}
	}
	for _, r := range slices.Backward(ranges) {
		if r.QueueID == s.Queue.QueueID && r.End >= s.End {
			s.End = min(s.End, r.Begin)
		}
	}
	return s
}
