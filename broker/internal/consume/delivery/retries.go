package delivery

import (
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
)

// Restrict returns a filter that also passes over the messages for which mayRead is false. mayRead is a
// result of access.Owners.Retries, and so may be nil.
func Restrict(f store.Filter, mayRead func(message.Props) bool) store.Filter {
	if mayRead == nil {
		return f
	}
	selects := f.Props
	f.Props = func(p message.Props) bool {
		if !mayRead(p) {
			return false
		}
		return selects == nil || selects(p)
	}
	return f
}
