package history

import (
	"encoding/json"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

const (
	// maxDistinct bounds the different changes of one request that keep their values.
	maxDistinct = 64
	// maxNameBytes bounds the names of the subjects of one entry.
	maxNameBytes = 16 << 10
)

// Entry holds the events of one request that differ only in their subject, so that a batch costs
// little more than its names. Its JSON is the stored form.
type Entry struct {
	adminext.Event          // Its Subject is empty.
	Subjects       []string `json:"subjects"`
	Restricted     bool     `json:"restricted,omitempty"`

	nameBytes int
}

// entriesOf returns the entries of a request, whose common fields are in base.
func entriesOf(base adminext.Event, differences []difference) (entries []*Entry) {
	open := map[string]*Entry{}
	for _, d := range differences {
		e := &Entry{Event: base, Restricted: d.Restricted}
		e.Action = d.action
		e.Topic = clip(d.Topic)
		e.Changes = d.changes
		e.Omitted = d.omitted
		key := e.encode()
		if open[key] == nil && len(open) >= maxDistinct {
			e.Changes = nil
			e.Omitted = d.omitted + len(d.changes)
			key = e.encode()
		}
		if same := open[key]; same != nil && same.nameBytes < maxNameBytes {
			e = same
		} else {
			open[key] = e
			entries = append(entries, e)
		}
		name := clip(d.Name)
		e.Subjects = append(e.Subjects, name)
		e.nameBytes += len(name)
	}
	return entries
}

func (e *Entry) encode() string {
	text, _ := json.Marshal(e) // It holds only texts and numbers.
	return string(text)
}

func (e *Entry) clone() *Entry {
	c := new(Entry)
	_ = json.Unmarshal([]byte(e.encode()), c) // It reads its own form.
	return c
}
