package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/app/admin/adminclient"
	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/cluster"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// fakeCluster answers for the name server ns, the controllers c1 to c3 and the brokers b1 to b3.
type fakeCluster struct {
	down       []string
	registered map[int64]string
	set        body.ReplicasInfo
	info       map[string]map[string]string
	config     string
	drained    map[string]string
}

func newClient(t adminclient.Transport, nameServers ...string) *adminclient.Client {
	return adminclient.New(adminclient.Config{NameServers: nameServers, Transport: t})
}

func newFakeCluster() *fakeCluster {
	f := &fakeCluster{
		registered: map[int64]string{0: "b1", 2: "b2", 3: "b3"}, set: body.ReplicasInfo{MasterAddress: "b1"},
		info:   map[string]map[string]string{"b1": {}, "b2": {}},
		config: "enableControllerMode=true\ncontrollerAddr=c2\nminInSyncReplicas=2\n",
	}
	for id := int64(1); id <= 3; id++ {
		r := body.ReplicaIdentity{BrokerID: id, BrokerAddress: fmt.Sprint("b", id), Alive: true}
		f.set.InSyncReplicas = append(f.set.InSyncReplicas, r)
	}
	return f
}

func (f *fakeCluster) Call(
	_ context.Context, addr string, rc code.Request, asked header.Appender, _ []byte,
) (*remoting.Reply, error) {
	if slices.Contains(f.down, addr) {
		return nil, errors.New("connection refused")
	}
	var h header.Appender
	var data []byte
	switch rc {
	case code.GetBrokerClusterInfo:
		data = fastjson.Marshal(body.ClusterInfo{
			ClusterAddrTable: map[string][]string{"C": {"g"}},
			BrokerAddrTable:  map[string]body.BrokerData{"g": {BrokerAddrs: f.registered}},
		})
	case code.GetKVListByNamespace:
		if asked.(*header.GetKVListByNamespaceRequest).Namespace == adminclient.DrainNamespace {
			data = fastjson.Marshal(body.KVTable{Table: f.drained})
		}
	case code.GetBrokerRuntimeInfo:
		data = fastjson.Marshal(body.KVTable{Table: f.info[addr]})
	case code.GetReconciliation:
		data = []byte("{}")
	case code.GetBrokerConfig:
		data = []byte(f.config)
	case code.ControllerGetMetadataInfo:
		h = &header.GetMetaDataResponse{
			ControllerLeaderID: "n1", ControllerLeaderAddress: "c1", IsLeader: addr == "c1", Peers: "n1:c1;n2:c2;n3:c3",
		}
	case code.ControllerGetSyncStateData:
		data = fastjson.Marshal(body.BrokerReplicasInfo{ReplicasInfoTable: map[string]body.ReplicasInfo{"g": f.set}})
	}
	r := &remoting.Reply{}
	return r, r.Parse(remoting.AppendCommand(nil, &remoting.Command{Flag: 1}, h, data)[4:])
}

