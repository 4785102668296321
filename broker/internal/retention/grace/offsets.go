package grace

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/store/state"
)

const holdName = "hold"

// holdMargin lengthens a hold, so that the orders within that time can share it.
const holdMargin = 10 * time.Second

// Hold is the former value for an order that moves or removes the offsets in a kept topic.
type Hold struct {
	Topic string `json:"-"`
	// Owner is the kept topic, whose retries or dead letters Topic may have.
	Owner string `json:"owner"`
	// From has the first kept offset of each queue.
	From map[int32]int64 `json:"from"`
	// At is the end of the log before the order. It tells the topic from later ones of its name.
	At int64 `json:"at"`
	// The rest is set if the order may delete the topic. Ranges has its parts of the log, in which the kept
	// messages begin at Start. Bytes is their size at the last measurement.
	Ranges state.LogRanges `json:"ranges,omitempty"`
	Start  int64           `json:"start,omitempty"`
	Bytes  int64           `json:"bytes,omitempty"`
}

// HoldsIn returns the holds among some changes, the oldest first.
func HoldsIn(changes []Change) (list []Hold) {
	for _, c := range changes {
		h := Hold{Topic: c.Topic}
		if c.Name == holdName && json.Unmarshal([]byte(c.Former), &h) == nil && h.From != nil {
			list = append(list, h)
		}
	}
	slices.SortStableFunc(list, func(a, b Hold) int { return cmp.Compare(a.At, b.At) })
	return list
}

// NoteHold returns what the caller logs before the order. That is nothing below format level 7.
func (b *Book) NoteHold(h Hold) []state.Change {
	former, _ := json.Marshal(h) // It holds only texts and numbers.
	c := b.newChange(holdName, h.Topic, string(former))
	covers := func(earlier Hold) bool {
		isNoLater := func(x, y int64) bool { return x <= y }
		return b.Tables.Belongs(h.Topic, earlier.At-1) && maps.EqualFunc(earlier.From, h.From, isNoLater)
	}
	isOther := func(o Change) bool { return o.Topic != c.Topic || o.UntilMs < c.UntilMs }
	isShared := h.Ranges == nil && slices.ContainsFunc(HoldsIn(slices.DeleteFunc(b.Changes(), isOther)), covers)
	if isShared || !b.usesLog() {
		return nil
	}
	c.UntilMs += holdMargin.Milliseconds()
	return []state.Change{c.row()}
}
