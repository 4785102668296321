package pop

import (
	"github.com/castor-mq/castor/broker/internal/consume/pop/lease"
	"github.com/castor-mq/castor/broker/internal/journal"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// Settlement implements acting.Settler. Its record ends the lease that the retry copy v replaces.
func (*State) Settlement(v *message.View) *message.Draft {
	l, ok := parseOrigin(v)
	if !ok {
		return nil
	}
	op := l.OpFor(lease.Ack, 0)
	d := journal.OwnDraft(state.Topic, v.StoreTimestamp(), state.Append(nil, opChange(l.Key, op.Append(nil))))
	return &d
}

// SubscribedTopic returns the topic whose consumers receive v. It differs from v's own topic for a
// retry copy.
func SubscribedTopic(v *message.View) string {
	if owner := rocketmq.OwnerOf(string(v.Topic()), v.Properties(), ""); owner.Popped {
		return owner.Origin
	}
	return string(v.Topic())
}
