package pull

import (
	"testing"

	"github.com/castor-mq/castor/broker/internal/consume/offset"
	"github.com/castor-mq/castor/broker/internal/metadata/note"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
	"github.com/castor-mq/castor/store/state"
)

func TestWhatAFilterHasRejectedIsNotOwed(t *testing.T) {
	const onlyA = `[{"expression":"A"}]`
	for name, c := range map[string]struct { // The tags are A B A B B.
		filters   string
		committed int64
		pulled    []int64
		want      int64
	}{
		"up to the next match":      {onlyA, 1, []int64{5}, 2},
		"pulled, not committed":     {onlyA, 2, []int64{5}, 2},
		"up to the end":             {onlyA, 3, []int64{5}, 5},
		"only what was pulled":      {onlyA, 3, []int64{4}, 4},
		"in two rounds":             {onlyA, 3, []int64{4, 5}, 5},
		"by SQL":                    {`[{"sql":true,"expression":"TAGS = 'A'"}]`, 3, []int64{5}, 5},
		"by a broken filter":        {`[{"sql":true,"expression":"="}]`, 3, []int64{5}, 3},
		"another member wants it":   {`[{"expression":"A"},{"expression":"B"}]`, 3, []int64{5}, 3},
		"a former filter wanted it": {`[{"until":1,"expression":"B"},{"expression":"A"}]`, 3, []int64{5}, 5},
		"by an unknown filter":      {`[{"lost":true}]`, 3, []int64{5}, 3},
		"without a filter":          {"", 3, []int64{5}, 3},
	} {
		f := newFixture(t)
		f.Put("T", 0, "B", message.PropTags, "B")
		f.Put("T", 0, "B", message.PropTags, "B")
		f.Commit(state.OffsetPut("G", "T", 0, c.committed), state.NotePut("T", "G", "filters", c.filters))
		round := func(pulled int64) int64 {
			f.Commit(latePulls.Put(offset.Key{Group: "G", Topic: "T"}, note.Range{High: pulled}))
			check.NoError(t, f.service.noteFiltered(t.Context(), f.Term))
			return f.Offsets.FirstUncommitted("G", "T")(0)
		}
		owed := c.committed
		for _, pulled := range c.pulled {
			owed = round(pulled)
		}
		check.Equal(t, name, owed, c.want)
		check.Equal(t, name+", from the start", f.Store.State.PastFiltered("G", "T", 0, 0), 0)
	}
}
