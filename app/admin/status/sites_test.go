package status

import (
	"errors"
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
)

func TestSitesKnowTheReplicasThatAreDown(t *testing.T) {
	f := newFakeCluster()
	f.down = []string{"b3"}
	f.info["b1"] = map[string]string{
		"replicaZone.1": "east", "replicaZone.2": "east", "replicaZone.3": "west", "zoneBehindMillis.west": "900",
	}
	describe := func() (text string) {
		for _, s := range check.Must(Read(t.Context(), newClient(f, "ns"), Options{})).Groups[0].Sites() {
			text += fmt.Sprintln(s.Name, s.Hosts, s.Master, s.Running, s.InSync, s.BehindMs)
		}
		return text
	}
	check.Equal(t, "with a quorum", describe(), "east [b1 b2] true 2 2 0\nwest [b3] false 0 0 900\n")
	f.down, f.info["b2"] = []string{"b1", "c1", "c3"}, f.info["b1"]
	check.Equal(t, "without", describe(), "east [b2] false 1 -1 -1\nwest [b3] false 1 -1 -1\n")
}

func TestASiteThatGoesOnAloneIsAProblem(t *testing.T) {
	f := newFakeCluster()
	f.config += "brokerZone=West\nsoleZoneReplicas=2\n"
	s := check.Must(Read(t.Context(), newClient(f, "ns"), Options{}))
	check.Equal(t, "problems", errorText(s.Err()),
		"g goes on in the site west alone, until a replica of another site is in sync")
}

func TestAQuorumLacksTheHostsThatARevivalHasLeftOut(t *testing.T) {
	s, q := surveyOfHosts(1, 1)
	q.Excluded = []string{"h1:1", "replaced:1"}
	s.routes = []*routeTable{{addr: "h0:3"}, {addr: "H1:3"}}
	check.Equal(t, "problems", fmt.Sprint(s.quorumProblems(q)),
		"[the quorum lacks the controllers of h1; start those hosts, "+
			"and run `castor site rejoin` on each that was fenced]")
}

func TestTwoQuorumsThatNameAMasterAreASecondHistory(t *testing.T) {
	leader := func(addr, peers string, term uint64, excluded ...string) (v cluster.Controller) {
		v.Addr, v.Peers, v.IsLeader, v.Health.Term, v.Health.Excluded = addr, peers, true, term, excluded
		return v
	}
	old := leader("e:1", "e:e:1;w:w:1", 3)
	check.Equal(t, "a change of the leader",
		len(groupQuorums([]cluster.Controller{old, leader("w:1", old.Peers, 4)})), 1)
	for master, want := range map[string]string{"e:2": "[w:1 a [e:2]]", "": "[]"} {
		s := &survey{quorums: groupQuorums([]cluster.Controller{old, leader("w:1", "w:w:1", 1<<20, "e:1")})}
		s.quorums[0].groups = map[string]body.ReplicasInfo{"a": {MasterAddress: "w:2", MasterEpoch: 1 << 24}}
		s.quorums[1].groups = map[string]body.ReplicasInfo{"a": {MasterAddress: master, MasterEpoch: 2}, "b": {}}
		s.separateRivals()
		var found []string
		for _, c := range s.rivals {
			found = append(found, c.Subject+" "+c.Detail)
		}
		check.Equal(t, "rivals", fmt.Sprint(found), want)
		check.Equal(t, "groups", fmt.Sprint(len(s.quorums[0].groups), len(s.quorums[1].groups)), "1 1")
	}
}

func TestALostSiteIsOneFindingThatEndsWithItsRevival(t *testing.T) {
	s, q := surveyOfHosts(3, 3)
	q.Leader, q.groups = "", nil
	for i := range 2 {
		s.controllers[i].Err = errors.New("timeout")
		s.nameServers = append(s.nameServers, NameServerStatus{Addr: fmt.Sprint("h", i, ":3"), Error: "timeout"})
	}
	s.health = make([]routeext.Health, 2)
	s.proxies = []*ProxyStatus{{Name: "h2:4", NotReady: "no master"}, {Name: "other:4", Down: true}}
	s.brokers = s.brokers[2:]
	b := s.brokers[0]
	b.ID, b.NotReady, b.controllers, b.Config = 3, "no master", q.Addrs(), map[string]string{"brokerZone": "west"}
	st := s.assess()
	check.Equal(t, "findings", withEffects(st), "ControllersHaveNoLeader h0:1, h1:1, h2:1 [GroupRefusesSends a; "+
		"ProcessDown host h0; ProcessDown host h1; ProcessNotReady h2:1|no leader of the quorum is known; "+
		"ProcessNotReady h2:2|no master; ProcessNotReady proxy h2:4|no master]; ProcessDown proxy other:4")
	check.Equal(t, "remedy", st.Findings[0].Remedy.Text,
		"Start the controllers. If most are lost with their site, run `castor site revive west`.")
	check.Equal(t, "the alerts that scripts read", len(st.Alerts), 10)
}
