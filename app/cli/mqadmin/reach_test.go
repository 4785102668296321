package mqadmin

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/internal/rocketmq/adminext"
	"github.com/castor-mq/castor/internal/rocketmq/routeext"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

func TestEveryCommandHasOneReach(t *testing.T) {
	var listed []string
	for _, names := range reaches {
		listed = append(listed, strings.Fields(names)...)
	}
	for _, c := range commands() {
		if i := slices.Index(listed, c.name); i < 0 {
			t.Errorf("%s does not say in reaches what it does about a broker group that is down", c.name)
		} else {
			listed = slices.Delete(listed, i, i+1)
		}
		if c.loss != nil && c.onlyReads() {
			t.Errorf("%s destroys something, but counts as reading", c.name)
		}
	}
	check.Equal(t, "repeated or unknown names", strings.Join(listed, " "), "")
}

// outage describes the cluster C, in which the group a runs and the group b has no master.
type outage struct {
	departed, controlled, retired bool
	home                          string           // The cluster that the name server remembers for b.
	replicas                      map[int64]string // The registered brokers of b.
	report                        adminext.Reconciliation
}

var member = adminext.Reconciliation{Peers: []adminext.Peer{{Name: "b", Member: true, Sure: true}}}

// answers lets every request succeed.
func (o outage) answers() responses {
	answers := responses{}
	for rc := range code.Request(4000) {
		answers[rc] = []byte("{}")
	}
	answers[code.TriggerLiteDispatch], answers[code.SwitchTimerEngine] = nil, nil
	a := body.BrokerData{Cluster: "C", BrokerName: "a", BrokerAddrs: map[int64]string{0: "a:1"}}
	info := body.ClusterInfo{
		ClusterAddrTable: map[string][]string{"C": {"a"}}, BrokerAddrTable: map[string]body.BrokerData{"a": a},
	}
	if o.replicas != nil {
		info.ClusterAddrTable["C"] = []string{"a", "b"}
		info.BrokerAddrTable["b"] = body.BrokerData{BrokerAddrs: o.replicas}
	}
	var health routeext.Health
	if o.departed {
		health.Departed = []routeext.Departure{{Cluster: o.home, Name: "b"}}
	}
	answers[code.GetBrokerClusterInfo] = headerAndBody{
		rocketmq.WithFields(nil, routeext.HealthField, string(check.Must(json.Marshal(health)))),
		check.Must(json.Marshal(info)),
	}
	answers[code.GetRouteInfoByTopic] = body.TopicRouteData{BrokerDatas: []body.BrokerData{a}}
	answers[code.GetKVListByNamespace] = body.KVTable{}
	if o.retired {
		answers[code.GetKVListByNamespace] = body.KVTable{Table: map[string]string{"b": "C"}}
	}
	answers[code.GetBrokerConfig] = []byte{}
	if o.controlled {
		answers[code.GetBrokerConfig] = []byte("enableControllerMode=true\ncontrollerAddr=c:1\n")
		answers[code.ControllerGetMetadataInfo] = &header.GetMetaDataResponse{IsLeader: true}
		answers[code.ControllerGetSyncStateData] = body.BrokerReplicasInfo{
			ReplicasInfoTable: map[string]body.ReplicasInfo{"a": {}, "b": {}},
		}
	}
	answers[code.GetReconciliation], answers[code.GetTopicConfig] = o.report, noTopic
	answers[code.EmptyTopic] = []byte("0")
	return answers
}

const (
	partly   = "no broker of b is running; the change has reached a, but not b"
	refused  = "no broker of b is running; nothing was changed"
	deferred = "b will take the change over before serving again.\n"
)

