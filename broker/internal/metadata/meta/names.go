package meta

import (
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/remoting/code"
)

// Bits of a topic's system flag (Java: TopicSysFlag).
const (
	FlagUnit           = 1
	FlagUnitSubscribed = 2
)

// Limits on the length of names.
const (
	MaxTopicLen = schema.MaxTopicLen
	MaxGroupLen = schema.MaxGroupLen
	// MaxGroupTopicLen applies to retry and dead-letter topics.
	MaxGroupTopicLen = schema.MaxGroupTopicLen
	// MaxNameLen bounds every name in the state, including imported ones.
	MaxNameLen = 512
)

// FAQ is the suffix that Java adds to some error messages.
const FAQ = " See https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details."

// ValidateTopic checks a topic name.
func ValidateTopic(name string) error { return schema.ValidateTopic(name) }

// ValidateGroup checks the name of a consumer group.
func ValidateGroup(name string) error { return schema.ValidateGroup(name) }

// Clip shortens an unvalidated name for use in an error message.
func Clip(name string) string { return schema.Clip(name) }

// UnknownTopic returns the error of an administrative request for a missing topic.
func UnknownTopic(name string) error {
	return code.New(code.TopicNotExist, "topic[%s] not exist", Clip(name))
}

// UnknownGroup returns the error of a request that does not create a missing group.
func UnknownGroup(name string) error {
	return code.New(code.SubscriptionGroupNotExist, "Group %s not exist!", Clip(name))
}
