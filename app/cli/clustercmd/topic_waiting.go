package clustercmd

import (
	"context"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/usage"
)

// readWaiting returns what waits for the topic that the command names, or nil if that is unknown.
func (t *tool) readWaiting(ctx context.Context, r *adminclient.Roster) *usage.Waiting {
	w := t.client.TopicWaiting(ctx, r.Masters(), t.operand)
	if w != nil && len(r.Missing) > 0 {
		w.Partial = true
	}
	return w
}

// waitingRemark returns what the question before a deletion adds about them.
func waitingRemark(w *usage.Waiting) string {
	if w != nil && *w == (usage.Waiting{}) {
		return ""
	}
	return " Further messages that wait for it: " + w.String() + "."
}
