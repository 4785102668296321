package controller

import (
	"strconv"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/rocketmq"
	"github.com/castor-mq/castor/remoting"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// serveSealing starts a controller with the group of newSealing, whose replicas live.
func serveSealing(t *testing.T) *fixture {
	t.Parallel()
	f := alone(t, newSealing(t, 0).state, nil)
	f.hear(1, 2, 3)
	return f
}

func (f *fixture) wantCode(what string, r *remoting.Reply, want code.Response) {
	f.t.Helper()
	if got := code.Response(r.Code); got != want {
		f.t.Errorf("%.80s: got %v, want %v; %v", what, got, want, r.Err())
	}
}

func TestMalformedAndMisplacedReportsAreRefused(t *testing.T) {
	f := serveSealing(t)
	const stranger = code.ControllerBrokerNeedToBeRegistered
	valid := election.Encode(election.Report{Incarnation: 1 << 32})
	for _, c := range []struct {
		cluster, name string
		id            int64
		report        string
		want          code.Response
	}{
		{testCluster, testGroup, 2, `{`, code.InvalidParameter},
		{testCluster, testGroup, 2, `{"Sealed":-1}`, code.InvalidParameter},
		{testCluster, testGroup, 2, `{"Floor":2147483647}`, code.InvalidParameter},
		{testCluster, testGroup, 2, `{"Known":{"Laggards":1}}`, code.InvalidParameter},
		{testCluster, testGroup, 2, `{"Incarnation":5}`, stranger},
		{testCluster, testGroup, 4, valid, stranger},
		{testCluster, "other", 2, valid, stranger},
		{"other", testGroup, 2, valid, stranger},
		{testCluster, testGroup, 2, valid, code.Success},
	} {
		h := &header.ElectMasterRequest{ClusterName: c.cluster, BrokerName: c.name, BrokerID: c.id}
		r := f.call(code.ControllerElectMaster, rocketmq.WithFields(h, election.FieldReport, c.report), nil)
		f.wantCode(c.cluster+" "+c.name+" "+c.report, r, c.want)
	}
	if g := f.groupOf(testGroup); g.Master != 1 || g.MasterEpoch != 1 {
		t.Errorf("the reports have changed the group: %+v", g)
	}
}

func TestMalformedRulesAreRefused(t *testing.T) {
	f := serveSealing(t)
	g := f.groupOf(testGroup)
	alter := func(rule string) *remoting.Reply {
		h := &header.AlterSyncStateSetRequest{BrokerName: testGroup, MasterBrokerID: 1, MasterEpoch: g.MasterEpoch}
		set := &body.SyncStateSet{SyncStateSet: g.SyncStateSet, SyncStateSetEpoch: g.SyncStateSetEpoch}
		ruled := rocketmq.WithFields(h, election.FieldRule, rule)
		return f.call(code.ControllerAlterSyncStateSet, ruled, fastjson.Marshal(set))
	}
	for _, rule := range []string{
		`[`, `{}`, `{"MinInSync":1,"Copies":2}`, `{"MinInSync":2,"Copies":-1}`, `{"MinInSync":2,"MinZones":-1}`,
		`{"MinInSync":100000}`,
	} {
		f.wantCode(rule, alter(rule), code.InvalidParameter)
	}
	want := election.Rule{MinInSync: 2, Copies: 2}
	f.wantCode("a valid rule", alter(election.Encode(want)), code.Success)
	if got := f.groupOf(testGroup).Rule; got != want {
		t.Errorf("the rule is %+v", got)
	}
}

func TestLiveReplicaIsNotReplaced(t *testing.T) {
	t.Parallel()
	s := newSealing(t, 0)
	s.apply(applyAt(4, format.Level3))
	f := alone(t, s.state, nil)
	f.hear(1, 2, 3)
	taken := s.group().Replicas[2].Addr
	for _, c := range []struct {
		id    int64
		addr  string
		store int
		want  code.Response
		text  string
	}{
		{4, taken, 104, code.ControllerInvalidRequest, "still running at the same address"},
		{2, "host9", 102, code.ControllerBrokerIDInvalid, "belongs to the running broker"},
		{2, taken, 999, code.ControllerBrokerIDInvalid, "another store"},
	} {
		h := &header.RegisterBrokerToControllerRequest{
			ClusterName: testCluster, BrokerName: testGroup, BrokerID: c.id, BrokerAddress: c.addr,
		}
		r := f.call(code.ControllerRegisterBroker, rocketmq.WithFields(h,
			fieldLevel, "8", fieldIncarnation, strconv.Itoa(2<<32), election.FieldStore, strconv.Itoa(c.store),
		), nil)
		if err := r.Err(); code.Response(r.Code) != c.want || !strings.Contains(err.Error(), c.text) {
			t.Errorf("id %d at %s: %v, want %q", c.id, c.addr, err, c.text)
		}
	}
	if r := f.groupOf(testGroup).Replicas[2]; r.Replaced || r.Addr != taken || r.Store != 102 {
		t.Errorf("replica 2 has changed: %+v", r)
	}
}

func TestRoleIsToldOnlyToTheOwnerOfAnID(t *testing.T) {
	t.Parallel()
	f := alone(t, newSealing(t, 0).state, nil)
	for asker, want := range map[[2]string]code.Response{
		{"2", "102"}: code.Success, {"", ""}: code.Success,
		{"2", "101"}: code.ControllerBrokerMetadataNotExist, {"9", "102"}: code.ControllerBrokerMetadataNotExist,
	} {
		r := f.call(code.ControllerGetReplicaInfo, rocketmq.WithFields(
			&header.GetReplicaInfoRequest{BrokerName: testGroup},
			fieldLevel, "8", election.FieldReplica, asker[0], election.FieldStore, asker[1],
		), nil)
		if code.Response(r.Code) != want {
			t.Errorf("%v: %v, want %v", asker, r.Err(), want)
		}
	}
}
