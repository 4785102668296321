package console

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/app/admin/find"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/message"
)

func TestGroupsHaveTheirOwnRowsWhereTheStateDiffers(t *testing.T) {
	m := &find.Match{State: adminext.Stored, MoreGroups: 7, Groups: []find.GroupState{
		{Group: "a", State: adminext.Retried, Retries: 2, UntilMs: 1000},
		{Group: "b", State: adminext.Stored, Reason: adminext.Offline},
		{Group: "b2", State: adminext.Stored, Behind: new(int64(4))},
		{Group: "c", State: "new-state", Reason: "new-reason"},
	}}
	for _, name := range []string{"d", "e", "f", "g"} {
		m.Groups = append(m.Groups, find.GroupState{Group: name, State: adminext.Consumed})
	}
	r, text := requestFor("/"), ""
	for _, row := range r.matchBlock(m).Table.Rows {
		for _, c := range row {
			text += r.finishCell(c).Text + "|"
		}
		text += "\n"
	}
	check.Equal(t, "rows", text, fmt.Sprint(
		"a|Retried|Its next attempt is due at 1970-01-01 00:00:01. Failed attempts: 2.||Send again|\n",
		"b|Not consumed yet|The consumer group has not received it yet. The consumer group has no consumer online."+
			"||Send again|\n",
		"b2|Not consumed yet|It waits for the message at offset 4, which has the same sharding key.||Send again|\n",
		"c|new-state|new-reason||Send again|\n",
		"4 consumer groups: d, e, f, g|Consumed|The consumer group's offset is past it.|||\n",
		"Further consumer groups: 7. Name one in the search to see its state.|\n"))
}

func TestFindGoesOnWhereItHasStopped(t *testing.T) {
	s := startShop(t)
	for i := range adminext.MaxMatches + 1 {
		s.send("t1", 0, "x", message.PropKeys, "hot", message.PropUniqueKey, fmt.Sprint("ID-", i))
	}
	s.await("GET /find?q=hot", "", "It was searched back to")
	s.expect("GET "+captures(`href="([^"]*resume=[^"]*)"`, s.get("/find?q=hot"))[0], "", "ID-0")
	s.expect("GET /find?q=hot&resume=x", "", "link is damaged")
}
