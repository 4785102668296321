package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestStatusOfDefinitions(t *testing.T) {
	peer := func(name string) adminext.Reconciliation {
		return adminext.Reconciliation{Peers: []adminext.Peer{{Name: name, Member: true, Problem: "refused"}}}
	}
	for _, c := range []struct {
		report        adminext.Reconciliation
		problem, note string
	}{
		{report: adminext.Reconciliation{Conflicts: []string{"T"}}, problem: "a has not applied a definition: T"},
		{report: adminext.Reconciliation{Off: "no secret"}, note: "no secret"},
		{report: peer("up"), problem: "a cannot share definitions with up: refused"},
		{report: peer("unknown"), problem: "unknown belongs to the cluster, but no name server knows it"},
		{report: adminext.Reconciliation{Peers: peer("up").Peers, Foreign: []string{"up"}}},
		{report: peer("masterless")}, {report: peer("departed")}, {report: peer("retired")},
	} {
		broker := func(name string, id int64) *brokerReport {
			return &brokerReport{
				Broker: adminclient.Broker{Cluster: "C", Name: name, ID: id, Addr: name}, registered: true,
			}
		}
		s := &survey{
			nameServers: []NameServerStatus{{}}, retired: map[string]string{"retired": "C"},
			health:  []routeext.Health{{Departed: []routeext.Departure{{Name: "departed"}}}},
			brokers: []*brokerReport{broker("a", 0), broker("up", 0), broker("masterless", 1)},
		}
		before := len(s.assess().Problems)
		s.brokers[0].reconciliation = &c.report
		st := s.assess()
		added := fmt.Sprint(st.Problems[before:])
		if !strings.HasPrefix(added, "["+c.problem) || (added == "[]") != (c.problem == "") {
			t.Errorf("%+v: got %s, want %q", c.report, added, c.problem)
		}
		check.Equal(t, "note", st.Groups[0].DefinitionsNotShared, c.note)
	}
}
