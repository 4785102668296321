package groupcmd

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/static"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

func TestAddRemapsStaticTopics(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp("updateStaticTopic -c DefaultCluster -t S -qn 6", "updateStaticTopic -b a -t Local -qn 2")
		g.start("c")
		leaders := func() (text string) {
			for _, topic := range check.Must(static.TopicsIn(g.settings())) {
				text += fmt.Sprint(topic.Name, topic.Leaders)
			}
			return text
		}
		g.add("c -dry-run", `"S": 2 of 6 queues`, `static topic "Local": only on ["a"]`, "dry run")
		g.add("c -yes -skip S", "needs no change")
		check.Equal(t, "leaders", leaders(), "Local[a]S[a b]")
		g.add("c -yes", `2 queues of "S" have moved`, "c is added")
		g.add("c -yes", "needs no change")
		g.add("c -yes -spread Local", `1 queues of "Local" have moved`)
		check.Equal(t, "leaders", leaders(), "Local[a c]S[a b c]")

		sources := g.settings()[:2]
		old := &adminclient.Settings{Broker: adminclient.Broker{Name: "old"}}
		p := &addPlan{addSurvey: &addSurvey{target: old, others: g.settings(), isApache: true}}
		p.planStatic(sources, addOptions{})
		check.Equal(t, "plan", fmt.Sprint(p.impossible, p.static), `[static topic "S": old runs Apache RocketMQ] []`)
	})
}
