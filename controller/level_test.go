package controller

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/castor-mq/castor/internal/election"
	"github.com/castor-mq/castor/internal/format"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/code"
)

func registerAt(id int64, level format.Level) *Register {
	return &Register{Cluster: testCluster, Name: testGroup, ID: id, Addr: fmt.Sprint("host", id), Level: level}
}

func applyAt(id int64, level format.Level) *ApplyID {
	c := &ApplyID{Cluster: testCluster, Name: testGroup, ID: id, CheckCode: fmt.Sprint("host", id, ";1"), Level: level}
	if level != 0 {
		c.CheckCode += fmt.Sprint(checkCodeLevel, level)
	}
	return c
}

func TestGroupRisesWithItsLastReplica(t *testing.T) {
	for name, last := range map[string]Command{
		"upgraded": registerAt(1, 2),
		"removed":  &Clean{Name: testGroup, IDs: []int64{1}},
	} {
		s := NewState()
		for _, c := range []Command{applyAt(1, 0), registerAt(1, 0), &raiseQuorum{2}, applyAt(2, 2), registerAt(2, 3)} {
			if res := s.Apply(c); res.Err != nil || s.Group(testGroup).level() != 1 {
				t.Fatalf("%s: after %+v: %v, %+v", name, c, res.Err, res.Group)
			}
		}
		if got := s.Group(testGroup).outdatedReplicas(2); !slices.Equal(got, []string{"replica 1 at host1"}) {
			t.Errorf("%s: outdated replicas %q", name, got)
		}
		s.Apply(last)
		s, err := Restore(s.Snapshot())
		check.NoError(t, err)
		g := s.Group(testGroup)
		if g.level() != 2 || g.foundedLevel() != 1 || s.quorum.level() != 2 {
			t.Errorf("%s: %+v", name, g)
		}
		for _, old := range []Command{applyAt(3, 0), registerAt(2, 0)} {
			res := s.Apply(old)
			if res.Err == nil || !strings.Contains(res.Err.Remark, "format level 2") || s.Group(testGroup) != g {
				t.Errorf("%s: %T of an old broker: %v", name, old, res.Err)
			}
		}
	}
}

func TestLaterLevelsAreRefusedByName(t *testing.T) {
	s, raise := NewState(), &raiseQuorum{format.Current + 1}
	s.Apply(raise)
	_, snapshotErr := Restore(s.Snapshot())
	_, _, entryErr := decodeCommand(encodeCommand(ticket{}, raise))
	for _, err := range []error{snapshotErr, entryErr} {
		if !errors.Is(err, ErrFormat) || !errors.Is(err, format.ErrUnsupported) {
			t.Errorf("got %v", err)
		}
	}
}

func TestOldControllerCannotJoinARaisedQuorum(t *testing.T) {
	t.Parallel()
	f := alone(t, nil, nil)
	check.Eventually(t, "the level rises", func() bool { return f.Status().Level == format.Current })
	must(t, f.node, &WantMembers{[]Member{f.node.Self, {"n1", freeAddrs(t, 1)[0]}}})
	check.Eventually(t, "a new controller may join", func() bool {
		return f.node.greet(raftID("n1")).Standing == Learner
	})
	hello := envelope{What: whatHello, From: raftID("n1"), To: f.node.id}
	var g greeting
	err := json.Unmarshal(f.ok(quorumCode, nil, hello.append(nil)).Body, &g)
	if err != nil || g.Standing != Stranger || g.Cluster == 0 {
		t.Errorf("greeting %+v, %v", g, err)
	}
	raft := string((&envelope{What: whatRaft, Cluster: g.Cluster, From: raftID("n1"), To: f.node.id}).append(nil))
	for levels, want := range map[string]string{"6-6": format.ErrOldPeer.Error(), "7-7": "upgrade it", "7-8": "<nil>"} {
		mentions(t, f.send(quorumCode, fieldLevelRange+"="+levels, raft).Err(), want)
	}
}

func TestOldBrokerIsRefusedWithTheAdvice(t *testing.T) {
	f := serveGroup(t, newSealing(t, 0).state, nil)
	before := f.groupOf(testGroup)
	for _, c := range []struct {
		code   code.Request
		fields string
	}{
		{code.ControllerRegisterBroker, registration + "formatLevel=6"},
		{code.ControllerRegisterBroker, "brokerId=2 brokerAddress=broker2 " + fieldInherits + "=true"},
		{code.ControllerApplyBrokerID, "appliedBrokerId=4 registerCheckCode=x formatLevel=6"},
	} {
		mentions(t, f.expect(code.ControllerInvalidRequest, c.code, c.fields)["remark"], format.ErrOldPeer.Error())
	}
	check.Equal(t, "the group is unchanged", f.groupOf(testGroup), before)
}

// secondReleaseGroup returns a state of format level 2, whose group has three of Castor's replicas and has
// lost its master.
func secondReleaseGroup(t *testing.T) *State {
	s := NewState()
	mustApply(t, s, &raiseQuorum{format.Level2})
	for id := int64(1); id <= 3; id++ {
		old := registerAt(id, format.Level2)
		old.Inherits, old.Incarnation = true, 1<<32
		mustApply(t, s, applyAt(id, format.Level2))
		mustApply(t, s, old)
	}
	g := s.Group(testGroup)
	g.MasterEpoch, g.SyncStateSet = 1, []int64{1, 2, 3}
	return s
}

func TestGroupOfAnOldElectionWaitsUntilEveryReplicaIsUpgradedOrRemoved(t *testing.T) {
	f := alone(t, secondReleaseGroup(t), withoutNotices)
	for id := 1; id <= 2; id++ {
		f.expect(code.Success, code.ControllerRegisterBroker, fmt.Sprintf(
			"brokerId=%d brokerAddress=host%[1]d formatLevel=8 storeId=10%[1]d incarnation=8589934592 %s=true",
			id, fieldInherits))
	}
	f.hear(1, 2)
	const reason = "the upgrade waits for replica 3 at host3"
	mentions(t, f.expect(code.ControllerElectMasterFailed, code.ControllerElectMaster, "brokerId=1")["remark"], reason)
	waiting := f.expect(code.Success, code.ControllerGetSyncStateData, "allGroupsOf=*")[election.FieldWaiting]
	mentions(t, waiting, reason)
	mentions(t, waiting, "cleanBrokerMetadata -c "+testCluster+" -bn "+testGroup+" -b 3")
	f.node.view(func(st *State) {
		f.mu.Lock()
		defer f.mu.Unlock()
		check.Equal(t, "elections that the leader plans", len(Plan(st, f.table, f.clock.Now(), false)), 0)
	})
	check.Equal(t, "the master", f.groupOf(testGroup).Master, noMaster)

	must(t, f.node, &Clean{Name: testGroup, IDs: []int64{3}})
	check.Equal(t, "it awaits reports", f.groupOf(testGroup).awaitsReports(), true)
	check.Eventually(t, "it follows its quorum", func() bool { return f.groupOf(testGroup).Level == format.Oldest })
}
