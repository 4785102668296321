package adminext

import (
	"cmp"
	"slices"
)

// Limits of one broker's FindResult.
const (
	MaxMatches = 64
	// MaxGroups bounds the groups of one match. Those that have consumed it are the first to be left out.
	MaxGroups = 200
)

// FindRequest is the body of FIND_MESSAGES.
type FindRequest struct {
	// Topic is empty for all topics that the caller may read.
	Topic string `json:"topic"`
	// Key is a key, a message id or an offset id.
	Key string `json:"key"`
	// BeginMs and EndMs bound the store time of a message or of a copy, inclusively. 0 is no bound.
	BeginMs int64 `json:"beginMs"`
	EndMs   int64 `json:"endMs"`
	// Group restricts the consumer groups of each match to one.
	Group string `json:"group"`
	// Resume is that of a Gap of the same broker group, or 0 to begin with the newest messages.
	Resume int64 `json:"resume,omitempty"`
	// WithinMs, unless it is 0, shortens the time in which the broker looks for the key.
	WithinMs int64 `json:"withinMs,omitempty"`
}

// FindResult is the response to FIND_MESSAGES.
type FindResult struct {
	Matches []Match `json:"matches"` // Newest first.
	Gaps    []Gap   `json:"gaps"`
}

// State says where a message is, for all consumer groups or for one.
type State string

// The states of a message that no consumer can see.
const (
	Waiting    State = "waiting"     // It is a timer or has a delay level.
	Undecided  State = "undecided"   // Its transaction is open.
	RolledBack State = "rolled-back" // Its transaction ended without a commit.
	Discarded  State = "discarded"   // Its transaction stayed open beyond the last check.
	Recalled   State = "recalled"    // Its timer ended without a delivery.
	Expired    State = "expired"     // It was stored, and its topic no longer has it.
)

// The states of a message, and of a message in a group.
const (
	Stored  State = "stored" // It is in its topic. A group has not received it yet.
	Moved   State = "moved"  // It was handed to another broker group.
	Unknown State = "unknown"
)

// The states of a message in a group.
const (
	InFlight  State = "in-flight" // A consumer has it, and has not acknowledged it.
	Retried   State = "retried"   // An attempt has failed, and the next has not begun.
	Dead      State = "dead"      // It is a dead letter that is still to do.
	Resent    State = "resent"    // It was a dead letter, and was sent again.
	Dismissed State = "dismissed" // It is a dead letter that an operator has given up.
	Filtered  State = "filtered"  // The group's subscription excludes it.
	Skipped   State = "skipped"   // The group's offset was moved past it.
	Missed    State = "missed"    // The group has passed it for a Reason that nobody has chosen.
	Consumed  State = "consumed"  // The group's offset is past it and past all its retries.
)

// Awaited reports whether the next step is up to the group's consumers.
func (s State) Awaited() bool { return s == Stored || s == Retried }

// Reason says why a message is in its state, where the state alone does not.
type Reason string

// The reasons.
const (
	Offline       Reason = "offline"        // The group has no consumer.
	Unsubscribed  Reason = "unsubscribed"   // The group's consumers do not subscribe to the topic.
	Broadcast     Reason = "broadcast"      // Each consumer keeps its own offsets.
	FilterChanged Reason = "filter-changed" // It matches only some of the filters that the group has had since.
	Reset         Reason = "reset"          // An offset reset has skipped it.
	StartedLater  Reason = "started-later"  // The group began after it.
	NotStarted    Reason = "not-started"    // The group has no offset, and may begin after it.
	QueueFull     Reason = "queue-full"     // Too many messages of its queue wait for their keys.
	LiteExpired   Reason = "lite-expired"   // Its lite topic has expired, and the offsets with it.
	NoIndex       Reason = "no-index"       // Copies of the message may have been missed.
	Changing      Reason = "changing"       // Its state changed during each attempt to read it.
	NoOriginal    Reason = "no-original"    // Only a retry or a dead letter was found.
	NoStates      Reason = "no-states"      // Its broker does not report the states in groups.
	OffsetPassed  Reason = "offset-passed"  // Such a broker has an offset of the group that is past it.
)

