// Package readers defines Castor's extension of QUERY_TOPIC_CONSUME_BY_WHO, which says how a topic is read.
package readers

// Field in the request asks for a Report instead of the list alone.
const Field = "withReaders"

// Report is the answer. Apache's broker and earlier releases fill in only Groups.
type Report struct {
	Groups   []string `json:"groupList"`
	Extended bool     `json:"extended"`
	Locking  []string `json:"locking"` // These lock queues of the topic, as orderly consumers do.
	Pulling  []string `json:"pulling"` // These have pulled it from this broker, whether they commit or not.
}
