package identity

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestCompareOrigins(t *testing.T) {
	for name, c := range map[string]struct {
		own, other Origin
		want       Match
	}{
		"the same record":              {Origin{Sum: 1, Identity: "a"}, Origin{Sum: 1, Identity: "b"}, SameOrigin},
		"another group of the cluster": {Origin{Sum: 1, Shares: true}, Origin{Sum: 3, Shares: true}, OtherOrigin},
		"an earlier release":           {Origin{Sum: 1, SegmentSize: 8}, Origin{Sum: 3}, Undecided},
		"a damaged or absent record":   {Origin{Sum: 1, Identity: "a"}, Origin{}, Undecided},
		"no overlap, and another id":   {Origin{Identity: "a"}, Origin{Sum: 1, Identity: "b"}, OtherOrigin},
		"no overlap, and a common id":  {Origin{Identity: "a"}, Origin{Identity: "b", Shares: true}, SameOrigin},
	} {
		check.Equal(t, name, CompareOrigins(c.own, c.other), c.want)
	}
}
