package clustersim

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/castor-mq/castor/app/chaos/workload"
	"github.com/castor-mq/castor/internal/base/vfs"
	"github.com/castor-mq/castor/internal/testkit/check"
	"github.com/castor-mq/castor/remoting/body"
	"github.com/castor-mq/castor/store/cold/objstore/objstoretest"
)

// This file holds the cases in which a seed has found a fault of the simulation. seeds.md lists them.

// changeKeyWithoutMaster leaves a rule that two replicas cannot meet, and loses the master, so that the
// operator's request to take the rule back meets an election.
func (s *sim) changeKeyWithoutMaster() {
	s.locked(func() { s.strictest = s.replicas })
	s.setKeys(map[string]string{"inSyncReplicas": "3"}, s.master())
	time.Sleep(2 * time.Second)
	s.kill(s.quorum...)
	s.lose(s.master())
	s.helpers.Go(func() {
		time.Sleep(6 * time.Second)
		s.release(s.quorum...)
	})
}

// restartOnFullDisk fills the disk during an outage of the bucket, and starts the broker long after it.
func (s *sim) restartOnFullDisk() {
	const outage = 40 * time.Second
	b := s.master()
	s.failBucket(objstoretest.All, outage, false)
	s.pass(outage - time.Second)
	s.require(b.disk.percentUsed() >= fullPercent, "the disk is full")
	s.kill(b)
	s.disturb(drainTime + 2*time.Second)
	s.pass(drainTime + 2*time.Second)
	// The first retention pass takes no virtual time unless the disk makes it wait.
	slow := &diskTrouble{ops: []vfs.Op{vfs.OpRemove}, hangs: true, until: time.Now().Add(500 * time.Millisecond)}
	b.trouble.Store(slow)
	s.release(b)
	time.Sleep(100 * time.Millisecond)
	s.operator.Drop(b.addr)
	s.require(!s.send(b).Succeeded(), "the broker refuses a send after its start")
	time.Sleep(3 * time.Second)
}

// damageTailAndCrash damages adjacent timers that no checkpoint covers, and kills the broker. It
// could start behind one damaged body, but not behind several.
func (s *sim) damageTailAndCrash() {
	b := s.master()
	s.awaitFilled()
	var timers []*workload.Message
	var sends sync.WaitGroup
	for range 3 {
		sends.Go(func() { s.work.Produce(longTimers, 16, time.Until(s.load.due).Truncate(time.Millisecond)) })
	}
	sends.Wait()
	s.sendNow() // Damage at the very end of the log would count as a torn write.
	s.kill(b)
	s.disturb(0)
	s.work.Inspect(func(h *workload.History) {
		i := slices.IndexFunc(h.FlowLogs, func(l *workload.FlowLog) bool { return l.Name == longTimers })
		timers = h.FlowLogs[i].Messages[len(h.FlowLogs[i].Messages)-3:]
	})
	for _, m := range timers {
		s.flipMessage(b, m)
	}
	s.release(b)
	s.awaitDue()
}

// hangFolderSyncs makes the syncs of folders hang on the master while its log gets new segments.
func (s *sim) hangFolderSyncs() {
	const hang = 8 * time.Second
	s.master().trouble.Store(&diskTrouble{ops: []vfs.Op{vfs.OpSyncDir}, hangs: true, until: time.Now().Add(hang)})
	time.Sleep(hang)
}

// stallMasters lets the syncs of the master hang, for a little less and a little more than the 0.8 s after
// which it is sick and the 0.3 s after which it is relieved. The stalls begin at any point between two heartbeats.
func (s *sim) stallMasters() {
	const ms, wrongRelief = time.Millisecond, "the length of a stall does not decide whether the master stays"
	for _, stall := range slices.Repeat([]time.Duration{1030 * ms, 1250 * ms}, 5) {
		s.require(s.await(recoveryTime, s.allInSync), "all replicas are in sync")
		time.Sleep(between(s.rng, 3*time.Second, 4*time.Second))
		before := s.currentView()
		before.master.trouble.Store(&diskTrouble{[]vfs.Op{vfs.OpSyncData}, true, time.Now().Add(stall)})
		s.helpers.Go(func() { s.send(before.master) })
		time.Sleep(stall + time.Second)
		if after := s.currentView(); (after.epoch == before.epoch) != (stall < 1100*ms) {
			s.fail(wrongRelief, "before a stall of %v the controllers say %v, and after it %v", stall, before, after)
		}
	}
}

