package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestFillLeavesOutWhatDoesNotApply(t *testing.T) {
	r := Reason{operands: operands{"HOST": nil, "GROUP": {"HOST. $x"}, "HOSTS": {"a", "b"}}}
	check.Equal(t, "English", r.Fill("Run `x GROUP`. Or `y HOST`. Or `z HOSTS NEW_HOST`."),
		"Run `x 'HOST. $x'`. Or `z a b NEW_HOST`.")
	check.Equal(t, "Chinese", r.Fill("运行 `y HOST`。或 `z HOSTS`。"), "或 `z a b`。")
}

func TestARevivalIsOneElection(t *testing.T) {
	q := &quorumReport{elections: []adminext.Election{{Group: "a", MasterEpoch: 2}, {Group: "a", MasterEpoch: 1 << 24}}}
	check.Equal(t, "elections", q.countElections("a", body.ReplicasInfo{MasterEpoch: 1<<24 + 1}, time.UnixMilli(0)), 3)
}

// surveyOfHosts has a running replica and controller on each host, and the first ones in a quorum.
func surveyOfHosts(hosts, members int) (*survey, *quorumReport) {
	q := &quorumReport{QuorumStatus: QuorumStatus{Leader: "h0:1"}, groups: map[string]body.ReplicasInfo{"a": {}}}
	s := &survey{quorums: []*quorumReport{q}}
	for i := range hosts {
		host := fmt.Sprint("h", i)
		s.controllers = append(s.controllers, cluster.Controller{Addr: host + ":1"})
		s.brokers = append(s.brokers, &brokerReport{Broker: adminclient.Broker{Name: "a", Addr: host + ":2"}})
		if i < members {
			q.Members = append(q.Members, ControllerStatus{ID: host, Addr: host + ":1"})
		}
	}
	return s, q
}

func TestAQuorumThatLacksHostsIsAProblem(t *testing.T) {
	problems := func(hosts, members int) string {
		s, q := surveyOfHosts(hosts, members)
		return fmt.Sprint(s.quorumProblems(q))
	}
	check.Equal(t, "whole", problems(3, 3), "[]")
	check.Equal(t, "during a replacement", problems(4, 3), "[]")
	check.Equal(t, "revived", problems(3, 1), "[the quorum lacks the controllers of h1, h2; run `castor admin "+
		"updateControllerConfig -a h0:1 -k controllerDLegerPeers -v 'h0-h0:1;h1-h1:1;h2-h2:1'`]")
}

func TestARevivalNamesAControllerThatHasItsLog(t *testing.T) {
	s, q := surveyOfHosts(3, 3)
	s.controllers[0].Health.Trouble, s.controllers[2].Health.Trouble = "its log is lost", "its log is lost"
	for zones, want := range map[[3]string]string{
		{}:              "map[SITE:[] SURVIVOR:[h1:1]]",
		{"w", "e", "w"}: "map[SITE:[] SURVIVOR:[h1:1]]",
		{"W", "w", "w"}: "map[SITE:[w] SURVIVOR:[]]",
	} {
		for i, b := range s.brokers {
			b.controllers, b.Config = q.Addrs(), map[string]string{"brokerZone": zones[i]}
		}
		check.Equal(t, fmt.Sprint(zones), fmt.Sprint(s.revivalOperands(q.Addrs())), want)
	}
}
