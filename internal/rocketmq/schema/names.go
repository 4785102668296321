// Package schema says which names, attributes and quotas a broker takes. Tools use it to check a change
// before they begin it.
package schema

import (
	"errors"
	"fmt"
	"strings"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/remoting/code"
)

// Limits on the length of names.
const (
	MaxTopicLen = 127
	MaxGroupLen = 120
	// MaxGroupTopicLen applies to retry and dead-letter topics.
	MaxGroupTopicLen = 255
)

// ValidateTopic checks a topic name. The errors are those of Java's TopicValidator.
func ValidateTopic(name string) error {
	if err := validateCharacters("topic", name); err != nil {
		return err
	}
	limit := MaxTopicLen
	if message.IsRetryTopic(name) || strings.HasPrefix(name, message.DLQPrefix) {
		limit = MaxGroupTopicLen
	}
	if len(name) > limit {
		return code.New(code.InvalidParameter, "The specified topic is longer than topic max length.")
	}
	return nil
}

// CheckTraceTopic fails for a value of grpcTraceTopic to which no trace can be written.
func CheckTraceTopic(name string) error {
	switch {
	case name == "":
		return nil
	case ValidateTopic(name) != nil:
		return fmt.Errorf("all traces are dropped: a topic's name has up to %d letters, digits, %%, |, - and _",
			MaxTopicLen)
	case rocketmq.TopicIs(name, rocketmq.NoSends):
		return errors.New("all traces are dropped: only brokers write to this topic")
	}
	return nil
}

// ValidateGroup checks the name of a consumer group.
func ValidateGroup(name string) error {
	if err := validateCharacters("group", name); err != nil {
		return err
	}
	if len(name) > MaxGroupLen {
		return code.New(code.InvalidParameter, "The specified group is longer than group max length %d.", MaxGroupLen)
	}
	return nil
}

func validateCharacters(kind, name string) error {
	if strings.TrimSpace(name) == "" {
		return code.New(code.InvalidParameter, "The specified %s is blank.", kind)
	}
	if strings.ContainsFunc(name, rocketmq.IllegalInName) {
		return code.New(code.InvalidParameter,
			"The specified %s: %s, contains illegal characters, allowing only ^[%%|a-zA-Z0-9_-]+$", kind, Clip(name))
	}
	return nil
}

// Clip shortens an unvalidated name for use in an error message.
func Clip(name string) string { return name[:min(len(name), MaxGroupTopicLen)] }

// RetryOwner returns a consumer group whose POP retries go to the retry topic of the named one, or "". The
// group a has the same one for the topic b as the group a_b has for all topics.
func RetryOwner(name string, bothExist func(group, topic string) bool) string {
	for i := range len(name) {
		if name[i] == '_' && bothExist(name[:i], name[i+1:]) {
			return name[:i]
		}
	}
	return ""
}
