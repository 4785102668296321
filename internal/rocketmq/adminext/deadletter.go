package adminext

// DeadLetterRange is the range of offsets [Begin, End) in a queue of dead letters.
type DeadLetterRange struct {
	QueueID int32 `json:"q,omitempty"`
	Begin   int64 `json:"begin"`
	End     int64 `json:"end"`
	State   State `json:"state"` // Resent or Dismissed.
}

// DeadLetterCount describes a group's dead letters on one broker. The response to GET_DEAD_LETTERS
// maps the groups that have any to these. Its body is a group, or empty for all that the caller may see.
type DeadLetterCount struct {
	Total int64 `json:"total"`
	// Open counts those that were neither resent nor dismissed.
	Open int64 `json:"open"`
	// GroupGone means that the broker has the letters, but not their consumer group. Only the list of all says so.
	GroupGone bool `json:"groupGone,omitempty"`
	// Handled holds the others in order, if the request names a group.
	Handled []DeadLetterRange `json:"handled,omitempty"`
}

// Alerting returns the number of letters that raise an alert. Those of a deleted consumer group cannot be resent to
// it, and nobody waits for them.
func (c DeadLetterCount) Alerting() int64 {
	if c.GroupGone {
		return 0
	}
	return c.Open
}

// DeadLetterMarks is the body of MARK_DEAD_LETTERS.
type DeadLetterMarks struct {
	Group  string            `json:"group"`
	Ranges []DeadLetterRange `json:"ranges"`
}

// AddDeadLetters adds the counts of one broker to sums, by group.
func AddDeadLetters(sums, part map[string]DeadLetterCount) {
	for group, c := range part {
		sums[group] = DeadLetterCount{Total: sums[group].Total + c.Total, Open: sums[group].Open + c.Open}
	}
}
