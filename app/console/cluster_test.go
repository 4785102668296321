package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/serverconf"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/conf"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/alertrule"
	"github.com/castor-mq/castor/internal/testkit/check"
)

func TestTheClusterIsGreenOnlyIfAllIsKnownToBeWell(t *testing.T) {
	alert := func(severity string) []status.Alert { return []status.Alert{{Severity: severity}} }
	for i, c := range []struct {
		want   tone
		report status.Status
	}{
		{good, status.Status{Healthy: true}},
		{bad, status.Status{Problems: []status.Reason{{Text: "no broker is registered"}}}},
		{bad, status.Status{Healthy: true, Findings: alert(alertrule.Critical)}},
		{caution, status.Status{Healthy: true, Findings: alert(alertrule.Warning)}},
		{caution, status.Status{Healthy: true, Unchecked: []status.Reason{{Text: "h:1"}}}},
		{caution, status.Status{Healthy: true, Differences: []string{"a has no topics"}}},
	} {
		r := requestFor("/")
		r.addVerdict(&c.report)
		check.Equal(t, fmt.Sprint("case ", i), r.Notices[0].Tone, c.want)
		check.Equal(t, "lists the findings", len(r.Blocks) == 1, c.want != good)
	}
	r := requestFor("/")
	r.addVerdict(&status.Status{Healthy: true, NotProbed: []status.Reason{{Text: "why"}}})
	check.Equal(t, "without a probe", r.Notices[0].Tone, neutral)
}

func TestStaleIdsAndUnknownDistancesAreShownAsSuch(t *testing.T) {
	const unknown = status.Unknown
	b := (&page{}).groupBlock(status.GroupStatus{Replicas: []status.ReplicaStatus{
		{ID: 1, Master: true, Error: "connection closed", LogEnd: unknown, UnconfirmedBytes: unknown},
		{ID: 2, Stale: true, Error: "replaced", RemoveCommand: "mqadmin remove"},
		{ID: 3, BehindBytes: unknown},
	}})
	check.Equal(t, "confirm offset", b.Facts[0].Value, any(unknownCell()))
	check.Equal(t, "stale id", fmt.Sprint(b.Nodes[1].Role.Label, ": ", b.Nodes[1].Command), "Stale id: mqadmin remove")
	check.Equal(t, "distance", b.Nodes[2].Facts[0].Value, any(unknownCell()))
}

func TestDrainedHostsAreShown(t *testing.T) {
	r := requestFor("/")
	r.addVerdict(&status.Status{Healthy: true, DrainedHosts: []string{"mq3"}})
	check.Equal(t, "notices", unmarked(fmt.Sprint(r.Notices[0].Tone, " ", r.Notices[1])),
		"good {neutral A host is drained. mq3 is drained, and its servers raise no alerts; start it if it is stopped, "+
			"and `castor host resume mq3` ends the drain}")
}

func TestAnUnhealthyReplicaIsNotOfferedAsMaster(t *testing.T) {
	n := (&page{}).replicaNode("g", status.ReplicaStatus{InSync: new(true), Unhealthy: "store: disk full"}, 0)
	check.Equal(t, "role", n.Role, badge(bad, "Unhealthy"))
	check.Equal(t, "action", n.Action, cell{})
}

func TestOnlyControllersKnowTheNumberOfReplicas(t *testing.T) {
	g := status.GroupStatus{ControllerMode: true, Replicas: []status.ReplicaStatus{{}}}
	check.Equal(t, "without them", (&page{}).replicasCell(g).Text, "1 / Unknown")
	g.Replicas = []status.ReplicaStatus{{InSync: new(true)}, {InSync: new(false), Error: "down"}}
	check.Equal(t, "with them", (&page{}).replicasCell(g).Text, "1 / 2")
}

func TestADepartedReplicaKeepsItsCard(t *testing.T) {
	g := status.GroupStatus{Replicas: []status.ReplicaStatus{{}}, Departed: []status.ReplicaStatus{{Error: "gone"}}}
	check.Equal(t, "its role", requestFor("/").groupBlock(g).Nodes[1].Role.Label, "Down")
}

func TestAProxyIsListedWhereClientsFindIt(t *testing.T) {
	for listen, want := range map[string]string{":8081": "mq1:8081", "10.0.0.2:8081": "10.0.0.2:8081"} {
		p := adminext.Proxy{IP: "127.0.0.1", Port: 8081, Listen: listen}
		check.Equal(t, listen, listProxy(p, "mq1:10911").addr, want)
	}
}

func TestASettingThatWaitsForARestartNamesItsServers(t *testing.T) {
	r := requestFor("/config")
	r.addSettings(serverconf.Compare(conf.Default[conf.Broker](), []serverconf.Server{
		{Name: "a", Values: map[string]string{"standbyRoute": "true"}},
		{Name: "b", Values: map[string]string{"standbyRoute": "true", conf.AwaitsRestartKey: "standbyRoute"}},
	}), nil, 2)
	rows := fmt.Sprint(r.Blocks[0].Table.Rows)
	check.Equal(t, "rows", len(r.Blocks[0].Table.Rows), 1)
	check.Equal(t, rows, strings.Contains(rows, "All (after a restart of b)"), true)
}
