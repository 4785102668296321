package ha

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestJudgeOrigin(t *testing.T) {
	for name, c := range map[string]struct {
		own, other Origin
		want       originMatch
	}{
		"the same record":              {Origin{Sum: 1, Identity: "a"}, Origin{Sum: 1, Identity: "b"}, sameOrigin},
		"another group of the cluster": {Origin{Sum: 1, Shares: true}, Origin{Sum: 3, Shares: true}, otherOrigin},
		"an earlier release":           {Origin{Sum: 1, SegmentSize: 8}, Origin{Sum: 3}, undecided},
		"a damaged or absent record":   {Origin{Sum: 1, Identity: "a"}, Origin{}, undecided},
		"no overlap, and another id":   {Origin{Identity: "a"}, Origin{Sum: 1, Identity: "b"}, otherOrigin},
		"no overlap, and a common id":  {Origin{Identity: "a"}, Origin{Identity: "b", Shares: true}, sameOrigin},
	} {
		check.Equal(t, name, judgeOrigin(c.own, c.other), c.want)
	}
}
