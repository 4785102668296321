package kubecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/app/admin/status"
	"github.com/castor-mq/castor/internal/base/pod"
)

// group has a replica for each letter: M is the master, s is in sync, b is behind, d is down, and
// D is down and in the SyncStateSet.
func group(name, letters string, namesPods bool) status.GroupStatus {
	g := status.GroupStatus{Name: name, Cluster: "C", Controllers: []string{"c0:1", "c1:1", "c2:1"}}
	for i, letter := range letters {
		r := status.ReplicaStatus{ID: int64(i + 1), Master: letter == 'M'}
		r.InSync = new(strings.ContainsRune("MsD", letter))
		if strings.ContainsRune("dD", letter) {
			r.Error = "down"
		} else {
			r.State.IsCastor = true
			r.State.Config = settings{minReplicasKey: "2"}
		}
		if namesPods {
			r.Pod = pod.Pod{Namespace: "mq", Name: fmt.Sprint("mq-a-", i)}
		}
		g.Replicas = append(g.Replicas, r)
	}
	return g
}

// expectRefusal checks for one refusal with a text, or for none if the text is empty.
func expectRefusal(t *testing.T, name any, v *verdict, want string) {
	t.Helper()
	var got []finding
	for _, f := range v.refusals {
		got = append(got, *f)
	}
	if len(got) != min(1, len(want)) || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%v: got %q, want %q", name, got, want)
	}
}

func TestJudgeReplicas(t *testing.T) {
	const wait, lower = "status -wait", "minInSyncReplicas=1"
	for _, c := range []struct {
		replicas       string
		keep           int
		named, unnamed string
	}{
		{"Mss", 3, "", ""}, {"Mss", 5, "", ""}, {"ssM", 2, "", ""}, {"Mss", 1, lower, lower},
		{"Msb", 2, "", wait}, {"Mbs", 2, wait, wait}, {"dMs", 2, wait, wait}, {"Msd", 2, "", wait},
		{"Mdd", 3, "", ""}, {"DDD", 3, "", ""}, {"DDD", 2, wait, wait}, {"DDd", 2, "", ""},
		{"Mssd", 3, "", ""}, {"bbD", 2, wait, wait}, {"M", 1, "", ""},
	} {
		for namesPods, want := range map[bool]string{true: c.named, false: c.unnamed} {
			v := &verdict{wanted: &wanted{}}
			v.judgeReplicas(group("a", c.replicas, namesPods), c.keep)
			expectRefusal(t, fmt.Sprint(c, namesPods), v, want)
		}
	}
}

// parseServers reads KEY=VALUE for each server, with | between the servers.
func parseServers(text string) (servers []settings) {
	for server := range strings.SplitSeq(text, "|") {
		values := settings{}
		for item := range strings.FieldsSeq(server) {
			key, value, _ := strings.Cut(item, "=")
			values[key] = value
		}
		servers = append(servers, values)
	}
	return servers
}

func TestJudgeNewGroup(t *testing.T) {
	const cold, raised = "coldStorePath=/c coldStoreReservedTime=", "file:fileReservedTime=72 fileReservedTime=900"
	for _, c := range []struct{ others, next, want string }{
		{"fileReservedTime=720|" + raised, "fileReservedTime=72", `runs with "900"`},
		{"fileReservedTime=72|" + raised, "fileReservedTime=72", ""},
		{"fileReservedTime=720", "fileReservedTime=72", ""},
		{"file:minInSyncReplicas=0 minInSyncReplicas=1", "minInSyncReplicas=0", ""},
		{"file:brokerPermission=6 brokerPermission=4", "brokerPermission=6", ""},
		{cold + "-1", cold + "720", `runs with "-1"`},
		{cold + "720", cold + "-1", ""},
		{cold + "-1", "coldStoreReservedTime=720", ""},
	} {
		v := &verdict{wanted: &wanted{settings: map[string]settings{"b": parseServers(c.next)[0]}}}
		v.judgeNewGroup("b", parseServers(c.others))
		expectRefusal(t, c, v, c.want)
	}
}

func TestJudgeSettings(t *testing.T) {
	for _, c := range []struct{ servers, next, want string }{
		{"kvConfigPath=/a", "kvConfigPath=/b", "not find their data"},
		{"kvConfigPath=/a|kvConfigPath=/b", "kvConfigPath=/b", ""},
		{"coldStorePath=", "coldStorePath=/b", ""},
		{"coldStorePath=/b", "coldStorePath=", "not find their data"},
		{"storePathCommitLog=/a", "storePathCommitLog=/b,/a", ""},
		{"storePathCommitLog=/a", "storePathCommitLog=/b readOnlyCommitLogStorePaths=/a", ""},
		{"storePathCommitLog=/a,/b", "storePathCommitLog=/b", "not find their data"},
		{"brokerName=a", "brokerName=b", "identity"},
		{"brokerZone=east", "brokerZone=" + placeholderZone, ""},
		{"listenPort=1", "listenPort=2", "port"},
		{"fileReservedTime=72", "fileReservedTime=100", ""},
		{"diskSpaceCleanForciblyRatio=85", "diskSpaceCleanForciblyRatio=8", "deleted sooner"},
		{"cleanFileForciblyEnable=false", "cleanFileForciblyEnable=true", "deleted sooner"},
		{"diskSpaceWarningLevelRatio=90", "diskSpaceWarningLevelRatio=9", "could fail"},
		{"brokerPermission=6", "brokerPermission=4", "config set brokerPermission=4"},
		{"brokerPermission=4", "brokerPermission=6", ""},
		{"minInSyncReplicas=4", "minInSyncReplicas=3", ""},
		{"", "minInSyncReplicas=4", "every send"},
		{"", "inSyncReplicas=4", ""},
		{"", "inSyncReplicas=4 allAckInSyncStateSet=false", "every send"},
		{"brokerZone=a|brokerZone=b|brokerZone=a", "minInSyncZones=2", ""},
		{"brokerZone=a|brokerZone=b|brokerZone=a", "minInSyncZones=3", "run in 2 zones"},
		{"brokerZone=a|brokerZone=b", "minInSyncZones=3", ""},
		{"", "asyncLearner=true", "could be master"},
	} {
		v := &verdict{wanted: &wanted{groups: map[string]int{"a": 3}}}
		v.settings = map[string]settings{"a": parseServers(c.next)[0]}
		v.judgeSettings("a", parseServers(c.servers))
		expectRefusal(t, c, v, c.want)
	}
}

