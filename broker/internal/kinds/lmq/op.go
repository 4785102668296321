package lmq

import (
	"errors"
	"unsafe"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/store/state"
)

// OpKind says what an Op does. The values are stored in the log.
type OpKind uint8

// The kinds of operations.
const (
	// Subscribe registers Client and adds the items to its subscriptions.
	Subscribe OpKind = iota + 1
	// SubscribeAlone is a Subscribe that takes the items from the group's other clients.
	SubscribeAlone
	// SubscribeIfFree is a Subscribe that passes over the items of the group's other clients.
	SubscribeIfFree
	// Unsubscribe removes the items from the subscriptions of Client.
	Unsubscribe
	// Leave removes Client and all its subscriptions.
	Leave
	// Seek sets the group's offset in each item to Offset, or to its end if that is lower, and ends
	// its lease. An item that states Created is void if the lite topic has been created again.
	Seek
	// Take leases the Messages of each item to Client, and passes over the others below End. An item
	// is void unless its Created, the group's Offset and the lease's PopTime are still as it says.
	Take
	// Ack acknowledges the message at each item's Offset, as it was delivered at its PopTime. If it
	// has been delivered again since, the ack is only remembered.
	Ack
	// Extend makes that message invisible for InvisibleMs from now on.
	Extend
	// Suspend is an Extend after which the next delivery does not count as an attempt.
	Suspend
	// Expire deletes each item whose Created and End are still as it says, unless a group has yet to
	// read it. Offset is that of the first message that the master still has.
	Expire
	// Import makes each item an empty queue that goes on at End, unless it has had a message.
	Import
	// Mark is an Extend by which a proxy states that the message has reached its push consumer. Any other
	// change of the message's time ends the mark. It needs format level 8.
	Mark
	// Keep is an Extend that is void unless the message has a mark, and that leaves it. It needs format level 8.
	Keep
	// Create makes each item an empty queue of User, unless it exists. It needs format level 8.
	Create

	opKindEnd
)

// GroupKey identifies a consumer group as bound to a parent topic.
type GroupKey struct{ Group, Parent string }

// Op is one operation on a Table. Its Kind determines which fields are used.
type Op struct {
	Kind OpKind
	GroupKey
	Client  string
	Attempt string
	// User is charged for the queues and the client that the operation creates. It is empty below format level 8.
	User string
	// PopTime is that of a Take. It must be above those of its items.
	PopTime     int64
	InvisibleMs int64
	// Rewind makes the loss of a subscription by a SubscribeAlone or an Unsubscribe set
	// the group's offset to 0.
	Rewind bool
	Items  []Item
}

// Item is the part of an Op that concerns one queue.
type Item struct {
	// Name is that of a lite topic of Parent. In an Import or a Create it is the whole name of a queue.
	Name                          string
	Created, Offset, PopTime, End int64
	Messages                      []int64 // ascending offsets
}

var errOp = errors.New("malformed operation on lite topics in a CommitLog record")

// Change returns op as a change of the state.
func (op *Op) Change() state.Change {
	var rewind int64
	if op.Rewind {
		rewind = 1
	}
	b := make([]byte, 0, 32+len(op.Client)+len(op.Attempt)+40*len(op.Items))
	b = codec.AppendInts(b, int64(op.Kind), op.PopTime, op.InvisibleMs, rewind)
	b = codec.AppendString(codec.AppendString(b, op.Client), op.Attempt)
	b = codec.AppendInts(b, int64(len(op.Items)))
	for i := range op.Items {
		item := &op.Items[i]
		b = codec.AppendString(b, item.Name)
		b = codec.AppendInts(b, item.Created, item.Offset, item.PopTime, item.End, int64(len(item.Messages)))
		b = codec.AppendInts(b, item.Messages...)
	}
	if op.User != "" {
		b = codec.AppendString(b, op.User)
	}
	return state.LiteOp(op.Group, op.Parent, borrow(b))
}

// Decode replaces op with the result of Change. It borrows the strings of c and reuses op's memory.
func (op *Op) Decode(c *state.Change) error {
	r := codec.NewReader(unsafe.Slice(unsafe.StringData(c.Data), len(c.Data)), errOp)
	text := func() string { return borrow(r.Bytes(uint64(r.Int()))) }
	*op = Op{
		Kind: OpKind(r.UpTo(int64(opKindEnd - 1))), GroupKey: GroupKey{c.Group, c.Topic}, PopTime: r.Int(),
		InvisibleMs: r.Int(), Rewind: r.UpTo(1) == 1, Client: text(), Attempt: text(), Items: op.Items[:0],
	}
	r.Require(op.Kind != 0, "kind")
	for i := range r.Count() {
		item := Item{Name: text(), Created: r.Int(), Offset: r.Int(), PopTime: r.Int(), End: r.Int()}
		if i < cap(op.Items) {
			item.Messages = op.Items[:i+1][i].Messages[:0]
		}
		for range r.Count() {
			item.Messages = append(item.Messages, r.Int())
		}
		op.Items = append(op.Items, item)
		if r.Err() != nil {
			break
		}
	}
	if r.Len() > 0 {
		op.User = text()
	}
	return r.Finish()
}

func (t *Table) applyOpLocked(at, storeMs int64, op *Op) {
	g := t.groups[op.GroupKey]
	switch op.Kind {
	case Subscribe, SubscribeAlone, SubscribeIfFree:
		t.subscribeLocked(at, op)
	case Unsubscribe, Leave:
		t.unsubscribeLocked(g, op)
	case Seek:
		g = t.ensureGroup(op.GroupKey)
		for _, item := range op.Items {
			id := t.findLite(g.parent, item.Name)
			if id == none {
				continue
			}
			if item.Created == 0 || item.Created == t.entries.at(id).created {
				t.seekLocked(id, g, item.Offset)
			}
		}
	case Take:
		for i := 0; g != nil && i < len(op.Items); i++ {
			t.takeLocked(g, storeMs, op, &op.Items[i])
		}
	case Ack, Extend, Suspend, Mark, Keep:
		for i := 0; g != nil && i < len(op.Items); i++ {
			t.settleLocked(g, storeMs, op, &op.Items[i])
		}
	case Expire:
		for _, item := range op.Items {
			t.expireLocked(t.findLite(t.parentsByName[op.Parent], item.Name), &item)
		}
	case Create:
		t.createLocked(at, storeMs, op)
	case Import:
		for _, item := range op.Items {
			t.importLocked(t.ensure(item.Name, at), item.End, storeMs)
		}
	}
}

func (t *Table) expireLocked(id slot, item *Item) {
	if id == none || t.entries.at(id).created != item.Created || t.entries.at(id).next != item.End {
		return
	}
	if item.Offset >= item.End || !t.awaited(id) {
		t.deleteLocked(id)
	}
}

func (t *Table) importLocked(id slot, end, storeMs int64) {
	if e := t.entries.at(id); e.next == 0 && end > 0 {
		e.min = end
		e.next = end
		e.lastSecond = uint32(storeMs / 1000)
		t.countFilled(e, 1)
		t.changed.add(id)
	}
	t.removeIfUnused(id)
}
