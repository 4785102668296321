package coldtier

import (
	"testing"

	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/store/cold"
	"github.com/castor-mq/castor/store/projection"
)

func TestAdoptionChangesNoDigest(t *testing.T) {
	digestOf := func(c *cold.Catalog) uint64 {
		var s catalogState
		s.current.Store(c)
		if compute := (catalogProjection{Projection: projection.InMemory(catalogName, &s)}).Digest(); compute != nil {
			return check.Must(compute())
		}
		return 0
	}
	failed, first := cold.Segment{Key: "failed", End: 10}, cold.Segment{Key: "first", End: 10}
	second := cold.Segment{Key: "second", Base: 10, End: 20}
	replaced := cold.Segment{Key: "replaced", Base: 10, End: 20}
	master := new(cold.Catalog).Apply(cold.Op{Kind: cold.OpBegin}, 1)
	replica, before := master.Adopt([]cold.Segment{first, replaced}, 20), digestOf(master)
	for i, op := range []cold.Op{
		{Kind: cold.OpPlan, Segment: failed}, {Kind: cold.OpPlan, Segment: first}, {Kind: cold.OpAdd, Segment: first},
		{Kind: cold.OpPlan, Segment: second}, {Kind: cold.OpAdd, Segment: second},
		{Kind: cold.OpReplace, Segment: replaced},
	} {
		check.Equal(t, "the digest of a catalog that is ahead of its log", digestOf(replica), 0)
		master, replica = master.Apply(op, int64(20+i)), replica.Apply(op, int64(20+i))
	}
	check.Equal(t, "the replica's digest", digestOf(replica), digestOf(master))
	check.Equal(t, "the digest reflects the uploads", digestOf(master) != 0 && digestOf(master) != before, true)
}
