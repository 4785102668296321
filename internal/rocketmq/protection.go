package rocketmq

import (
	"fmt"
	"strings"
)

// ProtectionAttribute names the attribute that keeps a topic from being deleted or emptied.
const ProtectionAttribute = "deletion.protection"

// IsProtected reports whether the attributes of a topic protect it.
func IsProtected(attributes map[string]string) bool {
	return strings.EqualFold(attributes[ProtectionAttribute], "true")
}

// ProtectionRemark returns the reason with which brokers and tools refuse to delete or empty a topic.
func ProtectionRemark(topic string) string {
	return fmt.Sprintf("the topic %s is protected against deletion and emptying; set its attribute %s to false first",
		topic, ProtectionAttribute)
}
