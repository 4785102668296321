package status

import (
	"fmt"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestAHealthyClusterIsIncompleteWithoutAnyOfItsServers(t *testing.T) {
	const absent = "some servers of the cluster are not in service: the "
	replica := func(s *Status) *ReplicaStatus { return &s.Groups[0].Replicas[1] }
	for _, c := range []struct {
		want   string
		change func(*Status)
	}{
		{"<nil>", func(*Status) {}},
		{absent + "name server a:1", func(s *Status) { s.NameServers[0].Error = "down" }},
		{absent + "controller a:2", func(s *Status) { s.Quorums[0].Members[0].Error = "down" }},
		{absent + "controller a:2", func(s *Status) { s.Quorums[0].Members[0].Trouble = "it waits" }},
		{absent + "broker b:3", func(s *Status) { replica(s).Error = "down" }},
		{absent + "broker b:3", func(s *Status) { replica(s).InSync = new(false) }},
		{"<nil>", func(s *Status) { replica(s).Error, replica(s).Stale = "replaced", true }},
		{"<nil>", func(s *Status) {
			replica(s).InSync, replica(s).State.Config = new(false), map[string]string{"asyncLearner": "true"}
		}},
		{absent + "broker b:3", func(s *Status) { replica(s).State.NotReady = "starting" }},
		{absent + "broker of b", func(s *Status) { replica(s).Addr = "a:5" }},
		{"<nil>", func(s *Status) { replica(s).Addr, s.Quorums[0].Members[0].ID = "a:5", "n0" }},
		{absent + "proxy a:4", func(s *Status) { s.Proxies[0].NotReady = "starting" }},
		{"grave", func(s *Status) {
			s.Alerts = []Alert{{Severity: alertrule.Critical, Summary: Reason{Text: "grave"}}}
		}},
		{"<nil>", func(s *Status) { s.Alerts = []Alert{{Severity: alertrule.Warning}} }},
		{"<nil>", func(s *Status) {
			s.Alerts = []Alert{{Severity: alertrule.Critical, Name: adminext.UncleanElection}}
		}},
		{"no master", func(s *Status) { s.Healthy, s.Problems = false, []Reason{{Text: "no master"}} }},
	} {
		s := &Status{
			Healthy:     true,
			NameServers: []NameServerStatus{{Addr: "a:1"}},
			Quorums:     []QuorumStatus{{Members: []ControllerStatus{{ID: "a", Addr: "a:2"}, {ID: "b", Addr: "b:2"}}}},
			Groups:      []GroupStatus{{Replicas: []ReplicaStatus{{Addr: "a:3"}, {Addr: "b:3", InSync: new(true)}}}},
			Proxies:     []ProxyStatus{{Name: "a:4"}},
		}
		c.change(s)
		check.Equal(t, "what is missing", fmt.Sprint(s.Incomplete()), c.want)
	}
}
