package locate

import (
	"math"
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/keywalk"
)

func TestWhereTheWalkForCopiesEnds(t *testing.T) {
	const newest, first = 1000, 500
	copyAt := func(at int64, group string) *record {
		r := &record{identity: identity{topic: "T", id: "id"}, group: group}
		r.Position = at
		r.StoredIn = "T"
		return r
	}
	// Each function returns whether a step has a copy, and whose retry that is.
	for name, c := range map[string]struct {
		has   func(at int64) (bool, string)
		end   int64
		found int
	}{
		"soon after the message": {func(at int64) (bool, string) { return at == first, "" }, first - minSteps, 1},
		"an older original extends it": {
			func(at int64) (bool, string) { return at == first || at == first-10, "" }, first - 10 - minSteps, 2,
		},
		"an older retry does not": {func(at int64) (bool, string) {
			if at == first-10 {
				return true, "G"
			}
			return at == first, ""
		}, first - minSteps, 2},
		"never if the index lacks the message": {func(at int64) (bool, string) { return at == 900, "" }, -1, 1},
		"too many originals end it at the message": {
			func(int64) (bool, string) { return true, "" }, first, maxOriginals,
		},
	} {
		f := &family{identity: identity{topic: "T", id: "id"}, oldest: keywalk.Step{At: first}}
		w := &copyWalk{family: f, first: copyAt(first, ""), found: map[int64]*record{}, sentAt: math.MinInt64}
		at := int64(newest)
		for ; at >= 0; at-- {
			var r *record
			if has, group := c.has(at); has {
				r = copyAt(at, group)
			}
			if !w.visit(keywalk.Step{At: at}, r) {
				break
			}
		}
		check.Equal(t, name+": the last step", at, c.end)
		check.Equal(t, name+": copies", len(w.found), c.found)
	}
}
