package grace

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/castor-mq/castor/store/state"
)

const keptOffsetsName = "hold"

// keptOffsetsMargin lengthens the grace of kept offsets, so that the commands within that time can share it.
const keptOffsetsMargin = 10 * time.Second

// KeptOffsets is the former value for a command that moves or removes the offsets in a kept topic.
type KeptOffsets struct {
	Topic string `json:"-"`
	// Owner is the kept topic, whose retries or dead letters Topic may have.
	Owner string `json:"owner"`
	// From has the first kept offset of each queue.
	From map[int32]int64 `json:"from"`
	// At is the end of the log before the command. It tells the topic from later ones of its name.
	At int64 `json:"at"`
	// The rest is set if the command may delete the topic. Ranges has its parts of the log, in which the kept
	// messages begin at Start. Bytes is their size at the last measurement.
	Ranges state.LogRanges `json:"ranges,omitempty"`
	Start  int64           `json:"start,omitempty"`
	Bytes  int64           `json:"bytes,omitempty"`
}

// KeptOffsetsIn returns the kept offsets among some changes, the oldest first.
func KeptOffsetsIn(changes []Change) (list []KeptOffsets) {
	for _, c := range changes {
		h := KeptOffsets{Topic: c.Topic}
		if c.Name == keptOffsetsName && json.Unmarshal([]byte(c.Former), &h) == nil && h.From != nil {
			list = append(list, h)
		}
	}
	slices.SortStableFunc(list, func(a, b KeptOffsets) int { return cmp.Compare(a.At, b.At) })
	return list
}

// NoteKeptOffsets returns what the caller logs before the command.
func (s *Service) NoteKeptOffsets(h KeptOffsets) []state.Change {
	former, _ := json.Marshal(h) // It holds only texts and numbers.
	c := s.newChange(keptOffsetsName, h.Topic, string(former))
	covers := func(earlier KeptOffsets) bool {
		isNoLater := func(x, y int64) bool { return x <= y }
		return s.Tables.Belongs(h.Topic, earlier.At-1) && maps.EqualFunc(earlier.From, h.From, isNoLater)
	}
	isOther := func(o Change) bool { return o.Topic != c.Topic || o.UntilMs < c.UntilMs }
	isShared := h.Ranges == nil && slices.ContainsFunc(KeptOffsetsIn(slices.DeleteFunc(s.Changes(), isOther)), covers)
	if isShared || !s.usesLog() {
		return nil
	}
	c.UntilMs += keptOffsetsMargin.Milliseconds()
	return []state.Change{c.row()}
}
