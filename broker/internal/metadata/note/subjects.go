// Package note gives types to the kinds of state that the formats store as text, in rows
// of the filter table. Nothing else knows their names, their encodings or their place in that table.
//
// The table of subjects is closed. New state gets its own state.Kind, as subscriptions have.
// docs/internals/format/state.md describes the stored bytes.
package note

// Subject is a kind of note.
type Subject uint8

// The subjects.
const (
	Filters     Subject = iota // The filters that a group has used.
	Presence                   // The last members of a group.
	Skips                      // The messages of a queue that a group has passed unread.
	Start                      // The ends of the queues at a group's first offset.
	Pulled                     // The range of a queue that a group has received and not committed.
	Reset                      // The last offset reset.
	Former                     // The range in which a group was in a queue of a deleted topic or a lost log.
	Member                     // The positions of one member of a broadcast.
	DeadLetters                // The dead letters that were resent or dismissed.
	Ages                       // The ages of the log, for compaction.
	Loss                       // The log offset of a recent loss.
	SentBack                   // The consumers that were sent back from outdated offsets.
	Unclean                    // The report of an unclean start or election.
	Added                      // The topic is new here, and its readers on other broker groups are not known yet.
	Suspects                   // The groups that may have read a deleted topic of this name unnoticed.
)

// lifetime says which deletion removes a note. It decides under which names the note is stored.
type lifetime uint8

const (
	withTopicOrGroup lifetime = iota // The deletion of its topic, or of its group's offsets.
	withGroup                        // The deletion of its group's offsets.
	withTopic                        // The deletion of its topic.
	withStore                        // None.
)

var subjects = [...]struct {
	name     string
	numbered bool // The name is followed by Key.QueueID.
	codec    codec
	lifetime lifetime
}{
	Filters:     {"filters", false, asJSON, withTopicOrGroup},
	Presence:    {"presence", false, asJSON, withGroup},
	Skips:       {"skips", true, asJSON, withTopicOrGroup},
	Start:       {"start", false, asJSON, withTopicOrGroup},
	Pulled:      {"pulled", true, asRange, withTopicOrGroup},
	Reset:       {"reset", false, asJSON, withTopicOrGroup},
	Former:      {"former", true, asRange, withTopicOrGroup},
	Member:      {"member", true, asJSON, withTopicOrGroup},
	DeadLetters: {"letters", false, asJSON, withTopicOrGroup},
	Ages:        {"ages", false, asJSON, withStore},
	Loss:        {"loss", false, asJSON, withStore},
	SentBack:    {"sent", true, asJSON, withTopicOrGroup},
	Unclean:     {"unclean", false, asJSON, withStore},
	Added:       {"added", false, asJSON, withTopic},
	Suspects:    {"suspects", false, asJSON, withTopic},
}