// damageUnreadRecord damages the first record of a follower's log, which only the scrub reads again.
func (s *sim) damageUnreadRecord() {
	const inFirstBody = 100
	b := s.followers()[0]
	time.Sleep(2 * time.Second)
	s.locked(func() {
		s.eventLocked("damage the first record of %s", b)
		b.disk.overwrite(b.disk.segment(0), inFirstBody, []byte{^b.disk.log()[inFirstBody]})
		s.lastDamage = time.Now()
	})
}

// newPair returns a pair that has not started, whose controllers have named both replicas as in sync.
func newPair(t *testing.T) *sim {
	s := newSim(1, topology{replicas: 2, controllers: 1}, t.TempDir())
	t.Cleanup(s.client.Close)
	t.Cleanup(s.operator.Close)
	s.updateViewLocked(replicasInfo(s.brokers[0], 1, 1, s.brokers...))
	return s
}

func replicasInfo(master *server, epoch, setEpoch int32, set ...*server) body.ReplicasInfo {
	info := body.ReplicasInfo{MasterAddress: master.addr, MasterEpoch: epoch, SyncStateSetEpoch: setEpoch}
	for _, b := range set {
		info.InSyncReplicas = append(info.InSyncReplicas, body.ReplicaIdentity{BrokerAddress: b.addr})
	}
	return info
}

func TestObserverNoticesAReturnBetweenTwoLooks(t *testing.T) {
	s := newPair(t)
	s.grown = time.Time{}
	s.updateViewLocked(replicasInfo(s.brokers[0], 1, 1, s.brokers...))
	check.Equal(t, "an unchanged set has grown", !s.grown.IsZero(), false)
	s.updateViewLocked(replicasInfo(s.brokers[0], 1, 3, s.brokers...))
	check.Equal(t, "a set has grown after two changes", !s.grown.IsZero(), true)
}

func TestOracleJudgesAPowerLossBeforeItSawTheElection(t *testing.T) {
	s := newPair(t)
	winner := s.brokers[1]
	winner.halted = s.view.time.Add(time.Millisecond)
	s.damagedLocked(torn, winner)
	check.Equal(t, "losses while the other replica is a member", len(s.losses), 0)
	s.updateViewLocked(replicasInfo(winner, 2, 2, winner))
	check.Equal(t, "losses once it was the only member", len(s.losses), 1)
}

func TestDamagedRecordIsExcusedOnceTheOtherReplicasHaveDeletedIt(t *testing.T) {
	s := newPair(t)
	s.retention = &retention{}
	damaged, other := s.brokers[0], s.brokers[1]
	m := &workload.Message{Flow: &workload.Flow{Name: bulk}}
	s.flips[m.Name()] = &flip{replica: damaged}
	breach := workload.Breach{Promise: workload.Delivered, Message: m, Consumer: workload.Prompt.Auditing(damaged.addr)}
	check.Equal(t, "the exemption while a copy exists", s.excuse(breach), "")
	other.disk.put(other.disk.segment(segmentSize), nil)
	check.Equal(t, "the exemption without a copy", s.excuse(breach), workload.Expired)
}

func TestMemberIsExcusedOnlyIfRetentionPrecedesItsNextDelivery(t *testing.T) {
	s := newPair(t)
	s.retention = &retention{}
	failed := workload.Delivery{Consumer: workload.MovingMember}
	failed.End = time.Now()
	m := &workload.Message{Flow: &workload.Flow{Name: bulk}, Deliveries: []workload.Delivery{failed}}
	breach := workload.Breach{Promise: workload.Delivered, Message: m, Consumer: workload.MovingMember}
	check.Equal(t, "the exemption while the message exists", s.excuse(breach), "")
	s.deleted[0] = failed.End.Add(time.Minute)
	check.Equal(t, "the exemption after a late deletion", s.excuse(breach), "")
	s.deleted[0] = failed.End.Add(time.Second)
	check.Equal(t, "the exemption after a deletion while it was invisible", s.excuse(breach), workload.Expired)
	breach.Consumer = workload.Popping
	check.Equal(t, "the exemption of a group with an account", s.excuse(breach), "")
}

func TestMemberHasNoTimeToPopWhileRequestsGoUnanswered(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	s := new(sim)
	s.noteUnanswered(workload.MovingMember, workload.Span{Begin: at(11), End: at(14)})
	s.noteUnanswered(workload.MovingMember, workload.Span{Begin: at(15), End: at(18)})
	s.noteUnanswered(workload.LateMember, workload.Span{Begin: at(20), End: at(23)})
	s.pausedUntil = at(35)
	s.noteUnanswered(workload.MovingMember, workload.Span{Begin: at(30), End: at(33)})
	for offered, want := range map[int64]int64{7: 10, 10: 21, 19: 22, 29: 38} {
		check.Equal(t, "the next pop", s.poppedAgainByLocked(workload.MovingMember, at(offered)).Unix(), want)
	}
}
