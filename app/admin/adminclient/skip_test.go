package adminclient

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestSkipIsRefusedBeforeItsDeadLetterIsStored(t *testing.T) {
	leaving := func(id int32, offsets ...int64) adminext.LastReset {
		return adminext.LastReset{CanLeaveOut: true, LeftOut: map[int32][]int64{id: offsets}}
	}
	full := leaving(1, make([]int64, adminext.MaxLeftOut)...)
	for name, c := range map[string]struct {
		offset int64
		last   adminext.LastReset
		want   string
	}{
		"consumed":                   {4, leaving(0), "has passed 4"},
		"the first, on 0.7.0":        {5, adminext.LastReset{}, "<nil>"},
		"a later one, on 0.7.0":      {6, adminext.LastReset{}, "needs Castor 0.8"},
		"a later one":                {6, leaving(1, 6), "<nil>"},
		"a later one again":          {6, leaving(0, 6), "skipped already"},
		"the group has reached that": {5, leaving(0, 5), "skipped already"},
		"the first, at the limit":    {5, full, "<nil>"},
		"a later one, at the limit":  {6, full, "the limit"},
	} {
		got := fmt.Sprint(checkSkip("G", adminext.QueueBacklog{Offset: 5}, c.offset, &c.last))
		check.Equal(t, name+": "+got, strings.Contains(got, c.want), true)
	}
}
