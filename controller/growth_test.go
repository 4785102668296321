package controller

import (
	"testing"

	"github.com/castor-mq/castor/internal/base/fastjson"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/remoting/code"
	"github.com/castor-mq/castor/remoting/header"
)

// The first release left stores whose commit index lags behind several membership changes.
func TestFounderWithAStaleCommitIndexDoesNotElectItself(t *testing.T) {
	s := newSimulation(t, 1, 1)
	for range 2 {
		s.start(s.addHost())
		s.converge()
	}
	founder := s.hosts[0]
	stored, _, err := founder.node.Store.InitialState()
	check.NoError(s.t, err)
	if applied := founder.node.applied; stored.GetCommit() != applied {
		t.Errorf("index %d is applied, but the stored commit index is %d", applied, stored.GetCommit())
	}
	check.NoError(s.t, founder.node.Store.save(hard(stored.GetTerm(), stored.GetVote(), 2), nil, nil))
	s.crash(founder)
	founder.isolated = true
	s.start(founder)
	for range 100 {
		if s.step(); founder.node.leading {
			t.Fatal("the isolated founder leads")
		}
	}
	s.heal()
	s.converge()
	check.NoError(s.t, s.violation)
}

func TestRestartingMemberDoesNotHelpFoundASecondQuorum(t *testing.T) {
	s := newSimulation(t, 1, 1)
	s.converge()
	founder, newcomer := s.hosts[0], s.addHost()
	s.crash(founder)
	founder.peers = s.wanted
	s.heal() // The founder answers greetings, but has not replayed its log.
	if decided, _, err := newcomer.node.tryBegin(t.Context(), false); decided || err != nil {
		t.Fatalf("the newcomer began: %v, %v", decided, err)
	}
	s.converge()
	check.NoError(s.t, s.violation)
}

func TestFollowersForwardAdminRequests(t *testing.T) {
	inVirtualTime(t, testFollowersForwardAdminRequests)
}

func testFollowersForwardAdminRequests(t *testing.T) {
	all := quorum(t, 3, nil)
	lead := leaderOf(t, all)
	follower := all[0]
	if follower == lead {
		follower = all[1]
	}
	b := startBroker(t)
	b.join(lead, nil)
	b.beat(all...)

	elect := &header.ElectMasterRequest{
		ClusterName: testCluster, BrokerName: testGroup, BrokerID: b.id, DesignateElect: true,
	}
	var elected header.ElectMasterResponse
	err := follower.ok(code.ControllerElectMaster, elect, nil).Decode(&elected)
	if err != nil || elected.MasterAddress != b.addr {
		t.Errorf("electMaster: %+v, %v", elected, err)
	}
	var info body.BrokerReplicasInfo
	reply := follower.ok(code.ControllerGetSyncStateData, nil, fastjson.Marshal([]string{testGroup}))
	err = fastjson.Unmarshal(reply.Body, &info)
	if err != nil || info.ReplicasInfoTable[testGroup].MasterAddress != b.addr {
		t.Errorf("getSyncStateSet: %+v, %v", info, err)
	}

	clean := &header.CleanControllerBrokerDataRequest{ClusterName: testCluster, BrokerName: testGroup}
	reply = follower.call(code.CleanBrokerData, clean, nil)
	if code.Response(reply.Code) != code.ControllerInvalidCleanBrokerMetadata {
		t.Errorf("the leader's refusal was not relayed: %v", reply.Err())
	}
	reply = follower.call(code.CleanBrokerData, plus{clean, map[string]string{fieldForwarded: "n9"}}, nil)
	if code.Response(reply.Code) != code.ControllerNotLeader {
		t.Errorf("a request was forwarded twice: %v", reply.Err())
	}

	follower.ok(code.UpdateControllerConfig, nil, []byte("controllerDLegerPeers="+lead.node.Self.ID+"-"+lead.addr))
	check.Eventually(t, "the quorum shrinks", func() bool { return len(lead.Status().Members) == 1 })
}
