package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestRemarksAreSummedAndBounded(t *testing.T) {
	f := &findings{openDeadLetters: map[string]int64{"Declines": 1, "Other": 1}}
	miss := adminext.Condition{Name: adminext.QuietMisses, Subject: "G", Detail: "T", Value: 20}
	f.addRemarks("b", []adminext.Condition{miss, miss, {Name: adminext.DeadLetters, Subject: "Declines"}})
	for i := range maxRemarksOfOneName + 2 {
		f.addRemarks("b", []adminext.Condition{{Name: adminext.QuietLag, Subject: fmt.Sprint(i), Value: 99}})
	}
	var s Status
	f.report(&s)
	check.Equal(t, "first", s.Remarks[0].Text, "G has missed 40 messages of T; see `castor missed list G`, "+
		"and accept the loss with `castor missed dismiss G -topic T`")
	check.Equal(t, "last", s.Remarks[maxRemarksOfOneName+1].Args[0], any(2))
	check.Equal(t, "alerts", fmt.Sprint(len(s.Alerts), s.Alerts[0].Subject), "1Other")
	check.Equal(t, "remedy", strings.HasSuffix(s.Alerts[0].Remedy.Text, "alerts.dead.letters=false`."), true)
}
