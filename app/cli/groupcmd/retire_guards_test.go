package groupcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/internal/testkit/simnet"
)

func TestRetireNeedsAnHeirWhoseBrokerPermissionIsWhole(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		for _, permission := range []string{"4", "2"} {
			g.setUp("updateBrokerConfig -b @b -k brokerPermission -v " + permission)
			g.retire("a -dry-run", "no other broker group of the cluster")
		}
		g.setUp("updateBrokerConfig -b @b -k brokerPermission -v 6", "updateTopic -b @a -t blind",
			"updateTopic -b @b -t blind -p 2")
		g.retire("a -dry-run", `no other broker group takes the sends of ["blind"]`)
	})
}

func TestRetireWaitsForAHomeForATopicThatAppearsMeanwhile(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.expect(g.watchRetire("a -yes", "", map[string]func(){
			"has left the producers' routes": func() { g.setUp("updateTopic -b @a -t late") },
			`Waiting: no other broker group takes the sends of ["late"]`: func() {
				g.retire("a -yes", "mqadmin updateTopic") // castor group add is refused by now.
				g.setUp("updateTopic -b @b -t late")
			},
		}), `["late"]`, "a is retired")
	})
}

func TestRetireHoldsATopicWithAFixedListOfQueues(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t both", "updateOrderConf -m put -t both -v a:8;b:8",
			"updateTopic -c DefaultCluster -t only", "updateOrderConf -m put -t only -v a:8;")
		g.retire("a -yes", `"both": it has a fixed list`, `"only": it has a fixed list`, "Sends are held",
			"a is retired")
		lists := check.Must(g.client.KVTable(t.Context(), adminclient.OrderNamespace))
		check.Equal(t, "the lists", fmt.Sprint(lists), "map[both:b:8]")
	})
}

func TestRetireWaitsForAGroupThatHasOffsetsOnlyElsewhere(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		g.setUp("updateTopic -c DefaultCluster -t t", "updateSubGroup -c DefaultCluster -g online",
			"updateSubGroup -b @b -g offline", "updateSubGroup -b @b -g abandoned")
		check.NoError(t, g.trySend("a", "t"))
		g.commit("a", "online", "t", 1)
		g.commit("b", "offline", "t", 0)
		g.commit("b", "abandoned", "t", 0)
		g.expect(g.watchRetire("a -yes -ignore abandoned", "", map[string]func(){
			`Waiting: lag: 1 of "offline" in "t".`: func() { g.commit("a", "offline", "t", 1) },
		}), `"offline" has offsets in "t" only on other broker groups`, `lag: 1 of "offline"`, "a is retired")
	})
}

// A hold must not end, nor the wait for clients begin, while the routes are those of another stage.
func TestAStageCountsOnlyOnceTheRoutesShowIt(t *testing.T) {
	simnet.InVirtualTime(t, func(t *testing.T) {
		g := startGrowing(t, nil, "a", "b")
		r := &retirement{tool: &tool{client: g.client, stdout: new(strings.Builder)}, name: "a"}
		r.plan = check.Must(r.makePlan(t.Context()))
		for _, c := range []struct {
			stage adminext.Stage
			shown string
		}{
			{adminext.Closed, "[draining closed]"}, {adminext.Hidden, "[hidden]"}, {adminext.Serving, "[serving]"},
		} {
			check.NoError(t, r.setStage(t.Context(), c.stage))
			var shown []adminext.Stage
			for stage := range adminext.Hidden + 1 {
				if r.checkRoutes(t.Context(), stage) == nil {
					shown = append(shown, stage)
				}
			}
			check.Equal(t, "the stages that the routes show", fmt.Sprint(shown), c.shown)
		}
		for _, line := range []string{"wipeWritePerm -b a", "updateBrokerConfig -b @a -k brokerPermission -v 4"} {
			g.setUp("addWritePerm -b a", line)
			g.retire("a -cancel -yes", "a is no longer being retired, and stays read-only")
		}
	})
}
