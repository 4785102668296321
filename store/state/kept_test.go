package state

import (
	"math"
	"slices"
	"strings"
	"testing"

	expect "github.com/castor-mq/castor/internal/testkit/check"
)

func TestRowsPutBackWhatADeletionRemoves(t *testing.T) {
	for name, c := range map[string]struct {
		rows     func(*Tables) []Change
		deletion Change
	}{
		"topic": {func(tables *Tables) []Change { return tables.RowsOfTopic("T") }, TopicDelete("T")},
		"group": {func(tables *Tables) []Change { return tables.RowsOfGroup("G") }, GroupDelete("G", true)},
	} {
		tables := NewTables()
		for _, row := range everyKind() {
			ofTheMoment := slices.Contains([]Kind{KindResetPut, KindLockPut, KindRestoredPut, KindOwnerPut}, row.Kind)
			if row.Kind.isRow() && !ofTheMoment {
				applyEach(t, tables, row)
			}
		}
		applyEach(t, tables, NotePut("T", "G", "start", "{}"))
		before, rows := string(Append(nil, tables.Changes()...)), c.rows(tables)
		applyEach(t, tables, c.deletion)
		applyEach(t, tables, rows...)
		expect.Equal(t, "the state after the "+name+" is back", string(Append(nil, tables.Changes()...)), before)
	}
}

func TestRestoredTopicOwnsItsFormerRecords(t *testing.T) {
	tables := NewTables()
	applyEach(t, tables, DeletedBefore("T", 200), RestoredPut("T", LogRanges{{10, 100}, {300, math.MaxInt64}}))
	for offset, own := range map[int64]bool{5: false, 10: true, 100: false, 199: false, 300: true} {
		expect.Equal(t, "it belongs", tables.Belongs("T", offset), own)
		expect.Equal(t, "it is displaced", tables.Displaced("T", offset), !own)
	}
	applyEach(t, tables, TopicDelete("T"))
	expect.Equal(t, "it belongs after another deletion", tables.Belongs("T", 10), false)
	expect.Equal(t, "it is displaced after another deletion", tables.Displaced("T", 100), false)
}

func TestQueueNoteDoesNotAllocate(t *testing.T) {
	tables, group := NewTables(), strings.Repeat("g", 255)
	applyEach(t, tables, NotePut("T", group, "former12", "text"))
	var text string
	allocations := testing.AllocsPerRun(10, func() { text = tables.QueueNote("T", group, "former", 12) })
	expect.Equal(t, "the note", text, "text")
	expect.Equal(t, "allocations", allocations, 0)
}
