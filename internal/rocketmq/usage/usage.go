// Package usage is the extension of LIST_OWN_TOPICS by which a broker says how much its topics
// hold.
package usage

// Field in LIST_OWN_TOPICS has the name of a topic, or All. The answer is then a JSON object with a
// Topic for each name. A broker that does not know the field answers with the array of names.
const Field = "castorUsage"

// All is the value of Field for every topic that the user may see.
const All = "*"

// Topic describes the messages of a topic that a broker has in its consume queues and does not
// hide.
type Topic struct {
	Messages int64 `json:"messages,omitempty"`
	// Bytes estimates their size as records in one replica's log, from a sample.
	Bytes int64 `json:"bytes,omitempty"`
	// PerSecond is the number of messages stored each second, averaged over the last minute.
	PerSecond float64 `json:"perSecond,omitempty"`
}

// Add adds the share of another broker group.
func (t *Topic) Add(other Topic) {
	t.Messages += other.Messages
	t.Bytes += other.Bytes
	t.PerSecond += other.PerSecond
}