func (s *servers) sent(rc code.Request) (addrs []string) {
	for _, r := range s.requests {
		if addr, ok := strings.CutPrefix(r, rc.String()+" "); ok {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

func expectResult(t *testing.T, line string, answers responses, want string) *servers {
	t.Helper()
	out, s, err := runLine(t, line, answers)
	if want == deferred || want == "" {
		if err != nil || strings.HasSuffix(out, deferred) != (want == deferred) {
			t.Errorf("%s: got %q and %v, want %q", line, out, err, want)
		}
	} else if !strings.Contains(fmt.Sprint(err), want) || strings.Contains(out, deferred) {
		t.Errorf("%s: got %q and %v, want the error %q", line, out, err, want)
	}
	return s
}

func TestNoChangePassesOverAGroupThatIsDown(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"alice.secret": "example", "topics.json": `[{"topicName":"T"}]`, "groups.json": `[{"groupName":"G"}]`,
	} {
		check.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	t.Chdir(dir)
	words := strings.NewReplacer("DefaultCluster", "C", "-b 127.0.0.1:10911", "-c C", "broker-a,broker-b", "a")
	for _, c := range commands() {
		line := c.name + " " + words.Replace(c.example)
		switch c.reach() {
		case changesGroups:
			expectResult(t, line, outage{report: member}.answers(), "no broker of b is running; ")
		case changesDefinitions:
			expectResult(t, line, outage{departed: true}.answers(), "no broker of b is running; ")
			expectResult(t, line, outage{report: member}.answers(), deferred)
		}
	}
}

func TestWhenAChangeIsSureToArrive(t *testing.T) {
	off := adminext.Reconciliation{Off: "no secret", Peers: member.Peers}
	stranger := adminext.Reconciliation{Peers: []adminext.Peer{{Name: "b"}}}
	for name, c := range map[string]struct {
		outage
		want string
	}{
		"name server remembers": {outage{departed: true, home: "C"}, partly},
		"controller remembers":  {outage{controlled: true}, partly},
		"other cluster":         {outage{departed: true, home: "D"}, ""},
		"retired":               {outage{controlled: true, report: member, retired: true}, ""},
		"member":                {outage{report: member}, deferred},
		"sharing is off":        {outage{report: off}, partly},
		"never reconciled":      {outage{departed: true, report: stranger}, partly},
		"replica serves": {
			outage{report: member, replicas: map[int64]string{1: "b:1"}},
			"b has no master; the change has reached a, but not b",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := expectResult(t, "deleteUser -c C -u alice", c.answers(), c.want)
			check.Equal(t, "revoked on", fmt.Sprint(s.sent(code.AuthDeleteUser)), "[a:1]")
		})
	}
	answers := outage{report: member}.answers()
	answers[code.AuthDeleteUser] = &refusal{code: code.SystemError}
	expectResult(t, "deleteUser -c C -u alice", answers, "the change has not reached a, b")
}

func TestScopeOfCommandLines(t *testing.T) {
	for line, want := range map[string]string{
		"updateSubGroup -c C -g G -s true":                    partly,
		"updateSubGroup -c C -g disabled -r 3":                partly,
		"updateSubGroup -c C -g disabled --keep":              deferred,
		"updateSubGroup -c C -g castor-mirror-1":              partly,
		"deleteSubGroup -c C -g castor-mirror-1":              partly,
		"updateSubGroup -b a:1 -g G -s true":                  "",
		"resetOffsetByTime -g G -t T -s 0":                    partly,
		"updateTopic -c C -t T":                               partly,
		"updateTopic -c C -t T -o true":                       "sharding keys would move",
		"updateStaticTopic -c C -t T -qn 2":                   refused,
		"remappingStaticTopic -b a -t T":                      refused,
		"updateBrokerConfig -c C -k deleteWhen -v 04 -a true": partly,
	} {
		answers := outage{report: member}.answers()
		answers[code.GetAllSubscriptionGroupConfig] =
			[]byte(`{"subscriptionGroupTable":{"disabled":{"groupName":"disabled","consumeEnable":false}}}`)
		expectResult(t, line, answers, want)
	}
}

func TestDeletionsForTheCluster(t *testing.T) {
	s := expectResult(t, "deleteTopic -c C -t T", outage{departed: true}.answers(), refused)
	check.Equal(t, "deletions", len(s.sent(code.DeleteTopicInBroker))+len(s.sent(code.DeleteTopicInNamesrv)), 0)
	static := outage{departed: true, report: member}.answers()
	static[code.GetTopicConfig] = []byte(`{"topicName":"T","mappingDetail":{"totalQueues":2}}`)
	expectResult(t, "deleteTopic -c C -t T", static, refused)
	for line, want := range map[string]string{
		"deleteTopic -c C -t T": "cluster", "deleteSubGroup -c C -g G": "cluster", "deleteSubGroup -b a:1 -g G": "",
	} {
		answers := outage{}.answers()
		answers[code.DeleteTopicInBroker] = func(_ string, fields map[string]string) any {
			check.Equal(t, line, fields[adminext.ScopeField], want)
			return nil
		}
		answers[code.DeleteSubscriptionGroup] = answers[code.DeleteTopicInBroker]
		expectResult(t, line, answers, "")
	}
}

func TestDeletingAGroupKeepsTheRetriesOfAnother(t *testing.T) {
	for group, want := range map[string]int{"shop_Orders": 1, "other_Orders": 2} {
		answers := outage{}.answers()
		answers[code.GetAllSubscriptionGroupConfig] = []byte(`{"subscriptionGroupTable":{"shop":{"groupName":"shop"}}}`)
		answers[code.GetTopicConfig] = []byte("{}")
		s := expectResult(t, "deleteSubGroup -c C -g "+group, answers, "")
		check.Equal(t, "topics that go with "+group, len(s.sent(code.DeleteTopicInBroker)), want)
	}
}

func TestUpdateKeepsATopicOfOneKind(t *testing.T) {
	list := filepath.Join(t.TempDir(), "topics.json")
	check.NoError(t, os.WriteFile(list, []byte(`[{"topicName":"T"}]`), 0o600))
	with := func(attributes map[string]string) body.TopicConfigAndQueueMapping {
		return body.TopicConfigAndQueueMapping{TopicConfig: body.TopicConfig{TopicName: "T", Attributes: attributes}}
	}
	static := with(nil)
	static.MappingDetail = &body.TopicQueueMappingDetail{}
	for want, topic := range map[string]body.TopicConfigAndQueueMapping{
		"compacted":               with(map[string]string{"cleanup.policy": "COMPACTION"}),
		"static":                  static,
		"+message.type=FIFO,+x=1": with(map[string]string{"message.type": "FIFO", "y": "2"}),
	} {
		answers, got := outage{replicas: map[int64]string{0: "b:1"}}.answers(), ""
		answers[code.GetTopicConfig] = func(addr string, _ map[string]string) any {
			return map[string]any{"a:1": noTopic, "b:1": topic}[addr]
		}
		answers[code.UpdateAndCreateTopic] = func(addr string, fields map[string]string) any {
			if addr == "a:1" {
				got = fields["attributes"]
			}
			return nil
		}
		s := expectResult(t, "updateTopic -c C -t T -a +x=1,-y", answers, "")
		if strings.HasPrefix(want, "+") {
			check.Equal(t, "attributes on the new group", got, want)
			continue
		}
		check.Equal(t, want+" topic is written to", fmt.Sprint(s.sent(code.UpdateAndCreateTopic)), "[b:1]")
		var table body.TopicConfigAndMappingSerializeWrapper
		if table.TopicConfigTable = (map[string]body.TopicConfig{"T": topic.TopicConfig}); want == "static" {
			table.TopicQueueMappingDetailMap = map[string]body.TopicQueueMappingDetail{"T": {}}
		}
		answers[code.GetAllTopicConfig] = func(addr string, _ map[string]string) any {
			return map[string]any{"a:1": []byte("{}"), "b:1": table}[addr]
		}
		s = expectResult(t, "updateTopicList -c C -f "+list, answers, "")
		check.Equal(t, want+" topic of a list", fmt.Sprint(s.sent(code.UpdateAndCreateTopicList)), "[b:1]")
	}
}

func TestReadingWarnsOfAGroupThatIsDown(t *testing.T) {
	for line, want := range map[string]bool{"listQuota -c C": true, "topicList": true, "listQuota -b a:1": false} {
		_, s, _ := withTool(t, outage{report: member}.answers(), func(tool *tool) error {
			defer tool.warnOfMissingMasters()
			return tool.start(strings.Fields(line))
		})
		check.Equal(t, line, strings.Contains(s.stderr.String(), "no broker of b is running, so the result"), want)
	}
}

func TestForgettingAGroup(t *testing.T) {
	const line = "deleteKvConfig -s " + routeext.DepartedNamespace + " -k b"
	for want, o := range []outage{{replicas: map[int64]string{1: "b:1"}}, {report: member}} {
		s := expectResult(t, line, o.answers(), "")
		check.Equal(t, "masters that forget it", len(s.sent(code.ForgetBrokerGroup)), want)
		check.Equal(t, "retirements", len(s.sent(code.PutKVConfig)), want)
		check.Equal(t, "name servers that forget its brokers", len(s.sent(code.DeleteKVConfig)), 1)
	}
}
