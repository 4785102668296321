package pop

import (
	"github.com/castor-mq/castor/broker/internal/pop/lease"
	"github.com/castor-mq/castor/internal/rocketmq/receipt"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

// Settlement returns the change that ends a lease whose retry copy, v, goes to another broker.
func Settlement(v *message.View) (_ state.Change, isCopy bool) {
	l, ok := parseOrigin(v)
	if !ok || v.PreparedOffset() != copyMark {
		return state.Change{}, false
	}
	op := l.OpFor(lease.Ack, 0)
	return opChange(l.Key, op.Append(nil)), true
}

// SubscribedTopic returns the topic whose consumers receive v. It differs from v's own topic for a
// retry copy.
func SubscribedTopic(v *message.View) string {
	_, topic := receipt.SplitTopic(string(v.Properties().Lookup(propOriginGroup)), string(v.Topic()))
	return topic
}
