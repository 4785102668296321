package session

import (
	"unsafe"

	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/message/filter"
	"github.com/castor-mq/castor/store"
)

// Tally counts the messages of a read for which an SQL92 expression cannot be evaluated. The zero value is
// ready. It serves one read at a time, and must not be copied after its first use.
type Tally struct {
	Failed int

	expr *filter.Expr
	// wider is the filter of all members, or nil if they agree.
	wider func(message.Props) bool
	// These are fields so that a read does not allocate them.
	props borrowedProps
	bound func(message.Props) bool
}

// Counting returns a filter that is equal to f and counts. f is the Filter of share, or that of own if
// share is nil.
func (t *Tally) Counting(f store.Filter, own *Subscription, share *Share) store.Filter {
	if f.Props == nil || own.expr == nil {
		return f
	}
	if t.bound == nil {
		t.bound = t.match
	}
	t.expr = own.expr
	t.wider = nil
	if share != nil && len(share.others) > 0 {
		t.wider = f.Props
	}
	f.Props = t.bound
	return f
}

func (t *Tally) match(p message.Props) bool {
	t.props = borrowedProps(p)
	match, ok := t.expr.Try(&t.props)
	t.props = nil
	if match {
		return true
	}
	if t.wider != nil && t.wider(p) {
		return true
	}
	if !ok {
		t.Failed++
	}
	return false
}

// borrowedProps gives values that alias the record. Expr.Try keeps none of them.
type borrowedProps message.Props

// Get implements filter.Properties.
func (p *borrowedProps) Get(name string) (string, bool) {
	value := message.Props(*p).Lookup(name)
	return unsafe.String(unsafe.SliceData(value), len(value)), value != nil
}
