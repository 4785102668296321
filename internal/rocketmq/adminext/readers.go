package adminext

// ReadersField is an ext field of QUERY_TOPIC_CONSUME_BY_WHO. It asks for Readers instead of the
// list of groups alone.
const ReadersField = "withReaders"

// Readers says how a topic is read. Apache's broker fills in only Groups.
type Readers struct {
	Groups   []string `json:"groupList"`
	Extended bool     `json:"extended"`
	Locking  []string `json:"locking"` // These lock queues of the topic, as orderly consumers do.
	Pulling  []string `json:"pulling"` // These have pulled it from this broker, whether they commit or not.
	// Following has the groups that are owed every queue of the topic, whether they are online or not.
	Following []string `json:"following"`
}

// StartedField is an ext field of QUERY_CONSUMER_OFFSET without setZeroIfNotFound. A consumer group that
// reads the topic, but has no offset in the queue yet, then gets the offset from which it is owed the queue.
const StartedField = "castorStarted"
