package adminext

import "strconv"

// The further reasons for which a group passes a message without consuming it. See also Reset and
// StartedLater.
const (
	Retention    Reason = "retention"     // It has expired, or its topic was emptied.
	RemovedQueue Reason = "removed-queue" // It has expired in a queue beyond the topic's read queues.
	Damaged      Reason = "damaged"       // No replica has an intact copy.
	MemberFilter Reason = "member-filter" // Another member of the group would have taken it.
	Seek         Reason = "seek"          // A client has set the offset past it.
	NoRetries    Reason = "no-retries"    // It has failed, and its group has no retry queues.
	// Unclean is the reason of a Miss of EveryGroup without a Count. A start or an election may
	// have lost the end of the log.
	Unclean Reason = "unclean"
	// MaybeSkipped is the reason of an Unknown state, in a range of which the group has skipped a part.
	MaybeSkipped Reason = "maybe-skipped"
)

// Missed reports whether the reason makes a message count as missed. The others are choices of the
// group's own application.
func (r Reason) Missed() bool {
	return r == Reset || r == Retention || r == RemovedQueue || r == Damaged || r == MemberFilter
}

// EveryGroup is the Group of the Miss that holds damaged or lost records. Its offsets are those of the log.
const EveryGroup = "*"

// MissQuery is the body of GET_MISSED and DISMISS_MISSED. An empty name selects all.
type MissQuery struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
}

// Misses is the response to GET_MISSED and DISMISS_MISSED.
type Misses struct {
	Misses []Miss `json:"misses"`
}

// Miss stands for Count messages among the offsets [Begin, End) of a queue, which a group has missed.
type Miss struct {
	Group   string `json:"group"`
	Topic   string `json:"topic"`
	QueueID int32  `json:"queueId"`
	Begin   int64  `json:"begin"`
	End     int64  `json:"end"`
	Count   int64  `json:"count"`
	Reason  Reason `json:"reason"`
	// TimeMs is when the group's offset passed the last of them, or 0 if it has not yet.
	TimeMs int64 `json:"timeMs"`
}

// CountText returns Count for people.
func (m Miss) CountText() string {
	if m.Reason == Unclean {
		return "unknown"
	}
	return strconv.FormatInt(m.Count, 10)
}

// MayBeStored reports whether the messages were skipped in a queue, rather than lost.
func (m Miss) MayBeStored() bool {
	isSkipped := m.Reason == Reset || m.Reason == MemberFilter
	return isSkipped && m.QueueID >= 0
}
