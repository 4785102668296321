package position

import (
	"slices"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestWhomAFenceHolds(t *testing.T) {
	unknown := Sender{MayBeMember: true}
	everyConsumer := []Sender{found, later, unknown}
	for name, c := range map[string]struct {
		fence Fence
		holds []Sender
	}{
		"one member":         {NewFence([]string{"found"}, true), []Sender{found, unknown}},
		"no member":          {NewFence(nil, true), nil},
		"a new master":       {NewFence(nil, false), everyConsumer},
		"the largest group":  {NewFence(slices.Repeat([]string{"x"}, maxFenced), true), []Sender{unknown}},
		"a still larger one": {NewFence(slices.Repeat([]string{"x"}, maxFenced+1), true), everyConsumer},
		"an earlier release": {Fence{}, everyConsumer},
	} {
		for _, from := range []Sender{found, later, unknown, tool} {
			check.Equal(t, name+": "+from.ClientID, c.fence.holds(from), slices.Contains(c.holds, from))
		}
	}
}
