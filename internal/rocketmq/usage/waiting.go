package usage

import (
	"cmp"
	"fmt"
	"strings"
)

// WaitingField, beside a Field that names one topic, asks for a Report in place of the Topic.
const WaitingField = "castorWaiting"

// Report is the answer to WaitingField. A broker that does not know the field leaves it empty.
type Report struct {
	Waiting *Waiting `json:"waiting"`
}

// Waiting counts the messages of a topic that are not in its queues.
type Waiting struct {
	Timers       int64 `json:"timers"`
	Delayed      int64 `json:"delayed"`
	Transactions int64 `json:"transactions"`
	// Retries are those of POP consumers, and those of other consumers that wait for their delay.
	Retries int64 `json:"retries"`
	// Partial means that there may be more.
	Partial bool `json:"partial"`
}

// Add adds the share of another broker group.
func (w *Waiting) Add(other Waiting) {
	w.Timers += other.Timers
	w.Delayed += other.Delayed
	w.Transactions += other.Transactions
	w.Retries += other.Retries
	w.Partial = w.Partial || other.Partial
}

// String lists the counts that are not 0. A nil Waiting is unknown.
func (w *Waiting) String() string {
	if w == nil || *w == (Waiting{Partial: true}) {
		return "unknown"
	}
	var parts []string
	add := func(name string, n int64) {
		if n > 0 {
			parts = append(parts, fmt.Sprint(name, " ", n))
		}
	}
	add("timers", w.Timers)
	add("delayed", w.Delayed)
	add("open transactions", w.Transactions)
	add("retries", w.Retries)
	if w.Partial {
		parts = append(parts, "and perhaps more")
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}
