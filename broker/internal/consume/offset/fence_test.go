package offset

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestWhomAFenceHolds(t *testing.T) {
	found, later := sender{clientID: "found"}, sender{clientID: "later"}
	unknown, tool := sender{mayBeMember: true}, sender{}
	for name, c := range map[string]struct {
		fence fence
		holds []sender
	}{
		"one member":         {newFence([]string{"found"}, true), []sender{found, unknown}},
		"no member":          {newFence(nil, true), nil},
		"a new master":       {newFence(nil, false), []sender{found, later, unknown}},
		"too many members":   {newFence(slices.Repeat([]string{"x"}, maxFenced+1), true), []sender{found, later, unknown}},
		"an earlier release": {resetNotes.Decode(`{"id":"1"}`).fence, []sender{found, later, unknown}},
	} {
		for _, from := range []sender{found, later, unknown, tool} {
			check.Equal(t, name+": "+from.clientID, c.fence.holds(from), slices.Contains(c.holds, from))
		}
	}
}
