package ha

import (
	"testing"

	"github.com/castor-mq/castor/broker/internal/brokertest"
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

// clusterID is the only id of a cluster.
type clusterID string

func (c clusterID) Identity() string           { return string(c) }
func (c clusterID) HasIdentity(id string) bool { return id == string(c) }

func TestOnlyAnIntactRecordTellsTheOrigin(t *testing.T) {
	const segment = brokertest.SegmentSize
	b := brokertest.New(t, nil)
	b.Start()
	b.Cool()
	l := &roles{cfg: Config{Store: b.Store, Cluster: clusterID("a")}}
	intact := l.origin(Origin{Offset: segment + 1, Identity: "a"})
	brokertest.Prints(t, "true true true", intact.Offset == segment, intact.Sum != 0, intact.Shares)
	check.Equal(t, "with another record", judgeOrigin(l.origin(Origin{}), intact), otherOrigin)
	check.Equal(t, "beyond the end", l.origin(Origin{Offset: 9 * segment}).Sum, 0)
	b.Damage(segment, "xxxx")
	check.Equal(t, "the sum of a damaged record", l.origin(intact).Sum, 0)
	check.Equal(t, "with its intact copy", judgeOrigin(l.origin(intact), intact), sameOrigin)
}
