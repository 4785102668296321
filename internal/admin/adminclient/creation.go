package adminclient

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/castor-mq/castor/remoting/body"
)

// Placeholder returns a topic without queues and permission. A tool that creates a topic on several
// broker groups first gives each of them this, so that after an interruption it can tell where the
// topic belongs, and that nobody has used it there.
func Placeholder(t body.TopicConfig) body.TopicConfig {
	t.ReadQueueNums, t.WriteQueueNums, t.Perm = 0, 0, 0
	t.Attributes = AttributeChanges(nil, t.Attributes)
	return t
}

// IsPlaceholder reports whether a topic has neither queues nor a permission.
func IsPlaceholder(t body.TopicConfig) bool {
	return t.ReadQueueNums == 0 && t.WriteQueueNums == 0 && t.Perm == 0
}

// Places reports whether the group has more of a topic than a placeholder, or than WriteSettings
// gives it before it opens.
func (s *Settings) Places(topic string) bool {
	t, _ := s.Topic(topic)
	return t.WriteQueueNums > 0 || t.Perm != 0
}

// OrderList returns the fixed queue list of a topic that has so many write queues on each group.
func OrderList(queues map[string]int32) string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		items = append(items, fmt.Sprintf("%s:%d", name, queues[name]))
	}
	return strings.Join(items, ";")
}
