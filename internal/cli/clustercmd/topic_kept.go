package clustercmd

import (
	"context"
	"fmt"

	"github.com/castor-mq/castor/internal/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
)

// keptText says what keep.unread holds of a topic, and where it is not in force.
func (info *topicInfo) keptText() (text string) {
	if k := info.Kept; k != nil && k.Messages > 0 {
		text = fmt.Sprintf("It keeps %d unread messages (%s), because %s. Their share of the disk is %.0f%% full.\n",
			k.Messages, asSize(k.Bytes), plain(k.Cause(info.Name)), 100*k.Fullness)
	}
	if warning := unprotectedText(info.Kept); warning != "" {
		text += "Warning: " + warning + ".\n"
	}
	for _, p := range info.Parts {
		if p.usage != nil && p.usage.Warning != "" {
			text += fmt.Sprintf("Warning: on %s, %s.\n", plain(p.Broker), plain(p.usage.Warning))
		}
		if schema.KeepsUnread(info.Attributes) && p.usage != nil && p.usage.Kept == nil {
			text += fmt.Sprintf("Warning: %s is not in force on %s.\n", schema.KeepUnread, plain(p.Broker))
		}
	}
	return text
}

func unprotectedText(k *usage.Kept) string {
	if k == nil || k.Unprotected == 0 {
		return ""
	}
	return fmt.Sprintf("%s holds %d unread messages, but the %d older ones expire as usual",
		schema.KeepUnread, k.Messages, k.Unprotected)
}

// warnOfUnprotected follows a change that may have given a topic a backlog. A tool that may not ask says nothing.
func (t *tool) warnOfUnprotected(ctx context.Context, brokers []adminclient.Broker, topic string) {
	used, _ := t.client.TopicUsage(ctx, brokers, topic)
	if warning := unprotectedText(used[topic].Kept); warning != "" {
		t.Notef("warning: %s", warning)
	}
	if warning := used[topic].Warning; warning != "" {
		t.Notef("warning: %s", plain(warning))
	}
}
