package undelete

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store"
	"github.com/castor-mq/castor/store/state"
)

var sample = content{
	topics: []keptTopic{{Name: "T", Ranges: state.LogRanges{{From: 1, To: 9}}, Queues: []store.DeletedQueue{{End: 3}}}},
	rows:   []state.Change{state.OffsetPut("G", "T", 0, 2), state.EmptiedPut("T", 0, 1)},
}

func TestEntryNeedsAllItsPieces(t *testing.T) {
	e := &entry{subject: "Topic:T", id: idAt(9), summary: summary{TimeMs: 1, At: 9}}
	rows := e.encode(sample, 16)
	stored := entriesOf(rows)[0]
	check.Equal(t, "the summary", stored.head().Data, e.head().Data)
	check.Equal(t, "the content", reflect.DeepEqual(check.Must(stored.decode()), sample), true)
	_, err := entriesOf(rows[:len(rows)-1])[0].decode()
	check.Equal(t, "the error without the last piece", err, errIncomplete)
}

func FuzzDecode(f *testing.F) {
	rows := new(entry).encode(sample, 1<<10)
	f.Add(rows[0].Data, rows[1].Data)
	f.Fuzz(func(t *testing.T, head, piece string) {
		e := entriesOf([]state.Change{state.KeptPut("s", "1", 0, head), state.KeptPut("s", "1", 1, piece)})[0]
		if c, err := e.decode(); err == nil {
			again := check.Must(entriesOf(e.encode(c, 64))[0].decode())
			check.Equal(t, "the rows", len(again.rows), len(c.rows))
		}
	})
}

func TestLimitSparesTheLargestDeletions(t *testing.T) {
	var all []*entry
	for at := range int64(10) {
		all = append(all, &entry{summary: summary{TimeMs: 1, At: at, Messages: 1}})
	}
	all[2].Messages, all[3].Messages, all[3].Restored = 1000, 2000, true
	offsets := func(l limit) string {
		var text []string
		expired, surplus, kept := l.divide(all, 2)
		for _, list := range [][]*entry{expired, surplus, kept} {
			var ats []int64
			for _, e := range list {
				ats = append(ats, e.At)
			}
			text = append(text, fmt.Sprint(ats))
		}
		return strings.Join(text, " ")
	}
	check.Equal(t, "by number", offsets(limit{entries: 3, bytes: 1000, largest: 1}), "[0 1] [7 6 5 4 3] [2 9 8]")
	all[8].rows = []state.Change{{Data: strings.Repeat("x", 1000)}}
	check.Equal(t, "by size", offsets(limit{entries: 3, bytes: 1000, largest: 1}), "[0 1] [8 7 6 5 4 3] [2 9]")
}
