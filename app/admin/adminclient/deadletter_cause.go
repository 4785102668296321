package adminclient

import (
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// DeadCause says why a message has become a dead letter. No client sends its consumer's error to a
// broker, so the cause follows from the attempts and from the consumer group's present settings.
type DeadCause string

// The causes.
const (
	RetriesExhausted DeadCause = "retries-exhausted"
	GivenUp          DeadCause = "given-up"
	UnknownCause     DeadCause = "unknown"
)

// CauseOf returns the cause of a dead letter with some attempts. group is nil if it could not be read.
func CauseOf(attempts int32, group *body.SubscriptionGroupConfig) DeadCause {
	switch {
	case group == nil:
		return UnknownCause
	case attempts > group.RetryMaxTimes, group.ConsumeMessageOrderly && attempts == group.RetryMaxTimes:
		return RetriesExhausted
	}
	return GivenUp
}

// Text returns the cause in words.
func (c DeadCause) Text() string {
	switch c {
	case RetriesExhausted:
		return "No retry left"
	case GivenUp:
		return "Client gave up"
	default:
		return "Unknown"
	}
}

// IDs returns all ids by which a dead letter is known: its own, and those of its original.
func (m *Message) IDs() []string {
	return []string{
		m.ID(), m.OffsetID(), m.Properties[message.PropDLQOriginID], m.Properties[message.PropOriginMessageID],
	}
}
