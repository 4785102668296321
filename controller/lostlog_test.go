package controller

import (
	"testing"
	"testing/synctest"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/castor-mq/castor/internal/testkit/check"
)

// A single member of three commits nothing, so no Join can decide the standing here.
func TestMemberCountsAsVoterBeforeItsJoinIsCommitted(t *testing.T) {
	synctest.Test(t, testMemberCountsAsVoterBeforeItsJoinIsCommitted)
}

func testMemberCountsAsVoterBeforeItsJoinIsCommitted(t *testing.T) {
	m := newMesh(t, "n0", "n1", "n2")
	n := m.start("n0")
	m.start("n1")
	m.leader()
	check.NoError(t, m.kill("n1"))
	id := raftID("n2")
	for _, step := range []struct {
		sent pb.MessageType
		want Standing
	}{{pb.MsgPreVoteResp, Expected}, {pb.MsgVoteResp, Voter}} {
		n.stepFrom(n.Store.cluster.Load(), id, peerInfo{},
			[]*pb.Message{{Type: step.sent.Enum(), From: &id, To: &n.id}})
		stepped := make(chan struct{})
		if !n.post(func() { close(stepped) }) {
			t.Fatal("the node is not running")
		}
		<-stepped
		if got := n.greet(id).Standing; got != step.want {
			t.Errorf("after %v: standing %s, want %s", step.sent, got, step.want)
		}
	}
}
