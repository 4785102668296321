package change

import (
	"crypto/sha256"
	"fmt"
	"math"

	"github.com/castor-mq/castor/app/admin/adminclient"
)

// Terms are what a question says of a plan, and so what its answer allows. After the answer, a tool
// plans again within the Bounds, and carries that plan out only if Review finds it Agreed.
//
// The console keeps their JSON in the form of the question. They give no right: whoever forges them
// has only skipped a question.
type Terms struct {
	// Facts is a digest of all that must stay as it was shown.
	Facts string `json:"facts"`
	// Counts are the numbers of messages that the change costs or moves. They may shrink.
	Counts []int64 `json:"counts,omitempty"`
	// Growing is set if the question has said that the counts grow, and that its answer covers
	// that.
	Growing bool `json:"growing,omitempty"`
	// Bounds keeps the messages that have arrived since the question out of the change.
	Bounds *adminclient.Bounds `json:"bounds,omitempty"`
}

// State adds facts. They are compared as fmt prints them, so none may contain a pointer.
func (t *Terms) State(facts ...any) {
	t.Facts = fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s%#v", t.Facts, facts)))
}

// Count adds counts.
func (t *Terms) Count(counts ...int64) { t.Counts = append(t.Counts, counts...) }

// Verdict says whether a tool must ask, and why.
type Verdict int

// The verdicts.
const (
	Unasked Verdict = iota
	Agreed
	Changed // A fact is no longer as it was shown.
	Grown   // A count is higher than it was shown.
)

// Remark returns the sentences that precede a repeated question, or "".
func (v Verdict) Remark() string {
	return map[Verdict]string{
		Changed: "The cluster has changed since the question, so nothing was done yet.",
		Grown: "The numbers have grown since the question, so nothing was done yet. " +
			"Your next answer also covers their further growth.",
	}[v]
}

// Review compares the terms of the present plan with those of the question that was answered, which
// are nil if there was none. After Grown it sets t.Growing, or a busy topic would be asked about
// for ever.
func (t *Terms) Review(shown *Terms) Verdict {
	if shown == nil {
		return Unasked
	}
	if t.Facts != shown.Facts || len(t.Counts) != len(shown.Counts) {
		return Changed
	}
	for i, count := range t.Counts {
		if count > shown.Counts[i] && !shown.Growing {
			t.Growing = true
			return Grown
		}
	}
	return Agreed
}

// Within returns the bounds of terms, which may be nil.
func (t *Terms) Within() *adminclient.Bounds {
	if t == nil {
		return nil
	}
	return t.Bounds
}

// StateReset adds what a question says of a reset.
func (t *Terms) StateReset(p *adminclient.ResetPlan) {
	t.State(p.Group, p.Topic, p.Broadcast)
	for _, m := range p.Moves {
		t.State(m.Queue.MessageQueue)
	}
	skipped, replayed := adminclient.SumMoves(p.Moves)
	if p.Online { // The plan's notes say that the members go on consuming.
		replayed = math.MaxInt64
	}
	t.Count(skipped, p.SkippedRetries, replayed)
	t.Bounds = p.Bounds()
}
