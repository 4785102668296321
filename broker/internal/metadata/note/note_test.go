package note

import (
	"fmt"
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

var key = Key{Group: "G", Topic: "T", QueueID: 3}

func tablesWith(t *testing.T, changes ...state.Change) *state.Tables {
	tables := state.NewTables()
	check.NoError(t, tables.Apply(state.Append(nil, changes...), 1, 0))
	return tables
}

func TestSubjectsKeepTheirReleasedBytesAndLifetimes(t *testing.T) {
	const object, pair = `{"Low":1,"High":2}`, "1 2"
	released := [len(subjects)]struct {
		topic, group, name, text     string
		outlivesTopic, outlivesGroup bool
	}{
		Filters:     {"T", "G", "filters", object, false, false},
		Presence:    {state.Topic, "G", "presence", object, true, false},
		Skips:       {"T", "G", "skips3", object, false, false},
		Start:       {"T", "G", "start", object, false, false},
		Pulled:      {"T", "G", "pulled3", pair, false, false},
		Reset:       {"T", "G", "reset", object, false, false},
		Former:      {"T", "G", "former3", pair, false, false},
		Member:      {"T", "G", "member3", object, false, false},
		DeadLetters: {"T", "G", "letters", object, false, false},
		Ages:        {state.Topic, "(compaction)", "ages", object, true, true},
		Loss:        {state.Topic, "(compaction)", "loss", object, true, true},
		SentBack:    {"T", "G", "sent3", object, false, false},
		Unclean:     {state.Topic, "(compaction)", "unclean", object, true, true},
		Added:       {"T", "*", "added", object, false, true},
		Suspects:    {"T", "*", "suspects", object, false, true},
	}
	var all []state.Change
	for _, r := range released {
		all = append(all, state.NotePut(r.topic, r.group, r.name, r.text))
	}
	after := func(more ...state.Change) *state.Tables { return tablesWith(t, slices.Concat(all, more)...) }
	for i, r := range released {
		n := Table[Range]{Subject: Subject(i)}
		check.Equal(t, r.name, fmt.Sprint(n.Get(after(), key)), "{1 2} true")
		put, differs := n.Update(after(), key, Range{1, 2})
		check.Equal(t, r.name+" differs", differs, false)
		check.Equal(t, r.name+" written", string(state.Append(nil, put)), string(state.Append(nil, all[i])))
		check.Equal(t, r.name+" among the changes", slices.IndexFunc(all, n.IsPutBy), i)
		check.Equal(t, r.name+" group", GroupOf(put), r.group)
		check.Equal(t, r.name+" listed", len(slices.Collect(n.Keys(after()))), 1)
		check.Equal(t, r.name+" cleared", len(slices.Collect(n.Keys(after(n.Clear(key))))), 0)
		check.Equal(t, r.name+" without its topic", n.Has(after(state.TopicDelete("T")), key), r.outlivesTopic)
		check.Equal(t, r.name+" without its group", n.Has(after(state.GroupDelete("G", true)), key), r.outlivesGroup)
	}
}

func TestMalformedNoteHasTheTablesValue(t *testing.T) {
	for subject, text := range map[Subject]string{Former: "7 x", Skips: `{"Low":7,"High":"x"}`} {
		n := Table[Range]{Subject: subject, Malformed: Range{High: 99}}
		check.Equal(t, text, fmt.Sprint(n.Get(tablesWith(t, n.put(key, text)), key)), "{0 99} true")
	}
}

func FuzzRange(f *testing.F) {
	f.Add("1 2")
	f.Fuzz(func(t *testing.T, text string) {
		n := Table[Range]{Subject: Former}
		value := n.Decode(text)
		check.Equal(t, "decoded again", n.Decode(n.Put(key, value).Filter.Expression), value)
	})
}
