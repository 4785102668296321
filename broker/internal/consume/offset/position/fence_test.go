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
		"one member":         {NewFence([]string{"found"}), []Sender{found, unknown}},
		"no member":          {NewFence(nil), nil},
		"a noted member":     {NoMember.With(NewFence([]string{"found"})), []Sender{found, unknown}},
		"unknown others":     {NewFence([]string{"found"}).With(Fence{}), everyConsumer},
		"the largest group":  {NewFence(slices.Repeat([]string{"x"}, maxFenced)), []Sender{unknown}},
		"a still larger one": {NewFence(slices.Repeat([]string{"x"}, maxFenced+1)), everyConsumer},
		"an earlier release": {Fence{}, everyConsumer},
	} {
		for _, from := range []Sender{found, later, unknown, tool} {
			check.Equal(t, name+": "+from.ClientID, c.fence.holds(from), slices.Contains(c.holds, from))
		}
	}
}
