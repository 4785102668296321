package digest

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/castor-mq/castor/internal/base/clock"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func at(mark int64, state uint64) Report {
	return Report{mark, map[string]uint64{"state": state, "queues": 7}, true}
}

func TestOnlyAMajorityOutvotes(t *testing.T) {
	for name, c := range map[string]struct {
		others   []Report
		replicas int
		want     string
	}{
		"all agree":              {[]Report{at(9, 1), at(9, 1)}, 3, "{2 [] []}"},
		"two against this one":   {[]Report{at(9, 2), at(9, 2)}, 3, "{2 [state] [state]}"},
		"two against another":    {[]Report{at(9, 1), at(9, 2)}, 3, "{2 [state] []}"},
		"all differ":             {[]Report{at(9, 2), at(9, 3)}, 3, "{2 [state] []}"},
		"a pair":                 {[]Report{at(9, 2)}, 2, "{1 [state] []}"},
		"a pair of unknown size": {[]Report{at(9, 2)}, 0, "{1 [state] []}"},
		"two of five":            {[]Report{at(9, 2), at(9, 2)}, 5, "{2 [state] []}"},
		"two of four reporters":  {[]Report{at(9, 2), at(9, 2), {}}, 0, "{2 [state] []}"},
		"another mark":           {[]Report{at(8, 2), at(8, 2)}, 3, "{0 [] []}"},
		"a part is missing":      {[]Report{{Mark: 9}, {Mark: 9}}, 3, "{2 [] []}"},
	} {
		check.Equal(t, name, fmt.Sprint(Judge(at(9, 1), c.others, c.replicas)), c.want)
	}
}

func TestStoreAndItsCopyDoNotOutvoteTheThird(t *testing.T) {
	var b Board
	b.Post(Report{Mark: 9, Parts: at(9, 2).Parts}, 0)
	votesAfter := func(replicas int, others ...Report) bool {
		b.Compare(others, replicas)
		own, _ := b.Own()
		return own.Votes
	}
	check.Equal(t, "beside one other", votesAfter(0, at(9, 2)), false)
	check.Equal(t, "while a replica is away", votesAfter(4, at(9, 2), at(9, 2)), false)
	check.Equal(t, "while a replica is behind", votesAfter(0, at(9, 2), at(9, 2), Report{}), false)
	check.Equal(t, "while a replica differs", votesAfter(3, at(9, 2), at(9, 1)), false)
	copied, _ := b.Own()
	check.Equal(t, "the third", fmt.Sprint(Judge(at(9, 1), []Report{at(9, 2), copied}, 3)), "{2 [state] []}")

	check.Equal(t, "after all have agreed", votesAfter(3, at(9, 2), at(9, 2)), true)
	b.Post(Report{Mark: 10}, 0)
	check.Equal(t, "at the next mark", votesAfter(3), true)
	b.Reset()
	check.Equal(t, "after a copy", votesAfter(3), false)
}

func TestBoardForgetsOldReportsButNotADifference(t *testing.T) {
	clk := clock.NewManual(time.Now())
	b := Board{Clock: clk}
	b.Post(at(9, 1), 0)
	b.PostFollower(2, at(9, 2))
	check.Equal(t, "reports for that follower", len(b.Followers(2)), 0)
	b.Compare(b.Followers(0), 2)
	clk.Advance(reportLifetime + time.Second)
	check.Equal(t, "old reports", len(b.Followers(0)), 0)
	now, _ := b.Compare(nil, 2)
	check.Equal(t, "the verdict without reports", fmt.Sprint(now.Differs), "[state]")
	b.Reset()
	now, _ = b.Compare([]Report{at(9, 2), at(9, 2)}, 3)
	check.Equal(t, "the verdict on a new store", fmt.Sprint(now), "{0 [] []}")
}

func FuzzDecode(f *testing.F) {
	f.Add(Append(nil, at(9, 1), Report{}))
	f.Add(Append(nil, at(9, 1))[:12])
	f.Fuzz(func(t *testing.T, data []byte) {
		if reports, err := Decode(data); err == nil {
			if again, err := Decode(Append(nil, reports...)); err != nil || !reflect.DeepEqual(again, reports) {
				t.Errorf("%v became %v: %v", reports, again, err)
			}
		}
	})
}
