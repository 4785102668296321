package adminext

// MaxListedDeletions bounds the answer to LIST_DELETIONS.
const MaxListedDeletions = 1000

// DeletionQuery is the body of LIST_DELETIONS.
type DeletionQuery struct {
	// Subject is TopicSubject or GroupSubject, with a name or alone for all names. Empty selects all.
	Subject string `json:"subject"`
}

// Deletions is the answer to LIST_DELETIONS.
type Deletions struct {
	// Deletions has the newest first. Omitted counts the older ones beyond MaxListedDeletions.
	Deletions []Deletion `json:"deletions"`
	Omitted   int64      `json:"omitted"`
}

// Restoration is the body of UNDO_DELETION, whose answer is the Deletion. The request can be repeated.
// It waits for a short time. If the Deletion is still Restoring then, LIST_DELETIONS shows its progress.
// If that shows it as Kept again, the master has changed or the attempt has failed, and a repetition of
// the request begins anew or returns the failure.
type Restoration struct {
	Subject string `json:"subject"`
	ID      string `json:"id"`
}

// DeletionState says how far a deletion is undone.
type DeletionState string

// The states of a deletion.
const (
	Kept      DeletionState = "kept"
	Restoring DeletionState = "restoring"
	Restored  DeletionState = "restored"
)

// Deletion describes what one broker group has kept of a topic that was deleted or emptied, or of a
// consumer group that was deleted.
type Deletion struct {
	// Subject is TopicSubject or GroupSubject with the name.
	Subject string `json:"subject"`
	// Topic is set if only the subscription of a consumer group to this topic was ended.
	Topic string `json:"topic,omitempty"`
	// ID tells the deletions of a subject apart. It differs between broker groups.
	ID      string        `json:"id"`
	Emptied bool          `json:"emptied"`
	State   DeletionState `json:"state"`
	// TimeMs is when the deletion was ordered, also if this broker group has learned of it later.
	TimeMs int64 `json:"timeMs"`
	// Messages and Offsets count what the deletion has removed. For a consumer group, the messages are
	// its retries.
	Messages int64 `json:"messages"`
	Offsets  int64 `json:"offsets"`
	// The retention keeps all those messages until WholeUntilMs, and the rest of the deletion until
	// UntilMs. Both are 0 if it is unlimited. A full disk or the limit on kept deletions can end them earlier.
	WholeUntilMs int64 `json:"wholeUntilMs"`
	UntilMs      int64 `json:"untilMs"`

	// Percent is the progress of the search of the log while the state is Restoring.
	Percent int64 `json:"percent"`
	// RestoredMessages counts the messages that have come back, once the state is Restored.
	RestoredMessages int64 `json:"restoredMessages"`
	// PartOf is the ID of an earlier deletion that this one only repeats, and whose restoration includes it.
	PartOf string `json:"partOf,omitempty"`

	// The following fields are filled only if the request has named the subject.

	// Obstacle is a sentence that says why the deletion cannot be undone now, or is empty.
	Obstacle string `json:"obstacle"`
	// InUse is set if the obstacle is that the name is in use again. Its deletion removes the obstacle.
	InUse bool `json:"inUse"`
	// Losses has a sentence for each kind of thing that does not come back.
	Losses []string `json:"losses"`
}

// Unsubscription is the body of END_SUBSCRIPTION, and its answer. A Restoration undoes it.
type Unsubscription struct {
	Group  string `json:"group"`
	Topic  string `json:"topic"`
	DryRun bool   `json:"dryRun"`
	// The answer says whether the group was a reader of the topic, and counts the messages and POP retries
	// that it gives up.
	Found    bool  `json:"found"`
	Messages int64 `json:"messages"`
}
