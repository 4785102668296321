package adminclient

import (
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/body"
)

// DeadCause says why a message has become a dead letter. No client sends its consumer's error to a
// broker, so the cause follows from a proxy's mark, or from the attempts and the consumer group's present settings.
type DeadCause string

// The causes.
const (
	RetriesExhausted DeadCause = "retries-exhausted"
	GivenUp          DeadCause = "given-up"
	Undeliverable    DeadCause = "undeliverable"
	UnknownCause     DeadCause = "unknown"
)

// CauseOf returns the cause of a dead letter. group is nil if it could not be read.
func CauseOf(m *Message, group *body.SubscriptionGroupConfig) DeadCause {
	switch attempts := rocketmq.Attempts(&m.Record); {
	case m.Properties[rocketmq.PropUndeliverable] != "":
		return Undeliverable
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
	case Undeliverable:
		return "Client cannot take it"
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
