package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/planner"
	"github.com/castor-mq/castor/internal/base/printable"
	"github.com/castor-mq/castor/internal/rocketmq/schema"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
	"github.com/castor-mq/castor/remoting/body"
)

// keptText says what keep.unread holds of a topic, and where it is not in force.
func (info *topicInfo) keptText() (text string) {
	if k := info.Kept; k != nil && k.Messages > 0 {
		why := k.Reason(info.Name)
		if k.Fullness > usage.FillingShare {
			why = k.Cause(info.Name)
		}
		text = fmt.Sprintf("It keeps %d unread messages (%s), because %s. Their share of the disk is %.0f%% full.\n",
			k.Messages, printable.Size(k.Bytes), plain(why), 100*k.Fullness)
	}
	if warning := unprotectedText(info.Kept); warning != "" {
		text += "Warning: " + warning + ".\n"
	}
	for _, name := range schema.KeptFor(info.Attributes) {
		isIt := func(r topicReader) bool { return r.Name == name }
		if info.Readers != nil && !slices.ContainsFunc(info.Readers, isIt) {
			text += fmt.Sprintf("Warning: it keeps all messages for %s, but there is no such consumer group.\n", name)
		}
	}
	for _, p := range info.Parts {
		if p.read.Usage != nil && p.read.Usage.Warning != "" {
			text += fmt.Sprintf("Warning: on %s, %s.\n", plain(p.Broker), plain(p.read.Usage.Warning))
		}
		if schema.KeepsUnread(info.Attributes) && p.read.Usage != nil && p.read.Usage.Kept == nil {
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
		t.Remarkf("warning: %s", warning)
	}
	if warning := used[topic].Warning; warning != "" {
		t.Remarkf("warning: %s", plain(warning))
	}
}

// keepingLoss says which messages a plan no longer keeps, or returns "".
func (t *tool) keepingLoss(plan *planner.Plan) string {
	for _, name := range sortedKeys(plan.Updates) {
		u := plan.Updates[name]
		have, _ := u.Have.Topic(t.operand)
		want := u.Want[adminclient.TopicKey(t.operand)].(body.TopicConfig)
		names := strings.Join(schema.KeptFor(want.Attributes), ", ")
		switch {
		case !schema.KeepsUnread(have.Attributes):
		case !schema.KeepsUnread(want.Attributes):
			return "The unread messages of " + t.operand + " expire as usual."
		case have.Attributes[schema.KeepFor] != want.Attributes[schema.KeepFor]:
			return t.operand + " keeps unread messages only for " + cmp.Or(names, "the groups that have read it") + "."
		}
	}
	return ""
}