// scene is a healthy cluster, and a wanted release that changes nothing.
type scene struct {
	status.Status
	wanted
}

func newScene() *scene {
	s := &scene{wanted: wanted{cluster: "C", groups: map[string]int{"a": 3}, controllers: 3, nameServers: 1}}
	s.NameServers = []status.NameServerStatus{{Addr: "n:1", Version: "Castor 0.5.0"}}
	s.Groups = []status.GroupStatus{group("a", "Mss", true)}
	s.Quorums = []status.QuorumStatus{{Leader: "c1:1", Members: []status.ControllerStatus{
		{ID: "n0", Addr: "c0:1"}, {ID: "n1", Addr: "c1:1"}, {ID: "n2", Addr: "c2:1"},
	}}}
	return s
}

func (s *scene) addGroup(name string) *status.GroupStatus {
	s.Groups = append(s.Groups, group(name, "M", false))
	return &s.Groups[1]
}

func (s *scene) addProxy() *status.ProxyStatus {
	s.Proxies = []status.ProxyStatus{{Name: "mq-proxy-5d9f-x2x:8081", InKubernetes: true}}
	return &s.Proxies[0]
}

func TestJudge(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*scene)
		want   string
	}{
		"nothing":              {func(*scene) {}, ""},
		"a new group":          {func(s *scene) { s.groups["b"] = 3 }, ""},
		"no replica":           {func(s *scene) { s.groups["a"] = 0 }, "group retire a"},
		"an odd name":          {func(s *scene) { s.addGroup("b;c") }, "group retire 'b;c'"},
		"Apache's group":       {func(s *scene) { s.addGroup("b").Replicas[0].State.IsCastor = false }, ""},
		"another release":      {func(s *scene) { s.addGroup("b").Controllers = []string{"x:1"} }, ""},
		"another cluster name": {func(s *scene) { s.cluster = "D" }, "Keep the name"},
		"no name server":       {func(s *scene) { s.nameServers = 0 }, "without a name server"},
		"no controller":        {func(s *scene) { s.controllers = 0 }, "without a controller"},
		"two controllers":      {func(s *scene) { s.controllers = 2 }, "-v 'n0-c0:1;n1-c1:1'"},
		"seven controllers":    {func(s *scene) { s.controllers = 7 }, ""},
		"no leader":            {func(s *scene) { s.Quorums[0].Leader = "" }, ""},
		"no proxy":             {func(s *scene) { s.addProxy() }, "--replicas=0 deployment mq-proxy]"},
		"a lost proxy":         {func(s *scene) { s.addProxy().Down = true }, ""},
		"a proxy elsewhere":    {func(s *scene) { s.addProxy().InKubernetes = false }, ""},
		"a closed name server": {func(s *scene) { s.NameServers[0].Refused = true }, "n:1 does not admit"},
		"a closed leader":      {func(s *scene) { s.Quorums[0].Refused = true }, "c1:1 does not admit"},
		"a closed controller": {func(s *scene) {
			part := status.Part{Kind: status.PartController, Addr: "c0:1", Health: status.HealthUnknown}
			s.Hosts = []status.Host{{Parts: []status.Part{part}}}
		}, "c0:1 does not admit"},
		"a closed foreign broker": {func(s *scene) {
			g := s.addGroup("b")
			g.Controllers = nil
			g.Replicas[0] = status.ReplicaStatus{Error: "no permission", Refused: true}
		}, ""},
		"Apache's name servers": {func(s *scene) {
			s.nameServers = 0
			s.NameServers[0].Version = adminclient.VersionUnknown
		}, ""},
		"the staying controller is down": {func(s *scene) {
			s.controllers = 1
			s.Quorums[0].Members[0].Error = "down"
		}, "cannot shrink"},
		"a new group with less cold retention": {func(s *scene) {
			s.groups["b"] = 3
			s.settings = map[string]settings{"b": {"coldStorePath": "/c", coldHoursKey: "720"}}
			master := &s.Groups[0].Replicas[0].State
			master.Config = s.settings["b"]
			master.Cold.ReservedHours = -1
		}, `runs with "-1"`},
		"a second quorum": {func(s *scene) {
			s.controllers = 7
			s.Quorums[0].Leader = ""
		}, "could found another"},
	} {
		s := newScene()
		c.change(s)
		v := &verdict{wanted: &s.wanted}
		v.judge(ownPart(&s.Status, &s.wanted))
		expectRefusal(t, name, v, c.want)
	}
}