func TestStatus(t *testing.T) {
	const noSends, noFailover = "g cannot take sends: ", "g cannot fail over: "
	for name, c := range map[string]struct {
		down    string
		change  func(*fakeCluster)
		problem string // The prefix of the first problem.
	}{
		"healthy":              {},
		"one controller down":  {down: "c3"},
		"no controller leader": {down: "c1 c3", problem: noFailover + "no controller leader"},
		"no controller":        {down: "c1 c2 c3", problem: noFailover + "no controller leader"},
		"no name server":       {down: "ns", problem: "no name server responds"},
		"master down":          {down: "b1", problem: noSends + "the master is absent"},
		"one replica down":     {down: "b3", problem: noFailover + "the master's loss would leave 1"},
		"both replicas down":   {down: "b2 b3", problem: noFailover + "no healthy in-sync replica"},

		"lower minimum":  {"b3", func(f *fakeCluster) { f.info["b1"]["minInSyncReplicas"] = "1" }, ""},
		"learned quorum": {"c2", func(f *fakeCluster) { f.info["b1"]["controllers"] = "c2;c3" }, ""},
		"fixed roles":    {"b2 b3", func(f *fakeCluster) { f.config = "" }, ""},
		"no broker":      {"", func(f *fakeCluster) { f.registered = nil }, "no broker is registered"},
		"no master":      {"", func(f *fakeCluster) { f.set.MasterAddress = "" }, noSends + "there is no master"},
		"not routed":     {"", func(f *fakeCluster) { delete(f.registered, 0) }, noSends + "the master is not reg"},
		"full disk":      {"", func(f *fakeCluster) { f.info["b1"]["sendRefusal"] = "full" }, noSends + "full"},
		"read-only":      {"", func(f *fakeCluster) { f.config += "brokerPermission=4" }, noSends + "brokerPerm"},
		"sick replica":   {"", func(f *fakeCluster) { f.info["b2"]["sick"] = "slow disk" }, noFailover},
		"no heartbeat":   {"", func(f *fakeCluster) { f.set.InSyncReplicas[2].Alive = false }, noFailover},
		"drained":        {"", func(f *fakeCluster) { f.drained = map[string]string{"g": "true"} }, noSends + "it is"},
	} {
		f := newFakeCluster()
		if f.down = strings.Fields(c.down); c.change != nil {
			c.change(f)
		}
		s, err := Read(t.Context(), newClient(f, "ns"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if s.Healthy != (c.problem == "") || !strings.HasPrefix(errorText(s.Err()), c.problem) {
			t.Errorf("%s: problems %q, want %q", name, s.Problems, c.problem)
		}
		for _, q := range s.Quorums {
			for _, m := range q.Members {
				if (m.Error != "") != slices.Contains(f.down, m.Addr) {
					t.Errorf("%s: controller %+v", name, m)
				}
			}
		}
	}
}

func TestConcurrentCallsTryNameServersInTurn(t *testing.T) {
	f := newFakeCluster()
	f.down = []string{"dead"}
	c := newClient(f, "dead", "ns")
	cluster.Parallel(make([]int, 8), func(int, int) {
		if brokers, err := c.Brokers(t.Context(), "C"); err != nil || len(brokers) != 3 {
			t.Errorf("brokers %v, %v", brokers, err)
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Read(ctx, c, Options{}); !errors.Is(err, context.Canceled) {
		t.Errorf("error after cancellation: %v", err)
	}
}

func TestStatusShowsWhatTheMasterSaysOfAReplica(t *testing.T) {
	f := newFakeCluster()
	f.info["b1"]["replicaNote.3"] = "catches up in about 2m0s"
	s, err := Read(t.Context(), newClient(f, "ns"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	if r := s.Groups[0].Replicas; r[1].Note != "" || r[2].Note != "catches up in about 2m0s" {
		t.Errorf("replicas %+v", r)
	}
}

func TestUnknownSettingsAreNotShownAsEqual(t *testing.T) {
	static := func(name string, queues int32) *adminclient.Settings {
		return &adminclient.Settings{
			Broker: adminclient.Broker{Name: name}, Static: map[string]bool{"T": true},
			Values: map[adminclient.Key]any{adminclient.TopicKey("T"): body.TopicConfig{ReadQueueNums: queues}},
		}
	}
	a, b := static("a", 1), static("b", 2)
	b.Unread = map[adminclient.Kind]error{adminclient.KindUser: errors.New("denied")}
	check.Equal(t, "an unread kind", strings.Join(describeDifferences([]*adminclient.Settings{a, b}), "|"),
		"user: b is not compared: denied")
	lines := DifferingSettings(t.Context(), adminclient.New(adminclient.Config{}), &Status{Groups: []GroupStatus{
		{Name: "a", Cluster: "C", Replicas: []ReplicaStatus{{Master: true}}}, {Name: "b", Cluster: "C"},
	}})
	check.Equal(t, "no master", strings.Join(lines, "|"), "b is not compared: no registered master answers")
}