// Place locates a record.
type Place struct {
	Broker string `json:"broker"`
	// StoredIn is the topic of the record, which may be a system, retry or dead-letter topic.
	StoredIn string `json:"storedIn"`
	QueueID  int32  `json:"queueId"`
	Offset   int64  `json:"offset"`
	Position int64  `json:"position"` // In the CommitLog.
	StoredMs int64  `json:"storedMs"`
}

// Match is a message that a producer has sent. Its Place is that of the record that decides State.
type Match struct {
	ID    string `json:"id"`
	Topic string `json:"topic"`
	Keys  string `json:"keys"`
	Tag   string `json:"tag"`
	Place
	State  State  `json:"state"`
	Reason Reason `json:"reason,omitempty"`
	// DueMs is the delivery time of a timer or delayed message that was not delivered.
	DueMs int64 `json:"dueMs,omitempty"`
	// ProducerGroup and Checks describe a transaction that was not committed.
	ProducerGroup string `json:"producerGroup,omitempty"`
	Checks        int64  `json:"checks,omitempty"`

	// Groups holds the groups that the caller may see, with the unfinished ones first.
	Groups []GroupState `json:"groups"`
	// MoreGroups counts those beyond MaxGroups.
	MoreGroups int `json:"moreGroups,omitempty"`
}

// GroupState is the state of a message in one consumer group.
type GroupState struct {
	Group  string `json:"group"`
	State  State  `json:"state"`
	Reason Reason `json:"reason,omitempty"`
	// Retries counts the failed attempts.
	Retries int64 `json:"retries,omitempty"`
	// UntilMs is when a retry is due or a lease ends, if that is known.
	UntilMs int64 `json:"untilMs,omitempty"`
	// Behind is the queue offset of the earlier message of its sharding key for which a stored message waits.
	Behind *int64 `json:"behind,omitempty"`
	// Filter is the expression that excludes the message.
	Filter string `json:"filter,omitempty"`
	// FilterError says why Filter cannot be evaluated for the message, if that is what excludes it.
	FilterError string `json:"filterError,omitempty"`
	// WasDead is set if the state is that of a dead letter that was sent again.
	WasDead bool `json:"wasDead,omitempty"`
	// Copy is the group's newest retry or dead letter of the message, or nil.
	Copy *Place `json:"copy,omitempty"`
}

// urgency orders the states in a group, beginning with those that need an operator.
var urgency = []State{
	Dead, Missed, Expired, Unknown, Retried, Resent, InFlight, Stored, Moved, Skipped, Dismissed, Filtered, Consumed,
}

// CompareGroups orders the groups of a Match.
func CompareGroups(a, b GroupState) int {
	return cmp.Or(cmp.Compare(slices.Index(urgency, a.State), slices.Index(urgency, b.State)),
		cmp.Compare(a.Group, b.Group))
}

// Cause says why a search may have missed something.
type Cause string

// The causes.
const (
	TooMany     Cause = "too-many"    // There are older matches.
	TooSlow     Cause = "too-slow"    // The broker has run out of time.
	IndexOff    Cause = "index-off"   // messageIndexEnable is false.
	Unreadable  Cause = "unreadable"  // A part of the index or of the log cannot be read.
	NotMaster   Cause = "not-master"  // A replica has answered, whose states may be old.
	Unreachable Cause = "unreachable" // A broker group has not answered, or has refused.
	Unsupported Cause = "unsupported" // A broker knows no states, and searches only a named topic.
	LongTrace   Cause = "long-trace"  // A broker may have older trace messages of an id than it lists.
)

// Gap is a reason why a search is incomplete.
type Gap struct {
	Broker string `json:"broker"`
	Cause  Cause  `json:"cause"`
	Detail string `json:"detail,omitempty"` // An error's text.
	// Resume, unless it is 0, lets another request go on where this search has stopped.
	Resume int64 `json:"resume,omitempty"`
	// ReachedMs is the store time back to which such a search has come, if that is known.
	ReachedMs int64 `json:"reachedMs,omitempty"`
}
