package offset

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/state"
)

func TestLeftOutMessagesAreFoundWithoutAnAllocation(t *testing.T) {
	k := Key{Group: strings.Repeat("g", 120), Topic: "T", QueueID: 1}
	n := resetNote{ID: "id", LeftOut: LeftOut("").with(0, 5).with(1, 7).with(1, 7)}
	s := &Service{Deps: Deps{Tables: state.NewTables()}}
	check.NoError(t, s.Tables.Apply(state.Append(nil, n.put(k.Group, k.Topic)), 1, 0))
	check.Equal(t, "stored", s.LeftOut(k), "0@5 1@7")
	var found [3]bool
	allocations := testing.AllocsPerRun(10, func() {
		found = [3]bool{s.LeftOut(k).HasAny(1, 0, 7), s.LeftOut(k).HasAny(1, 7, 9), s.LeftOut(k).HasAny(1, 8, 9)}
	})
	check.Equal(t, "found", found, [3]bool{false, true, false})
	check.Equal(t, "allocations", allocations, 0)
}

func TestMalformedWordLeavesNothingOut(t *testing.T) {
	check.Equal(t, "left out", fmt.Sprint(LeftOut("x 0@ @0 0@x 2@3").byQueue()), "map[2:[3]]")
}
