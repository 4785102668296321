package lmq

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/commitlog"
	"github.com/castor-mq/castor/store/state"
)

// Appender gives records their offsets in LMQs, whichever service appends them. It implements
// journal.Redirector and is safe for concurrent use.
type Appender struct {
	table  *Table
	log    *commitlog.Log
	topics *state.Tables
	// dispatched returns the end of the log that the table has applied.
	dispatched func() int64
	// forked reports whether appends go to the side log of an acting master.
	forked func() bool

	// mu is held over the append, so that offsets ascend in the log.
	mu    sync.Mutex
	fence *commitlog.Fence // identifies the term to which ahead belongs
	// ahead holds the next offsets of the queues that have records beyond dispatched, and flights
	// lists those records in log order. Any other queue goes on where the table says.
	ahead   map[string]position
	flights []flight

	numbered map[string]int64 // the next offsets after the present append
	props    message.Props    // scratch
}

type position struct{ next, logEnd int64 }

type flight struct {
	queue  string
	logEnd int64
}

// NewAppender returns the appender for a table that is a projection of s.
func NewAppender(t *Table, s *store.Store) *Appender {
	return &Appender{table: t, log: s.Log, topics: s.State, dispatched: s.Dispatched, forked: s.Forked}
}

// Concerns reports whether a record may be in an LMQ.
func (*Appender) Concerns(d *message.Draft) bool {
	names := func(text []byte) bool {
		return rocketmq.MayNameLMQs(text) && bytes.Contains(text, []byte(message.PropMultiDispatch))
	}
	return rocketmq.IsLMQ(d.Topic) || names(d.Properties) || names(d.MoreProperties)
}

// Append numbers the entries and calls write. No offset is used up if that fails.
func (a *Appender) Append(entries []commitlog.Entry, write func() error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.forked() { // These are numbered when they are replayed.
		return write()
	}
	if err := a.follow(entries[0].Fence); err != nil {
		return err
	}
	defer clear(a.numbered)
	for i := range entries {
		if d := entries[i].Draft; a.Concerns(d) && rocketmq.FeedsLMQs(d.Topic) {
			a.number(&entries[i])
		}
	}
	if err := write(); err != nil {
		return err
	}
	end := a.log.Appended()
	for queue, next := range a.numbered {
		a.note(queue, next, end)
	}
	return nil
}

// WhileUnchanged calls write with those lite topics of a parent that still have their End, also in the
// part of the log that is not applied. They get no message until it returns. The records of earlier
// terms must have been applied.
func (a *Appender) WhileUnchanged(parent string, items []Item, write func([]Item) error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	applied := a.dispatched()
	return write(slices.DeleteFunc(items, func(item Item) bool {
		queue := rocketmq.LiteQueue(parent, item.Name)
		_, end := source{a.table}.Bounds(queue)
		return a.ahead[queue].logEnd > applied || end != item.End
	}))
}

func (a *Appender) note(queue string, next, logEnd int64) {
	a.ahead[queue] = position{next, logEnd}
	a.flights = append(a.flights, flight{queue, logEnd})
}

// follow forgets what the table has applied. For a new term it reads the rest of the log.
func (a *Appender) follow(fence *commitlog.Fence) error {
	applied := a.dispatched()
	if a.ahead != nil && fence == a.fence {
		for len(a.flights) > 0 && a.flights[0].logEnd <= applied {
			if f := a.flights[0]; a.ahead[f.queue].logEnd == f.logEnd {
				delete(a.ahead, f.queue)
			}
			a.flights = a.flights[1:]
		}
		return nil
	}
	if !a.log.Valid(fence) {
		return commitlog.ErrFenced
	}
	a.fence = fence
	a.ahead = map[string]position{}
	a.flights = nil
	a.numbered = map[string]int64{}
	err := a.log.Write()
	if err == nil {
		_, err = a.log.Scan(applied, a.log.End(), func(at int64, v *message.View) error {
			rocketmq.EachLMQ(v, func(name []byte, offset int64) { a.note(string(name), offset+1, at+int64(v.Size())) })
			return nil
		})
	}
	if err != nil {
		a.ahead = nil
		return fmt.Errorf("count the offsets of light message queues: %w", err)
	}
	return nil
}

// take returns the next offset of a queue, whose name is borrowed.
func (a *Appender) take(queue string) int64 {
	offset, ok := a.numbered[queue]
	if p, inFlight := a.ahead[queue]; !ok && inFlight {
		offset = p.next
	} else if !ok {
		_, offset = source{a.table}.Bounds(queue)
	}
	a.numbered[strings.Clone(queue)] = offset + 1
	return offset
}

// number replaces the list of offsets in a draft.
func (a *Appender) number(e *commitlog.Entry) {
	d := e.Draft
	// These list the queues that are numbered already, so that a repeated name takes one offset.
	names := make([]string, 0, 4)
	offsets := make([]int64, 0, 4)
	if rocketmq.IsLMQ(d.Topic) && !isTopic(a.topics, d.Topic) {
		names = append(names, d.Topic)
		offsets = append(offsets, a.take(d.Topic))
		next := offsets[0]
		e.Next = &next
	}
	a.props = append(append(a.props[:0], d.Properties...), d.MoreProperties...)
	list := a.props.Lookup(message.PropMultiDispatch)
	if list == nil {
		return
	}
	d.Properties = rocketmq.AppendWithoutOffsets(make([]byte, 0, len(a.props)+OffsetsSize(list)), a.props)
	d.MoreProperties = nil
	// A send leaves room for the offsets. A message that an earlier release has held back may not.
	if d.QueueID < rocketmq.MaxStaticQueues && len(d.Properties)+OffsetsSize(list) <= maxProperties {
		text := make([]byte, 0, 64)
		rocketmq.EachListed(list, func(item []byte) {
			name := borrow(item)
			i := slices.Index(names, name)
			if i < 0 {
				i = len(names)
				names = append(names, name)
				offsets = append(offsets, 0)
				if rocketmq.IsLMQ(name) {
					offsets[i] = a.take(name)
				}
			}
			text = append(strconv.AppendInt(text, offsets[i], 10), ',')
		})
		d.Properties = message.AppendProp(d.Properties, rocketmq.PropMultiOffsets, bytes.TrimSuffix(text, []byte{','}))
	}
	_ = d.Prepare() // The properties fit.
}

// maxProperties leaves room for the checksum of a record.
const maxProperties = message.MaxProperties - 64

// OffsetsSize bounds the bytes that the offsets for a list of LMQs add to a record's properties.
func OffsetsSize(list []byte) int {
	const digits = 18
	return len(rocketmq.PropMultiOffsets) + 2 + (digits+1)*(bytes.Count(list, []byte{','})+1)
}
