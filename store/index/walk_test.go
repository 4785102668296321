package index

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/store/keywalk"
)

func TestAWalkOfManyTopicsPassesOverEachFileOnce(t *testing.T) {
	const files, entries = 2, 400_000
	reads := 0
	disk := vfs.Faulty(vfs.Unsynced{}, func(op vfs.Op, _ string, _, _ int64) error {
		if op == vfs.OpReadAt {
			reads++
		}
		return nil
	})
	cfg := Config{Dir: t.TempDir(), Slots: entries / 4, Entries: entries + 1}
	q := keywalk.Query{Keys: []string{"wanted"}, EndMs: math.MaxInt64}
	for i := range 10_000 {
		q.Topics = append(q.Topics, fmt.Sprint("topic", i))
	}
	x := open(t, cfg, disk)
	var want, found []int64
	for phy := range int64(files * entries) {
		key := strconv.FormatInt(phy, 10)
		if phy%9973 == 0 {
			key = "wanted"
			want = slices.Insert(want, 0, phy)
		}
		x.Put(HashTopic(q.Topics[phy%10_000]), []byte(key), phy, startMs+phy)
	}
	must(t, x.Close())
	x = open(t, cfg, disk)
	defer func() { must(t, x.Close()) }()

	reads = 0
	untilFirst := 0
	must(t, x.Walk(q, keywalk.Hits(math.MaxInt, func(phy int64) bool {
		if phy%9973 == 0 { // The others are collisions.
			found = append(found, phy)
			untilFirst = cmp.Or(untilFirst, reads)
		}
		return true
	})))
	if !slices.Equal(found, want) {
		t.Errorf("found %v, want %v", found, want)
	}
	t.Logf("%d reads until the newest match, and %d in all", untilFirst, reads)
	if untilFirst > int(cfg.Slots)*slotSize/spanSize+3 || reads > files*int(cfg.FileSize()/spanSize+3)*11/10 {
		t.Error("these are too many reads")
	}
}
