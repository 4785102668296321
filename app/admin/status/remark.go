package status

import (
	"cmp"
	"maps"
	"slices"

	"github.com/castor-mq/castor/internal/base/cmdline"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
)

// maxRemarksOfOneName bounds Status.Remarks.
const maxRemarksOfOneName = 10

// addRemarks adds those of one broker. Each broker group counts its own messages.
func (f *findings) addRemarks(addr string, list []adminext.Condition) {
	if f.remarks == nil {
		f.remarks = map[adminext.Condition]float64{}
	}
	for _, c := range list {
		if c.Name == adminext.PendingAges {
			f.unchecked = append(f.unchecked,
				reasonf("%s is still reading the age of the lag in %d queues; ask again soon", addr, int64(c.Value)))
		}
		f.remarks[caseOf(c)] += c.Value
	}
}

// sortedRemarks returns the largest misses, and then the largest lags.
func (f *findings) sortedRemarks() []adminext.Condition {
	return slices.SortedFunc(maps.Keys(f.remarks), func(a, b adminext.Condition) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(f.remarks[b], f.remarks[a]),
			cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Detail, b.Detail))
	})
}

// describeRemarks returns the first sentences of each name.
func (f *findings) describeRemarks() (list []Reason) {
	counts := map[string]int{}
	omitted := 0
	for _, c := range f.sortedRemarks() {
		counts[c.Name]++
		switch n := int64(f.remarks[c]); {
		case n == 0:
		case counts[c.Name] > maxRemarksOfOneName:
			omitted++
		case c.Name == adminext.QuietMisses:
			list = append(list, reasonf("%s has missed %d messages of %s; see `%v`, and accept the loss with `%v`",
				c.Subject, n, c.Detail, cmdline.Build("castor missed list %s", c.Subject),
				cmdline.Build("castor missed dismiss %s -topic %s", c.Subject, c.Detail)))
		case c.Name == adminext.QuietLag:
			r := reasonf("%s has %d messages waiting in %s, and no member asks for them", c.Subject, n, c.Detail)
			if f.offersUnsubscribe(c) {
				r = reasonf("%v; if none will, run `%v`", r, unsubscribeCommand(c))
			}
			list = append(list, r)
		}
	}
	if omitted > 0 {
		list = append(list, reasonf("%d smaller cases of missed or waiting messages are not shown", omitted))
	}
	return list
}
