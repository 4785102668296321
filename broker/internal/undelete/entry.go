package undelete

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/castor-mq/castor/internal/base/codec"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

var errIncomplete = errors.New("the data that was saved to undo this deletion is incomplete")

// summary is part 0 of an entry, as JSON. The further parts are the pieces of its content.
type summary struct {
	TimeMs int64 `json:"timeMs"`
	// At is the log offset up to which the state was applied when the entry was made.
	At      int64 `json:"at"`
	Emptied bool  `json:"emptied,omitempty"`
	// Topic is set in the entry of Unsubscribe.
	Topic string `json:"topic,omitempty"`
	// Parts is the number of pieces of the content. It is 0 once nothing is left to undo.
	Parts    int   `json:"parts"`
	Messages int64 `json:"messages"`
	Offsets  int64 `json:"offsets"`
	// OldestMs and OldestAt are the store time and the log offset of the first message, if there is one.
	OldestMs int64 `json:"oldestMs,omitempty"`
	OldestAt int64 `json:"oldestAt,omitempty"`
	// Exact means that the deletion was made at level 6 or later. LacksLeases means that it had too many.
	Exact       bool `json:"exact,omitempty"`
	LacksLeases bool `json:"lacksLeases,omitempty"`
	// GraceUntilMs is set if the deletion has released kept messages, whose copies may outlast At until then.
	GraceUntilMs int64 `json:"graceUntilMs,omitempty"`

	Restored         bool  `json:"restored,omitempty"`
	RestoredMessages int64 `json:"restoredMessages,omitempty"`
	// Returning lists the restored topics until their pending messages are back. Lost counts those that are not.
	Returning []string `json:"returning,omitempty"`
	Lost      int64    `json:"lost,omitempty"`
	// Merged has the parts of the log of the later topics whose messages were appended.
	Merged state.LogRanges `json:"merged,omitempty"`
	// ConfiguredAt is the log offset at which an operator has last configured a later topic of the name.
	ConfiguredAt int64 `json:"configuredAt,omitempty"`
	// PartOf is the id of the earlier entry whose deletion this one only repeats.
	PartOf string `json:"partOf,omitempty"`
}

// entry is what is kept of one deletion.
type entry struct {
	subject, id string
	summary
	rows []state.Change // The state.KeptPut of each part that the state has.
	// outlastsLog keeps the sweep from treating the entry as expired.
	outlastsLog bool
}

// content is the bulk of an entry. It is stored as a text with the JSON of the topics, and then the body of
// a state record.
type content struct {
	topics []keptTopic
	// rows put back what the deletion has removed from the state, or what the emptying has changed.
	rows []state.Change
}

// keptTopic says where the messages of a topic are.
type keptTopic struct {
	Name   string               `json:"name"`
	Ranges state.LogRanges      `json:"ranges"`
	Queues []store.DeletedQueue `json:"queues"`
	// Popped has, by consumer group, the queues that it has read with POP.
	Popped map[string][]int32 `json:"popped,omitempty"`
}

// idAt returns the id of an entry that is made at a log offset. Ids sort as their deletions do.
func idAt(at int64) string { return fmt.Sprintf("%016x", at) }

// entriesOf returns the entries among the rows of state.Tables.Kept, oldest first for each subject. One
// whose summary is missing or malformed has a zero summary, and so is swept.
func entriesOf(rows []state.Change) (list []*entry) {
	for _, row := range rows {
		if n := len(list); n == 0 || list[n-1].subject != row.Topic || list[n-1].id != row.Group {
			list = append(list, &entry{subject: row.Topic, id: row.Group})
		}
		e := list[len(list)-1]
		e.rows = append(e.rows, row)
		if row.QueueID == 0 && json.Unmarshal([]byte(row.Data), &e.summary) != nil {
			e.summary = summary{}
		}
	}
	return list
}

// isFinished reports whether nothing is left to bring back.
func (e *entry) isFinished() bool { return e.Restored && len(e.Returning) == 0 }

// head returns the change that stores the summary.
func (e *entry) head() state.Change {
	text, _ := json.Marshal(e.summary) // It holds only texts and numbers.
	return state.KeptPut(e.subject, e.id, 0, string(text))
}

// encode returns the changes that store an entry with its content, in pieces of a size. The summary comes
// first, so that the sweep does not take the pieces for leftovers.
func (e *entry) encode(c content, size int) []state.Change {
	topics, _ := json.Marshal(c.topics) // They hold only texts and numbers.
	data := append(codec.AppendString(nil, string(topics)), state.Append(nil, c.rows...)...)
	changes := make([]state.Change, 1)
	for piece := range slices.Chunk(data, size) {
		changes = append(changes, state.KeptPut(e.subject, e.id, int32(len(changes)), string(piece)))
	}
	e.Parts = len(changes) - 1
	changes[0] = e.head()
	return changes
}

// decode returns the content of an entry that has pieces.
func (e *entry) decode() (c content, _ error) {
	if e.Parts == 0 || len(e.rows) != e.Parts+1 {
		return c, errIncomplete
	}
	var data strings.Builder
	for _, row := range e.rows[1:] {
		data.WriteString(row.Data)
	}
	r := codec.NewReader([]byte(data.String()), errIncomplete)
	topics := r.Text()
	record := r.Bytes(uint64(r.Len()))
	if err := errors.Join(r.Finish(), json.Unmarshal([]byte(topics), &c.topics)); err != nil {
		return c, err
	}
	err := state.Each(record, func(row state.Change) error {
		c.rows = append(c.rows, row)
		return nil
	})
	return c, err
}

// removal returns the changes that remove the parts of an entry from one on.
func (e *entry) removal(from int32) (changes []state.Change) {
	for _, row := range e.rows {
		if row.QueueID >= from {
			changes = append(changes, state.KeptPut(e.subject, e.id, row.QueueID, ""))
		}
	}
	return changes
}

// size estimates the memory that an entry takes.
func (e *entry) size() (bytes int) {
	const rowOverhead = 100
	for _, row := range e.rows {
		bytes += len(row.Topic) + len(row.Data) + rowOverhead
	}
	return bytes
}
