package adminext

// ResetIDField is the ext field with which a tool marks the requests that make up one offset reset.
const ResetIDField = "castorReset"

// DeadLetteredField marks the reset of one queue past one message, which the tool has made a dead letter.
const DeadLetteredField = "castorDeadLettered"

// LeaveOutField holds the offset of a message that the tool has made a dead letter. It turns the reset of one
// queue into one to the group's present offset, after which the group does not get that message.
const LeaveOutField = "castorLeaveOut"

// TargetsField marks a reset of all queues whose body is a ResetTargets. The time then only names
// the reset.
const TargetsField = "castorTargets"

// ResetTargets has the new offsets that a tool has shown, by topic and queue id. Beside the topic
// of the reset, it may have those with the retries of its popped messages. Any other queue stays as
// it is.
type ResetTargets map[string]map[int32]int64

// MaxLeftOut bounds the messages of a topic that a broker leaves out ahead of a group's offsets.
const MaxLeftOut = 64

// NoUndoRemark is the reason with which brokers and tools refuse to undo a reset in a light message queue.
const NoUndoRemark = "a reset in a light message queue or a lite topic cannot be undone"

// Undo is the body of GET_LAST_RESET and UNDO_RESET.
type Undo struct {
	Group string `json:"group"`
	Topic string `json:"topic"`
	// ID is that of the reset to undo.
	ID string `json:"id"`
	// AllowExpired lets a queue whose old offset has expired go to its oldest message.
	AllowExpired bool `json:"allowExpired"`
}

// LastReset describes the last offset reset of a consumer group in a topic, on one broker group. It
// is the response to GET_LAST_RESET and UNDO_RESET.
type LastReset struct {
	// ID is the same on all broker groups that a reset has reached. It is empty if there is no reset.
	ID     string `json:"id"`
	TimeMs int64  `json:"timeMs"`
	Undone bool   `json:"undone"`
	// Queues leaves out those in which the group had no offset.
	Queues []QueueReset `json:"queues"`
	// Recreated is set if there is no reset, and an earlier topic of that name was deleted.
	Recreated bool `json:"recreated"`
	// CanLeaveOut is set by brokers that know LeaveOutField. LeftOut holds by queue id the offsets that it has
	// named, and that the group has yet to pass.
	CanLeaveOut bool              `json:"canLeaveOut,omitempty"`
	LeftOut     map[int32][]int64 `json:"leftOut,omitempty"`
	// TakesTargets is set if the broker would follow TargetsField in this topic.
	TakesTargets bool `json:"takesTargets,omitempty"`
}

// QueueReset is the part of a reset in one queue.
type QueueReset struct {
	QueueID int32 `json:"queueId"`
	// Old and New are the offsets before and after the reset.
	Old int64 `json:"old"`
	New int64 `json:"new"`
	// Current is where the group is now, and Min is the first offset that the queue still has.
	Current int64 `json:"current"`
	Min     int64 `json:"min"`
}

// Expired counts the messages that undoing the reset cannot bring back.
func (r *LastReset) Expired() (n int64) {
	for _, q := range r.Queues {
		n += max(q.Min-q.Old, 0)
	}
	return n
}

// SkipsRetries reports whether a reset to a time also skips the retries of popped messages. Only one to the
// present does, give or take the tool's clock. A reset to the past is a replay, which must lose nothing.
func SkipsRetries(targetMs, nowMs int64) bool {
	const presentMs = 30_000
	return targetMs < 0 || nowMs-targetMs < presentMs
}
